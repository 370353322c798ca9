/** What `guacamole dsn` and `guacamole haproxy` print works, and a change that outdates HAProxy's file says so. */

import { afterAll, expect } from "bun:test";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { OUTDATED_HAPROXY_NOTICE } from "../../../src/cluster/status/haproxy-notice.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import {
  type ClusterLife,
  describeLife,
  movePeerPort,
  stateDirectoryOf,
} from "../../support/cluster-life.ts";
import { whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { APP, makePooledCluster, untilPooled } from "../../support/pooler/pooled-life.ts";
import { buildGoProgram, NODE_POSTGRES, whyNoLibPq } from "../../support/status/drivers.ts";
import { Haproxy, whyNoHaproxy } from "../../support/status/haproxy.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";

const NODE_LOGIN = join(import.meta.dir, "../../support/status/drivers/node-postgres-login.mjs");

let haproxy: Haproxy | undefined;
afterAll(() => haproxy?.remove());

/** Runs a client. @returns what it printed. */
async function outputOf(command: readonly string[], password: string = APP.password): Promise<string> {
  const env = { ...bareEnvironment(), PGPASSWORD: password };
  const { stdout, stderr } = Bun.spawn([...command], { env, stdout: "pipe", stderr: "pipe" });
  return (await Promise.all([stdout.text(), stderr.text()])).join("").trim();
}

const psql = (life: ClusterLife, dsn: string, sql: string, password?: string) =>
  outputOf([join(life.binDirectory, "psql"), "-XAtqwc", sql, dsn], password);

async function dsn(life: ClusterLife, ...words: readonly string[]) {
  const who = ["--user", APP.user, "--database", APP.database];
  const { exitCode, stdout, stderr } = await life.ask(await life.primary(), "dsn", ...who, ...words);
  expect(exitCode).toBe(0);
  return { text: stdout.trim(), notices: stderr };
}

/** Runs `member add` on m1, and `join` on the new member. @returns what each printed on stderr. */
async function addMember(life: ClusterLife, member: LocalMember): Promise<readonly string[]> {
  const m1 = life.cluster.member("m1");
  const added = await life.ask(m1, "member", "add", "--output", "json");
  const address = `${m1.host.address}:${m1.apiPort}`;
  const joined = await life.ask(member, "join", address, "--token", JSON.parse(added.stdout).token);
  expect(joined.exitCode).toBe(0);
  return [added.stderr, joined.stderr];
}

/** Starts HAProxy with a file that names these members, in place of the running one. */
async function installHaproxy(life: ClusterLife, members: readonly LocalMember[]): Promise<void> {
  haproxy?.remove();
  haproxy = new Haproxy({
    directory: life.cluster.root,
    servers: members.map((member) => ({ ...member, address: member.host.address })),
    authority: await life.command("certificates", "ca"),
    hasPoolers: true,
  });
}

const toServer = () => ["--address", `127.0.0.1:${haproxy?.writePort}`];
const toPooler = () => ["--pooler", "--address", `127.0.0.1:${haproxy?.pooledPort}`];

async function untilHaproxyLeadsTo(life: ClusterLife, { name, postgresPort }: LocalMember): Promise<void> {
  const { text } = await dsn(life, ...toServer());
  const isReached = async () => (await psql(life, text, "SHOW port")) === String(postgresPort);
  await life.until(`HAProxy leads to ${name}`, isReached);
}

/** Waits for a line of a log that has both the text and the notice. */
function untilLogged(life: ClusterLife, logPath: string, text: string): Promise<void> {
  return life.until(`'${text}' is logged with the notice`, async () =>
    readFileSync(logPath, "utf8")
      .split("\n")
      .some((line) => line.includes(text) && line.includes(OUTDATED_HAPROXY_NOTICE)),
  );
}

describeLife(
  "what guacamole prints for applications",
  () => makePooledCluster(),
  (part) => {
    part("a cluster of two serves through HAProxy, and a first pooler's log has the notice", async (life) => {
      const { cluster } = life;
      const [m1, m2] = [cluster.member("m1"), cluster.member("m2")];
      for (const member of [m1, m2]) await cluster.start(member);
      expect((await life.ask(m1, "form")).exitCode).toBe(0);
      await life.until("m1 leads", async () => (await cluster.cluster(m1))?.raft.leader === "m1");
      // Before PostgreSQL exists, no application can be cut off.
      expect(await addMember(life, m2)).toEqual(["", ""]);
      await cluster.initialize();
      await life.command("pooler", "set", "--mode", "session", "--no-wait");
      await life.command("role", "set", APP.user, "--login");
      await life.sql(m1, `ALTER ROLE ${APP.user} PASSWORD '${APP.password}'`);
      await life.command("database", "set", APP.database, "--owner", APP.user);
      await life.command("hba", "set", "--file", writeRules(life));
      await untilPooled(life, [m1, m2]);
      await untilLogged(life, join(stateDirectoryOf(m2), "supervisor.log"), "supervisor.pooler.started");
      await installHaproxy(life, [m1, m2]);
      await untilHaproxyLeadsTo(life, m1);
    });

    part("a member that is added as the guide says is promoted only once HAProxy knows it", async (life) => {
      const { cluster } = life;
      const [m1, m2, m3] = [cluster.member("m1"), cluster.member("m2"), cluster.member("m3")];
      appendFileSync(m3.configPath, "\n[tags]\nno-failover = true\n");
      await cluster.start(m3);
      const notice = `${OUTDATED_HAPROXY_NOTICE}\n`;
      expect(await addMember(life, m3)).toEqual([notice, notice]);
      await life.untilWhole();
      await untilLogged(life, m1.logPath, "m3 joined the cluster");

      await life.command("member", "set", "m3", "--failover-priority", "10");
      expect((await life.ask(m1, "switchover", "m3")).stderr).toContain("no-failover");
      cluster.killPostmaster(m1);
      expect((await life.successorOf(m1)).name).toBe("m2");
      await untilHaproxyLeadsTo(life, m2);
      await life.untilWhole();

      await installHaproxy(life, cluster.members);
      await life.command("member", "set", "m3", "--failover", "yes");
      await life.command("switchover", "m3");
      await untilHaproxyLeadsTo(life, m3);
      await life.untilWhole();
      await untilPooled(life);
    });

    part("lib/pq connects with the generic formats", async (life) => {
      const program = buildGoProgram(life.cluster.root, "lib-pq-login");
      for (const way of [toServer(), toPooler()])
        for (const format of ["uri", "keywords"])
          expect(await outputOf([program, (await dsn(life, "--format", format, ...way)).text])).toBe(
            APP.user,
          );
    });

    part(
      "node-postgres connects with the URL of --ca-file, and a pooler rejects it without TLS",
      async (life) => {
        const caFile = join(life.cluster.root, "ca.crt");
        writeFileSync(caFile, await life.command("certificates", "ca"));
        for (const [way, refusal] of [
          [toServer(), "no encryption"],
          [toPooler(), "SSL required"],
        ] as const) {
          const { text } = await dsn(life, "--format", "node-postgres", ...way);
          expect(await outputOf(["node", NODE_LOGIN, text])).toContain(refusal);
          const verifying = await dsn(life, "--format", "node-postgres", "--ca-file", caFile, ...way);
          expect(await outputOf(["node", NODE_LOGIN, verifying.text])).toBe(APP.user);
        }
      },
    );

    part("the string gets in where the rules admit its client only without TLS", async (life) => {
      for (const rules of [
        "hostnossl all all all scram-sha-256",
        "hostssl all all all cert\nhost all all all scram-sha-256",
      ]) {
        await life.command("hba", "set", "--file", writeRules(life, rules));
        for (const way of [[], toServer()]) {
          const { text, notices } = await dsn(life, ...way);
          expect(await psql(life, text, "SELECT user")).toBe(APP.user);
          expect(notices).toContain("only without");
        }
      }
      await life.command("hba", "set", "--file", writeRules(life));
    });

    part("a rotated role gets a login that works, with the role's pool mode", async (life) => {
      const rotate = async () => JSON.parse(await life.command("role", "rotate", APP.user, "-o", "json"));
      const loginWith = async (password: string) =>
        psql(life, (await dsn(life, ...toServer())).text, "SELECT session_user", password);
      const first = await rotate();
      expect(await loginWith(APP.password)).toBe(APP.user);
      expect((await dsn(life)).notices).toContain("--user app_a");
      await life.command("role", "overlap", APP.user, "--end");
      expect(await loginWith(first.password)).toBe("app_a");
      expect(await loginWith((await rotate()).password)).toBe("app_b");

      await life.command("pooler", "set", "--role", APP.user, "--mode", "transaction", "--yes", "--no-wait");
      for (const user of ["app", "app_a", "app_b"])
        expect((await dsn(life, "--pooler", "--format", "pdo", "--user", user)).notices).toContain(
          "DISABLE_PREPARES",
        );
    });

    part("each way to a new heartbeat timeout has the notice, and other changes do not", async (life) => {
      const hasNotice = async (...words: readonly string[]) => {
        const { exitCode, stdout, stderr } = await life.ask(await life.primary(), ...words);
        expect([exitCode, stderr]).toEqual([0, expect.any(String)]);
        return `${stdout}${stderr}`.includes(OUTDATED_HAPROXY_NOTICE);
      };
      const file = join(life.cluster.root, "spec.yaml");
      writeFileSync(file, await life.command("spec", "export"));
      expect(await hasNotice("topology", "set", "--patience", "21s")).toBe(true);
      expect(await hasNotice("topology", "set", "--patience", "21s", "--warm-standbys", "yes")).toBe(false);
      const { generation } = JSON.parse(await life.command("spec", "history", "--output", "json"));
      expect(await hasNotice("apply", "-f", file)).toBe(true);
      expect(await hasNotice("spec", "rollback", String(generation))).toBe(true);
    });

    part("a new address, a replacement and a removal have the notice", async (life) => {
      const { cluster } = life;
      const [m1, m3] = [cluster.member("m1"), cluster.member("m3")];
      await cluster.killMemberProcess(m1);
      movePeerPort(m1);
      await cluster.start(m1);
      await untilLogged(life, m3.logPath, "m1 has new addresses");
      await life.untilWhole();
      for (const verb of ["replace", "remove"])
        expect((await life.ask(m3, "member", verb, "m1")).stderr).toContain(OUTDATED_HAPROXY_NOTICE);
    });
  },
  whyNoHaproxy ?? whyNoPgBouncer() ?? whyNoLibPq ?? NODE_POSTGRES.refusal,
);

/** Writes rules, which by default require TLS. @returns the file's path. */
function writeRules({ cluster }: ClusterLife, hostRules = "hostssl all all all scram-sha-256"): string {
  const file = join(cluster.root, "rules.conf");
  writeFileSync(file, `local all all peer\n${hostRules}\n`);
  return file;
}
