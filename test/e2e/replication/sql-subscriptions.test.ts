/** A subscription that was created with SQL and PostgreSQL's defaults loses no row in a failover (L11). */
import { expect } from "bun:test";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { PlainServers } from "../../support/adopt/plain-servers.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { LoneServer } from "../../support/replication/logical-consumers.ts";

const TABLE = "CREATE TABLE news (id int PRIMARY KEY)";
const LEVELS =
  "SELECT string_agg(subname || ' ' || subsynccommit, ', ' ORDER BY subname) FROM pg_subscription";

let publisher: LoneServer;

const subscribe = (name: string, options = "") =>
  `CREATE SUBSCRIPTION ${name} CONNECTION '${publisher.place}' PUBLICATION news ${options}`;

const untilLevels = (life: ClusterLife, levels: string) =>
  life.until(
    `the levels are ${levels}`,
    async () => (await life.sql(await life.primary(), LEVELS)) === levels,
  );

const untilRows = (life: ClusterLife, member: LocalMember, database: string, rows: number) =>
  life.until(
    `${database} has ${rows} rows`,
    async () => (await life.sql(member, "SELECT count(*) FROM news", database)) === String(rows),
  );

const untilReported = (life: ClusterLife, database: string, name: string) =>
  life.until(`the correction of ${name} is an event`, async () =>
    (await life.command("events")).includes(
      `database ${database} (subscription ${name}: synchronous_commit = on)`,
    ),
  );

describeLife(
  "subscriptions that guacamole did not create",
  () => makeCluster(3),
  (part) => {
    part("are corrected by an adoption before it has any standby to promote", async (life) => {
      const [m1, m2] = [life.cluster.member("m1"), life.cluster.member("m2")];
      publisher = new LoneServer(life.binDirectory, join(life.cluster.root, "publisher"));
      publisher.sql(`${TABLE}; INSERT INTO news VALUES (1); CREATE PUBLICATION news FOR TABLE news`);
      const plain = new PlainServers(life);
      plain.initdb(m1);
      plain.write(m1, "postgresql.conf", "max_prepared_transactions = 1");
      plain.start(m1);
      plain.sql(m1, TABLE, subscribe("early"));
      plain.copy(m1, m2);
      plain.start(m2);
      // This lock outlasts the restart, and holds up the correction.
      plain.sql(m1, "BEGIN; LOCK pg_subscription IN SHARE MODE; PREPARE TRANSACTION 'held'");
      await life.form("orders");
      expect((await plain.plan(1)).changes).toContainEqual(
        expect.objectContaining({
          subject: "subscription early in postgres",
          after: "synchronous_commit = on",
        }),
      );
      const formerStandby = life.cluster.postmasterPid(m2);

      const begun = await life.ask(m1, "adopt", "m1", "--durability", "quorum", "--yes", "--no-wait");
      expect(begun).toMatchObject({ exitCode: 0 });
      await life.until("m1 is the primary", async () => (await life.seenByAny())?.isWritable === true);
      const attempts = new Set<string>();
      await life.until("the correction is tried for the second time", async () => {
        const waiting =
          "SELECT waitstart FROM pg_locks WHERE relation = 'pg_subscription'::regclass AND NOT granted";
        const since = await life.sql(m1, waiting);
        if (since !== "") attempts.add(since);
        return attempts.size === 2;
      });
      expect(life.cluster.postmasterPid(m2)).toBe(formerStandby);
      expect(life.countEvents(life.cluster.member("m3"), "supervisor.clone.started")).toBe(0);

      await life.sql(m1, "ROLLBACK PREPARED 'held'");
      await life.untilWhole();
      expect(await life.sql(m1, LEVELS)).toBe("early on");
      await untilReported(life, "postgres", "early");
    });

    part(
      "are corrected in any database, also while they are disabled, unless their owner has chosen 'local'",
      async (life) => {
        const primary = await life.primary();
        await life.sql(primary, "CREATE DATABASE reports");
        await life.sql(primary, TABLE, "reports");
        await life.sql(primary, subscribe("late"), "reports");
        const idle = "WITH (connect = false, slot_name = NONE";
        await life.sql(primary, subscribe("fast", `${idle}, synchronous_commit = local)`));
        await life.sql(primary, subscribe("idle", `${idle}, synchronous_commit = remote_write)`));
        await life.sql(primary, subscribe("strict", `${idle}, synchronous_commit = remote_apply)`));
        await untilLevels(life, "early on, fast local, idle on, late on, strict remote_apply");
        await untilReported(life, "reports", "late");
        await untilRows(life, primary, "reports", 1);
      },
    );

    part("get the rows again that only the failed primary had", async (life) => {
      const former = await life.primary();
      const pidsOn = async (member: LocalMember, view: string) =>
        (await life.sql(member, `SELECT pid FROM ${view}`)).split("\n").map(Number);
      const standbys = await life.standbys();
      await life.until("the tables are copied", async () => {
        const copying = "SELECT count(*) FROM pg_subscription_rel WHERE srsubstate <> 'r'";
        return (await life.sql(former, copying, "reports")) === "0";
      });
      // The stopped WAL senders end with their host, so no standby ever gets the following rows.
      for (const pid of await pidsOn(former, "pg_stat_replication")) process.kill(pid, "SIGSTOP");
      publisher.sql("INSERT INTO news SELECT generate_series(2, 100)");
      await life.until("both workers wait for a standby", async () => {
        const waiting =
          "SELECT count(*) FROM pg_stat_subscription JOIN pg_stat_activity USING (pid) WHERE wait_event = 'SyncRep'";
        return (await life.sql(former, waiting)) === "2";
      });
      for (const standby of standbys) expect(await life.sql(standby, "SELECT count(*) FROM news")).toBe("1");
      await life.cluster.killEverything(former);

      const successor = await life.successorOf(former);
      publisher.sql("INSERT INTO news VALUES (101)");
      for (const database of ["postgres", "reports"]) await untilRows(life, successor, database, 101);
      publisher.stop();
    });
  },
);
