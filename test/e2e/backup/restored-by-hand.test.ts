/** Somebody restores a backup in a member's data directory, without guacamole: it is kept, and an operator decides. */
import { expect } from "bun:test";
import { appendFileSync, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { LocalCluster, LocalMember } from "../../../src/demo/local-cluster.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { type ClusterLife, describeLife, makeCluster, stateDirectoryOf } from "../../support/cluster-life.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";
import { regex, wording } from "../../support/wording/wording.ts";

/** Each of these reasons says that the data is not what the member had. The test cannot choose which one is found first. */
const OTHER_DATA = new RegExp(
  [
    wording("this-member-had"),
    wording("its-volume-is-earlier-copy"),
    wording("known-data-this-member-had"),
    wording("noted-data-this-member-had"),
    wording("wal-that-this-member-had"),
    wording("its-wal-at-is-other"),
    wording("it-lacks-wal-at-which-this-member"),
    wording("cluster-this-member-had"),
  ]
    .map((words) => regex`${words}`.source)
    .join("|"),
);

const { uid, gid } = postgresUser();

describeLife(
  "a restore by hand",
  () => makeCluster(3),
  (part) => {
    part("on one host is not undone, and an operator can give it up", async (life) => {
      await life.bringUp();
      await life.startWriting();
      const former = await life.primary();
      await life.sql(former, "create table orders as select generate_series(1, 1000) as number");
      backUp(life, former);
      await life.sql(former, "drop table orders");
      await untilNoted(life, former);
      await life.cluster.killEverything(former);
      await life.successorOf(former);
      putBackup(life, former);
      await runAlone(life, former, "create table by_hand (line text)");
      await life.cluster.start(former);
      const question = await untilAsked(life, former);
      expect(question).toMatch(OTHER_DATA);
      expect(question).toContain(`guacamole member reinit ${former.name}`);
      await life.until("its server runs", async () => {
        return (
          (await life.sql(former, "select to_regclass('by_hand'), count(*) from orders")) === "by_hand|1000"
        );
      });

      const successor = await life.primary();
      expect(await life.ask(successor, "member", "reinit", former.name)).toMatchObject({ exitCode: 0 });
      await life.untilWhole();
      await life.untilNoWarning();
      expect(await life.sql(former, "select to_regclass('orders')")).toBe("");
      await life.expectNothingLost();
    });

    part("while all hosts were down is recovered, and becomes the cluster's", async (life) => {
      const former = await life.primary();
      await Promise.all(life.cluster.members.map((member) => life.cluster.killEverything(member)));
      putBackup(life, former);
      // As a backup tool leaves it.
      const recovery = "restore_command = 'false'\nrecovery_target_timeline = 'current'\n";
      appendFileSync(join(former.dataDirectory, "postgresql.auto.conf"), recovery);
      writeFileSync(join(former.dataDirectory, "recovery.signal"), "");
      await Promise.all(life.cluster.members.map((member) => life.cluster.start(member)));
      const successor = await life.successorOf(former);
      expect(await untilAsked(life, former)).toContain("recovery.signal");
      await life.until("it is recovered", async () => {
        const { stdout } = await life.ask(successor, "restore", "status", "--output", "json");
        return stdout.includes('"ready"');
      });

      const adopted = await life.ask(successor, "restore", "adopt", former.name, "--yes");
      expect(adopted).toMatchObject({ exitCode: 0 });
      expect((await life.untilWhole()).reign?.primary).toBe(former.name);
      await life.untilNoWarning();
      for (const member of life.cluster.members)
        await life.until(`${member.name} has the table`, async () => {
          return (await life.sql(member, "select count(*) from orders")) === "1000";
        });
      await life.untilWritesGoOn();
    });
  },
);

function withWitness(): LocalCluster {
  const cluster = makeCluster(3);
  appendFileSync(cluster.member("m3").configPath, "\n[tags]\nwitness = true\n");
  return cluster;
}

describeLife("a restore by hand in a cluster with a witness", withWitness, (part) => {
  part("becomes the cluster's, and writes go on", async (life) => {
    await life.form();
    await life.cluster.initialize();
    await untilAllRun(life);
    await life.startWriting();
    const former = await life.primary();
    await life.sql(former, "create table orders as select generate_series(1, 1000) as number");
    backUp(life, former);
    await life.sql(former, "drop table orders");
    await untilNoted(life, former);
    await Promise.all(life.cluster.members.map((member) => life.cluster.killEverything(member)));
    putBackup(life, former);
    await Promise.all(life.cluster.members.map((member) => life.cluster.start(member)));
    await untilAsked(life, former);

    const adopted = await life.ask(former, "restore", "adopt", former.name, "--yes");
    expect(adopted).toMatchObject({ exitCode: 0 });
    await untilAllRun(life);
    expect((await life.now()).reign?.primary).toBe(former.name);
    await life.untilNoWarning();
    expect(await life.sql(former, "select count(*) from orders")).toBe("1000");
    await life.untilWritesGoOn();
  });
});

/** Witnesses have no PostgreSQL. */
async function untilAllRun(life: ClusterLife): Promise<void> {
  await life.seen("the primary takes writes and its standbys stream", ({ isWritable, members }) => {
    return isWritable && members.every(({ role, state }) => role !== "standby" || state === "streaming");
  });
}

/** Until the supervisor of this primary has noted what its data is, and what came after a backup. */
async function untilNoted(life: ClusterLife, primary: LocalMember): Promise<void> {
  const file = join(stateDirectoryOf(primary), "noted-data.json");
  const noted = () => (existsSync(file) ? readFileSync(file, "utf8") : "");
  await life.until("its supervisor knows its data", async () => noted().includes('"isPrimary":true'));
  const known = noted();
  await life.until("and what came after the backup", async () => noted() !== known);
}

const backupOf = ({ cluster }: ClusterLife) => join(cluster.root, "backup");

function backUp(life: ClusterLife, { socketDirectory, postgresPort }: LocalMember): void {
  const place = backupOf(life);
  Bun.spawnSync(["install", "-d", "-m", "700", "-o", String(uid), "-g", String(gid), place]);
  const from = ["-h", socketDirectory, "-p", String(postgresPort), "-U", "postgres"];
  runAsOwner(life, ["pg_basebackup", "-D", place, "-X", "stream", "-c", "fast", ...from]);
}

function putBackup(life: ClusterLife, { dataDirectory }: LocalMember): void {
  rmSync(dataDirectory, { recursive: true });
  const copied = Bun.spawnSync(["cp", "-a", backupOf(life), dataDirectory]);
  expect(copied.stderr.toString()).toBe("");
}

/** Runs a member's data without guacamole. */
async function runAlone(life: ClusterLife, member: LocalMember, statement: string): Promise<void> {
  const { dataDirectory, socketDirectory, postgresPort } = member;
  const rules = join(life.cluster.root, "alone-hba.conf");
  writeFileSync(rules, "local all all trust\n");
  const options = `-p ${postgresPort} -k ${socketDirectory} -c listen_addresses= -c hba_file=${rules}`;
  const log = join(life.cluster.root, "alone.log");
  writeFileSync(log, "");
  Bun.spawnSync(["chown", `${uid}:${gid}`, log]);
  runAsOwner(life, ["pg_ctl", "-D", dataDirectory, "-l", log, "-w", "-o", options, "start"]);
  expect(await life.sql(member, statement)).toBe("");
  runAsOwner(life, ["pg_ctl", "-D", dataDirectory, "-w", "stop"]);
}

function runAsOwner({ binDirectory }: ClusterLife, [program = "", ...options]: readonly string[]): void {
  const run = Bun.spawnSync([join(binDirectory, program), ...options], {
    uid,
    gid,
    cwd: "/",
    env: bareEnvironment(),
  });
  expect({ program, errors: run.success ? "" : run.stderr.toString() }).toEqual({ program, errors: "" });
}

/** @returns what `status` says of the data that was found, and what it offers. */
async function untilAsked(life: ClusterLife, { name }: LocalMember): Promise<string> {
  const isAsked = ({ code, hint }: { readonly code: string; readonly hint: string }) =>
    code === "restored-by-hand" && hint.includes(`restore adopt ${name}`);
  const { warnings } = await life.seen(`somebody is asked about ${name}`, (seen) =>
    seen.warnings.some(isAsked),
  );
  const { text, hint } = warnings.find(isAsked) ?? { text: "", hint: "" };
  return `${text} ${hint}`;
}
