/** HAProxy with the printed file shows no commit that a crash has made visible, and that no standby has. */
import { afterAll, expect } from "bun:test";
import { appendFileSync, mkdtempSync } from "node:fs";
import { join } from "node:path";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { LOGIN } from "../../support/cluster-story.ts";
import { Haproxy, whyNoHaproxy } from "../../support/status/haproxy.ts";
import { runBinary } from "../../support/tested-binary.ts";

/** These reads take longer than HAProxy's slowest check needs to notice a change. */
const READS = 50;
const READ_PAUSE_MS = 100;

let haproxy: Haproxy | undefined;
afterAll(() => haproxy?.remove());

/** Counts the rows in a new session, or returns null. It uses psql, because postgres.js retries a closed connection for ever. */
async function countRows({ binDirectory }: ClusterLife, port: number): Promise<number | null> {
  const { username, password, database } = LOGIN;
  const place = `host=127.0.0.1 port=${port} user=${username} password=${password} dbname=${database}`;
  const psql = join(binDirectory, "psql");
  const { exitCode, stdout } = await runBinary(psql, "-XAtc", "select count(*) from waiting", place);
  return exitCode === 0 ? Number(stdout) : null;
}

describeLife(
  "a commit that waits for a standby, behind HAProxy",
  () => {
    const cluster = makeCluster(3);
    appendFileSync(cluster.member("m3").configPath, "\n[tags]\nwitness = true\n");
    return cluster;
  },
  (part) => {
    part("is read only once a standby has it, although the primary crashes", async (life) => {
      await life.form();
      await life.cluster.initialize();
      await life.seen(
        "commits need the standby",
        ({ reign, isWritable }) => reign?.cohort.k === 1 && isWritable,
      );
      await life.startWriting();
      const primary = await life.primary();
      const standby = life.cluster.member(primary.name === "m1" ? "m2" : "m1");
      const sql = (text: string) => life.sql(primary, text, LOGIN.database);
      await sql("create table waiting (); grant select on waiting to public");
      const balancer = new Haproxy({
        directory: mkdtempSync(join(life.cluster.root, "haproxy-")),
        servers: life.cluster.members.map((member) => ({ ...member, address: member.host.address })),
        authority: await life.command("certificates", "ca"),
      });
      haproxy = balancer;
      const read = () =>
        Promise.all([balancer.writePort, balancer.readPort].map((port) => countRows(life, port)));
      await life.until("HAProxy knows the primary", async () => balancer.knowsRoles);

      await life.cluster.killEverything(standby);
      await life.until("commits wait", async () => balancer.writesTo === undefined);
      const commit = sql("insert into waiting default values");
      const waiters =
        "select count(*) from pg_stat_activity where wait_event = 'SyncRep' and query ~ 'waiting'";
      await life.until("the commit waits", async () => (await sql(waiters)) === "1");
      await life.until("both ports serve reads", async () => (await read()).every((count) => count === 0));

      life.cluster.killPostmaster(primary);
      await commit;
      const seen = new Set<number | null>();
      const watch = async () => {
        for (const count of await read()) seen.add(count);
      };
      await life.until("the primary shows the commit", async () => {
        await watch();
        return (await sql("select count(*), pg_is_in_recovery() from waiting")) === "1|f";
      });
      for (let index = 0; index < READS; index += 1) await Promise.all([watch(), Bun.sleep(READ_PAUSE_MS)]);
      expect([...seen]).toEqual([null]);

      await life.cluster.start(standby);
      await life.until("both ports show it", async () => (await read()).every((count) => count === 1));
    });
  },
  whyNoHaproxy,
);
