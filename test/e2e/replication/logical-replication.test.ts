/** Consumers of logical replication go on after each change of the primary: nothing is missing, and nothing is there that the cluster lost. */
import { expect } from "bun:test";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { LOGIN } from "../../support/cluster-story.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { ChangeReader, LoneServer } from "../../support/replication/logical-consumers.ts";

/** Of each kind. */
const CHANGES = Number(process.env["CHANGES_OF_PRIMARY"] ?? 2);

/** As an application names all members. */
function placeOf({ cluster }: ClusterLife): string {
  const hosts = cluster.members.map(({ host }) => host.address).join(",");
  const ports = cluster.members.map(({ postgresPort }) => postgresPort).join(",");
  const { username, password, database } = LOGIN;
  return `host=${hosts} port=${ports} user=${username} password=${password} dbname=${database} target_session_attrs=read-write connect_timeout=2`;
}

const copies = (life: ClusterLife, member: LocalMember) =>
  life.sql(
    member,
    "SELECT string_agg(slot_name, ',' ORDER BY slot_name) FROM pg_replication_slots WHERE synced AND NOT temporary",
  );

async function untilCopied(life: ClusterLife): Promise<void> {
  await life.untilWhole();
  await life.until("each standby has complete copies of the slots", async () => {
    const standbys = await life.standbys();
    return (await Promise.all(standbys.map((member) => copies(life, member)))).every(
      (names) => names === "changes,orders",
    );
  });
}

async function untilNews(life: ClusterLife, wanted: string): Promise<void> {
  await life.until("the cluster has what the other server published", async () => {
    const primary = await life.primary();
    return (await life.sql(primary, "SELECT string_agg(id::text, ',' ORDER BY id) FROM news")) === wanted;
  });
}

for (const installation of postgresMajors().filter(({ major }) => major >= 17)) {
  let subscriber: LoneServer | null = null;
  let reader: ChangeReader | null = null;
  /** The highest row when the reader's slot was there. */
  let before = 0;

  describeLife(
    `logical replication from PostgreSQL ${installation.major}`,
    () => makeCluster(3, installation),
    (part) => {
      part("reaches its consumers", async (life) => {
        await life.bringUp();
        await life.command("config", "set", "wal_level=logical", "--restart");
        await life.untilWhole();
        await life.startWriting();
        const primary = await life.primary();
        await life.sql(primary, "ALTER ROLE ledger REPLICATION");
        await life.command(
          "slot",
          "add",
          "changes",
          "--database",
          LOGIN.database,
          "--plugin",
          "test_decoding",
        );
        before = Number(await life.sql(primary, "SELECT max(row) FROM ledger", LOGIN.database));
        await life.command("publication", "set", LOGIN.database, "everything", "--all-tables");
        reader = new ChangeReader(
          life.binDirectory,
          join(life.cluster.root, "changes"),
          "changes",
          placeOf(life),
        );
        subscriber = new LoneServer(life.binDirectory, join(life.cluster.root, "subscriber"));
        subscriber.sql("CREATE TABLE ledger (row bigint PRIMARY KEY, written_at timestamptz NOT NULL)");
        const said = subscriber.sql(
          `CREATE SUBSCRIPTION orders CONNECTION '${placeOf(life)}' PUBLICATION everything WITH (failover = true)`,
        );
        expect(said).not.toContain("ERROR");
        await untilCopied(life);
      });

      part("reaches the cluster from another server", async (life) => {
        subscriber?.sql("CREATE TABLE news (id int PRIMARY KEY); CREATE PUBLICATION news FOR TABLE news");
        await life.sql(await life.primary(), "CREATE TABLE news (id int PRIMARY KEY)");
        const from = [
          "--from",
          `127.0.0.1:${subscriber?.port}/postgres`,
          "--user",
          "postgres",
          "--tls",
          "disable",
        ];
        await life.command("subscription", "set", "postgres", "news", ...from, "--publication", "news");
        subscriber?.sql("INSERT INTO news VALUES (0)");
        await untilNews(life, "0");
      });

      part("goes on after failovers and switchovers", async (life) => {
        for (let count = 0; count < 2 * CHANGES; count += 1) {
          await untilCopied(life);
          const primary = await life.primary();
          if (count % 2 === 0) life.cluster.killPostmaster(primary);
          else await life.command("switchover");
          await life.successorOf(primary);
          await life.untilWritesGoOn();
          subscriber?.sql(`INSERT INTO news VALUES (${count + 1})`);
        }
        await untilNews(life, Array.from({ length: 2 * CHANGES + 1 }, (_, id) => id).join(","));
        await life.untilWhole();
        await life.expectNothingLost();
      });

      part("has brought each change at least once, in order, and none that was lost", async (life) => {
        await life.ledger.stop();
        const rowsOf = (text: string) => text.split("\n").filter(Boolean).map(Number);
        const query = "SELECT row FROM ledger ORDER BY row";
        const source = rowsOf(await life.sql(await life.primary(), query, LOGIN.database));
        await life.until("the subscription has everything", async () => {
          return rowsOf(subscriber?.sql(query) ?? "").length >= source.length;
        });
        expect(rowsOf(subscriber?.sql(query) ?? "")).toEqual([...source]);
        const told = source.filter((row) => row > before);
        await life.until("the reader has everything", async () => {
          const seen = new Set(reader?.rows);
          return told.every((row) => seen.has(row));
        });
        const first = [...new Set(reader?.rows)];
        const known = new Set(source);
        expect(first.filter((row) => !known.has(row))).toEqual([]);
        // Two writers may commit in another order than they took their numbers.
        expect(first.filter((row, at) => row < (first[at - 1] ?? 0) - 10)).toEqual([]);
        await reader?.stop();
        subscriber?.stop();
      });
    },
  );
}
