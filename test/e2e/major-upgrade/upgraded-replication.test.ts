/** Logical slots and subscriptions go on through a major upgrade, or stand still and are named. */
import { expect } from "bun:test";
import { join } from "node:path";
import { describeStory, LOGIN } from "../../support/cluster-story.ts";
import {
  IS_FROM_PREVIOUS,
  NEWEST,
  UpgradedLife,
  upgradedFrom,
} from "../../support/major-upgrade/upgraded-life.ts";
import { ChangeReader, LoneServer } from "../../support/replication/logical-consumers.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";
import { regex, wording, wordingLike } from "../../support/wording/wording.ts";

const SLOTS =
  "SELECT string_agg(slot_name, ',' ORDER BY slot_name) FROM pg_replication_slots WHERE slot_type = 'logical' AND NOT temporary";
const NEWS = "SELECT string_agg(id::text, ',' ORDER BY id) FROM news";

/** A cluster with a declared slot, and with a subscription to another server. */
class ReplicatedLife extends UpgradedLife {
  readonly other = new LoneServer(NEWEST.binDirectory, join(this.cluster.root, "other"));
  reader: ChangeReader | null = null;

  /** As an application names all members. */
  get place(): string {
    const hosts = this.cluster.members.map(({ host }) => host.address).join(",");
    const ports = this.cluster.members.map(({ postgresPort }) => postgresPort).join(",");
    const { username, password, database } = LOGIN;
    return `host=${hosts} port=${ports} user=${username} password=${password} dbname=${database} target_session_attrs=read-write connect_timeout=2`;
  }

  async replicate(): Promise<void> {
    await this.bringUp();
    await this.command("config", "set", "wal_level=logical");
    await this.command("restart", "--allow-stall");
    await this.untilWhole();
    await this.startWriting();
    await this.onPrimary("ALTER ROLE ledger REPLICATION; CREATE TABLE news (id int)");
    // So the subscription has a role of its own, which the upgrade has to take along.
    await this.onPrimary("CREATE ROLE editor; ALTER TABLE news OWNER TO editor");
    await this.command("slot", "add", "changes", "--database", LOGIN.database, "--plugin", "test_decoding");
    this.other.sql("CREATE TABLE news (id int); CREATE PUBLICATION news FOR TABLE news");
    const from = [
      "--from",
      `127.0.0.1:${this.other.port}/postgres`,
      "--user",
      "postgres",
      "--tls",
      "disable",
    ];
    await this.command("subscription", "set", "postgres", "news", ...from, "--publication", "news");
    await this.publish(1, "1");
  }

  /** From a database in which nobody writes. */
  async subscribeToItself(): Promise<void> {
    await this.onPrimary("CREATE DATABASE source");
    await this.onPrimary(
      "CREATE TABLE inside AS SELECT 1 AS id; CREATE PUBLICATION inside FOR TABLE inside",
      "source",
    );
    await this.onPrimary("CREATE TABLE inside (id int)");
    await this.command(
      "subscription",
      "set",
      "postgres",
      "own",
      "--from",
      "source",
      "--publication",
      "inside",
    );
    const isReady = "SELECT srsubstate FROM pg_subscription_rel WHERE srrelid = 'inside'::regclass";
    await this.until("its table is copied", async () => (await this.onPrimary(isReady)) === "r");
  }

  async onPrimary(text: string, database?: string): Promise<string> {
    return this.sql(await this.primary(), text, database);
  }

  /** The table has no key, so a row that comes twice shows. */
  async publish(id: number, wanted: string): Promise<void> {
    this.other.sql(`INSERT INTO news VALUES (${id})`);
    await this.until(
      `the cluster has the news ${wanted}`,
      async () => (await this.onPrimary(NEWS)) === wanted,
    );
  }

  /** @param by what has paused the subscription. */
  async expectGivenUp(by: string): Promise<void> {
    await this.seen("status names the slot and the subscription", ({ warnings, advice = [] }) => {
      const text = [...warnings, ...advice].map((each) => each.text).join("\n");
      return (
        warnings.some((each) => each.code === "slot-lost" && each.text.includes("slot changes")) &&
        text.includes(wording("has-paused-these-subscriptions", by, "news"))
      );
    });
    await this.until("the slot counts as lost", async () =>
      (await this.command("database", "show", LOGIN.database)).includes(
        `logical slot changes ${wording("was-lost-by-change")}`,
      ),
    );
    expect(await this.onPrimary(SLOTS)).toBe("");
    expect(await this.onPrimary("SELECT bool_or(subenabled) FROM pg_subscription")).toBe("f");
  }

  protected override async removeCluster(): Promise<void> {
    await this.reader?.stop();
    this.other.stop();
    await super.removeCluster();
  }
}

