/** A cluster of repmgr, with repmgrd on each host, is taken over as docs/existing-databases.md has it. */
import { afterAll, expect } from "bun:test";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../src/demo/local-cluster.ts";
import { postgresUser } from "../../src/demo/postgres-user.ts";
import { type ClusterLife, describeLife, makeCluster } from "../support/cluster-life.ts";
import { asPostgres, planOf, startFormerPrimary, startFormerServer } from "../support/former-server.ts";
import { postgresMajors } from "../support/postgres-majors.ts";
import { bareEnvironment } from "../support/tested-binary.ts";

const INSTALLATION = postgresMajors().find(({ binDirectory }) => existsSync(join(binDirectory, "repmgrd")));

const daemons = new Map<LocalMember, Bun.Subprocess>();
afterAll(async () => {
  for (const member of daemons.keys()) await stopDaemon(member);
});

const configOf = ({ directory }: LocalMember) => join(directory, "repmgr.conf");

function repmgr(life: ClusterLife, member: LocalMember, ...args: readonly string[]): string {
  return asPostgres(life, member, "repmgr", "-f", configOf(member), ...args);
}

function configure(life: ClusterLife, member: LocalMember): void {
  const program = `${join(life.binDirectory, "repmgr")} -f ${configOf(member)}`;
  const settings = {
    node_id: life.cluster.members.indexOf(member) + 1,
    node_name: member.name,
    conninfo: `host=127.0.0.1 port=${member.postgresPort} user=repmgr dbname=repmgr`,
    data_directory: member.dataDirectory,
    pg_bindir: life.binDirectory,
    use_replication_slots: "yes",
    failover: "automatic",
    promote_command: `${program} standby promote`,
    follow_command: `${program} standby follow --upstream-node-id=%n`,
  };
  const lines = Object.entries(settings).map(([name, value]) => `${name}='${value}'\n`);
  writeFileSync(configOf(member), lines.join(""));
}

/** With a relative path, which only its working directory explains. */
function startDaemon(life: ClusterLife, member: LocalMember): void {
  const { uid, gid } = postgresUser();
  const command = [
    join(life.binDirectory, "repmgrd"),
    "-f",
    "repmgr.conf",
    "--daemonize=false",
    "--no-pid-file",
  ];
  const user = process.getuid?.() === 0 ? { uid, gid } : {};
  const options = { ...user, cwd: member.directory, env: bareEnvironment() };
  daemons.set(member, Bun.spawn(command, { ...options, stdout: "ignore", stderr: "ignore" }));
}

async function stopDaemon(member: LocalMember): Promise<void> {
  daemons.get(member)?.kill();
  await daemons.get(member)?.exited;
}

describeLife(
  "a cluster of repmgr",
  () => makeCluster(3, INSTALLATION),
  (part) => {
    part("is not taken over while repmgrd runs on any of its hosts", async (life) => {
      const { members } = life.cluster;
      const m1 = life.cluster.member("m1");
      for (const member of members) configure(life, member);
      startFormerPrimary(life, m1, "shared_preload_libraries = 'repmgr'", "wal_log_hints = on");
      expect(await life.sql(m1, "CREATE ROLE repmgr SUPERUSER LOGIN")).toBe("");
      expect(await life.sql(m1, "CREATE DATABASE repmgr OWNER repmgr")).toBe("");
      repmgr(life, m1, "primary", "register");
      for (const standby of members.slice(1)) {
        const source = ["-h", "127.0.0.1", "-p", String(m1.postgresPort), "-U", "repmgr", "-d", "repmgr"];
        repmgr(life, standby, ...source, "standby", "clone", "--fast-checkpoint");
        startFormerServer(life, standby);
        repmgr(life, standby, "standby", "register", "--wait-sync");
      }
      for (const member of members) startDaemon(life, member);
      for (const member of members)
        await life.until(
          `repmgrd watches ${member.name}`,
          async () => (await life.sql(member, "SELECT repmgr.repmgrd_is_running()", "repmgr")) === "t",
        );
      await life.sql(m1, "CREATE TABLE kept AS SELECT generate_series(1, 1000) AS id");
      await life.form("orders");

      for (const member of members) {
        const running = members.slice(members.indexOf(member));
        const { obstacles } = await planOf(life, m1);
        for (const each of running)
          expect(obstacles.join()).toContain(`repmgrd (process ${daemons.get(each)?.pid})`);
        expect(obstacles).toHaveLength(running.length);
        expect((await life.ask(m1, "adopt", "m1", "--yes")).exitCode).toBe(3);
        await stopDaemon(member);
        await life.until(
          `the repmgrd of ${member.name} is seen no more`,
          async () => (await planOf(life, m1)).obstacles.length < running.length,
        );
      }
    });

    part("is taken over with its standbys as they are", async (life) => {
      expect(await life.ask(life.cluster.member("m1"), "adopt", "m1", "--yes")).toMatchObject({
        exitCode: 0,
      });
      await life.untilWhole();
      for (const member of life.cluster.members) {
        expect(life.countEvents(member, "supervisor.clone.started")).toBe(0);
        expect(await life.sql(member, "SELECT count(*) FROM kept")).toBe("1000");
      }
    });

    part("fails over afterwards, and loses nothing", async (life) => {
      await life.startWriting();
      const primary = await life.primary();
      await life.cluster.killEverything(primary);
      await life.successorOf(primary);
      await life.untilWritesGoOn();
      await life.cluster.start(primary);
      await life.untilWhole();
      await life.expectNothingLost();
    });

    part("runs on without what is left of repmgr", async (life) => {
      expect(await life.sql(await life.primary(), "DROP DATABASE repmgr")).toBe("");
      await life.command("config", "set", "shared_preload_libraries=", "--restart");
      await life.untilWhole();
      for (const member of life.cluster.members)
        expect(await life.sql(member, "SHOW shared_preload_libraries")).toBe("");
      await life.untilWritesGoOn();
      await life.expectNothingLost();
    });
  },
  INSTALLATION === undefined ? "repmgr is not installed" : null,
);