describeStory(
  `logical replication across an upgrade from PostgreSQL ${upgradedFrom(17)}`,
  () => new ReplicatedLife(upgradedFrom(17)),
  (part) => {
    /** The highest row when the reader's slot was there. */
    let before = 0;

    part("a slot that nobody reads is refused", async (life) => {
      await life.replicate();
      before = Number(await life.onPrimary("SELECT max(row) FROM ledger", LOGIN.database));
      expect((await life.upgrade()).stderr).toContain(wording("no-consumer-reads-logical-slot", "changes"));
    });

    part("so is a consumer that is behind", async (life) => {
      const place = `${life.place} options=-cwal_sender_timeout=0`;
      await life.onPrimary(
        "SELECT pg_create_logical_replication_slot('slow', 'test_decoding')",
        LOGIN.database,
      );
      const slow = Bun.spawn(
        [
          join(NEWEST.binDirectory, "pg_recvlogical"),
          "-d",
          place,
          "-S",
          "slow",
          "-f",
          "/dev/null",
          "--start",
          "-n",
        ],
        { env: bareEnvironment(), stderr: "ignore" },
      );
      try {
        const isRead = "SELECT active FROM pg_replication_slots WHERE slot_name = 'slow'";
        await life.until("it is read", async () => (await life.onPrimary(isRead)) === "t");
        slow.kill("SIGSTOP");
        await life.onPrimary("SELECT pg_logical_emit_message(true, 'test', repeat('x', 17 << 20))");
        expect((await life.upgrade()).stderr).toMatch(wordingLike("consumer-of-logical-slot", "slow", /.*/));
      } finally {
        slow.kill("SIGKILL");
      }
      await life.until(
        "it is dropped",
        async () => (await life.onPrimary("SELECT pg_drop_replication_slot('slow')", LOGIN.database)) === "",
      );
    });

    part("consumers and subscriptions miss and repeat nothing", async (life) => {
      const reader = new ChangeReader(
        NEWEST.binDirectory,
        join(life.cluster.root, "changes"),
        "changes",
        life.place,
      );
      life.reader = reader;
      await life.command("publication", "set", LOGIN.database, "everything", "--all-tables");
      life.other.sql("CREATE TABLE ledger (row bigint, written_at timestamptz NOT NULL)");
      life.other.sql(
        `CREATE SUBSCRIPTION orders CONNECTION '${life.place}' PUBLICATION everything WITH (failover = true)`,
      );
      await life.until(
        "the table is copied",
        async () => life.other.sql("SELECT srsubstate FROM pg_subscription_rel") === "r",
      );

      await life.subscribeToItself();
      const isNear = "SELECT max(pg_current_wal_lsn() - confirmed_flush_lsn) < 1e6 FROM pg_replication_slots";
      await life.until("all consumers have caught up", async () => (await life.onPrimary(isNear)) === "t");

      const id = await life.beginUpgrade();
      await life.until(
        "the primary has stopped",
        async () => (await life.major()).upgrade?.phase !== "checking",
      );
      life.other.sql("INSERT INTO news VALUES (2)");
      const ended = await life.ended(id);
      expect(ended).toMatchObject({ status: "succeeded" });
      expect(JSON.stringify(ended)).toContain(wording("subscriptions-end-with-server", "own"));
      await life.onPrimary("INSERT INTO inside VALUES (2)", "source");
      await life.until(
        "its own subscription goes on",
        async () => (await life.onPrimary("TABLE inside")) === "1\n2",
      );
      await life.untilWritesGoOn();
      await life.publish(3, "1,2,3");

      await life.ledger.stop();
      const query = "SELECT row FROM ledger ORDER BY row";
      const rows = await life.onPrimary(query, LOGIN.database);
      await life.until(
        "the subscriber has everything",
        async () => life.other.sql(query).length >= rows.length,
      );
      expect(life.other.sql(query)).toBe(rows);
      const told = rows
        .split("\n")
        .map(Number)
        .filter((row) => row > before);
      const read = () => reader.rows.filter((row) => row > before).sort((one, other) => one - other);
      await life.until("the reader has everything", async () => read().at(-1) === told.at(-1));
      expect(read()).toEqual(told);
    });

    part("the declared slot has its mark again, and the running standby its copies", async (life) => {
      const marks = "SELECT count(*) FROM pg_replication_origin WHERE starts_with(roname, 'guacamole_slot_')";
      await life.until("it is marked", async () => (await life.onPrimary(marks)) === "1");
      const { wayBack } = await life.major();
      for (const standby of (await life.standbys()).filter(({ name }) => name !== wayBack?.member))
        await life.until(
          "it has copies",
          async () => (await life.sql(standby, `${SLOTS} AND synced`)) === "changes,orders,own",
        );
      await life.seen(
        "nothing is said against them",
        ({ warnings }) => !warnings.some(({ text }) => /news|changes|orders|\bown\b/.test(text)),
      );
    });

    part("after a rollback none goes on", async (life) => {
      await life.command("postgres", "rollback", "--accept-loss");
      await life.untilWhole();
      await life.expectGivenUp("rollback");
    });
  },
);

if (!IS_FROM_PREVIOUS)
  describeStory(
    "logical replication across an upgrade from PostgreSQL 15",
    () => new ReplicatedLife(15, 2),
    (part) => {
      part("it is refused, and names what would be lost", async (life) => {
        await life.replicate();
        expect((await life.upgrade()).stderr).toMatch(
          regex`${wording("judge-checks-logical-slots")} changes${wording("check-nor")}.* ${wording("positions-of-subscriptions")} news.*--give-up-replication`,
        );
      });

      part("given up, nothing goes on by itself, and a new copy works", async (life) => {
        expect(await life.upgrade("--give-up-replication")).toMatchObject({ exitCode: 0 });
        life.other.sql("INSERT INTO news VALUES (2)");
        await life.expectGivenUp(wording("major-upgrade"));
        await life.command("subscription", "drop", "postgres", "news");
        await life.until("it is gone", async () => (await life.onPrimary("TABLE pg_subscription")) === "");
        await life.onPrimary("TRUNCATE news");
        const from = [
          "--from",
          `127.0.0.1:${life.other.port}/postgres`,
          "--user",
          "postgres",
          "--tls",
          "disable",
        ];
        await life.command("subscription", "set", "postgres", "news", ...from, "--publication", "news");
        await life.publish(3, "1,2,3");
      });
    },
  );
