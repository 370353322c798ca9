/**
 * Declarations change at random while rows are written, and the primary changes on both sides. In the end the tables are equal (L7).
 * Only where the story has removed a table or a slot, a warning that names the table may stand instead. `DECLARATIONS_SEED` gives another story.
 */
import { afterAll, expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type {
  ConsumerDocument,
  SubscriptionDocument,
} from "../../../src/api/replication/logical-documents.ts";
import { ClusterLife, describeLife, makeCluster, socketOf } from "../../support/cluster-life.ts";
import { SeededRandom } from "../../support/seeded-random.ts";

const SEED = Number(process.env["DECLARATIONS_SEED"] ?? 1);
const TABLES = ["ant", "bee", "cat", "dog", "elk"];
/** Each lets all rows pass. */
const FILTERS = ["", " where id > 0", " where id >= 1 and (id in (1, 2) or id > 2)"];
const SCHEMA = TABLES.map((table) => `create table ${table} (id int primary key, value int)`).join(";");
const random = new SeededRandom(SEED);
const any = <T>(among: readonly T[]) => random.pick(among) as T;

/** All have the same name. `mirror` is a database of the publisher's own cluster. */
const DATABASES = ["reports", "archive", "mirror"];
let other: ClusterLife;
const sideOf = (life: ClusterLife, database: string) => (database === "mirror" ? life : other);
const published = new Map([["ant", ""]]);
const paused = new Set<string>();
let rows = 0;

afterAll(() => other?.remove());

async function sqlIn(life: ClusterLife, database: string, text: string): Promise<string> {
  return life.sql(await life.primary(), text, database);
}

async function write(life: ClusterLife): Promise<void> {
  rows += 3;
  const changes = TABLES.map(
    (table) =>
      `insert into ${table} select generate_series(${rows - 2}, ${rows}), 0;
      update ${table} set value = value + 1 where id = ${random.integer(1, rows)};
      delete from ${table} where id = ${random.integer(1, rows)}`,
  );
  expect(await sqlIn(life, "sales", changes.join(";"))).toBe("");
}

async function publish(life: ClusterLife): Promise<void> {
  const tables = [...published].map(([table, filter]) => `${table}${filter}`);
  await life.command("publication", "set", "sales", "orders", "--table", ...tables);
}

async function setState(life: ClusterLife, database: string, isPaused: boolean): Promise<void> {
  if (isPaused) paused.add(database);
  else paused.delete(database);
  const state = ["--state", isPaused ? "paused" : "running", "--no-wait"];
  await sideOf(life, database).command("subscription", "set", database, "orders", ...state);
}

/** A slot that no standby has yet is lost with the primary, and so is the slot of a table's first copy: `slot list` says so. */
async function untilReady(life: ClusterLife): Promise<void> {
  await life.untilWhole();
  await life.until("each consumer could continue on each standby", async () => {
    const place = { unix: socketOf(await life.primary()) };
    const consumers = (await (
      await fetch("http://localhost/v1/replication/consumers", place)
    ).json()) as ConsumerDocument[];
    return (
      consumers.length === DATABASES.length &&
      consumers.every(({ members }) => members.every((each) => each.canContinue))
    );
  });
}

async function changePrimary(life: ClusterLife, side: ClusterLife): Promise<void> {
  if (side === life) await untilReady(life);
  const former = await side.primary();
  await write(life);
  const isCrash = random.chance(70);
  if (isCrash) await side.cluster.killEverything(former);
  else await side.command("switchover", "--yes");
  await side.successorOf(former);
  await write(life);
  if (isCrash) await side.cluster.start(former);
  await side.untilWhole();
}

/** Each step once, in an order of the seed's. */
async function play(life: ClusterLife, steps: readonly (() => Promise<void>)[]): Promise<void> {
  for (const step of random.shuffle(steps)) {
    await step();
    await write(life);
  }
  for (const database of paused) await setState(life, database, false);
}

function harmless(life: ClusterLife): readonly (() => Promise<void>)[] {
  const publishOne = (table: string) => {
    published.set(table, any(FILTERS));
    return publish(life);
  };
  const toggle = () => {
    const database = any(DATABASES);
    return setState(life, database, !paused.has(database));
  };
  return [
    () => publishOne(any([...published.keys()])),
    () => publishOne(any([...published.keys()])),
    toggle,
    toggle,
    () => changePrimary(life, life),
    () => changePrimary(life, other),
    () => changePrimary(life, other),
  ];
}

async function warningsOf(life: ClusterLife, database: string): Promise<string> {
  const { warnings } = await sideOf(life, database).now();
  return warnings.flatMap(({ text }) => (text.includes(database) ? [text] : [])).join("\n");
}

/** @param isExcused whether a warning may stand for this table. */
async function untilEqual(
  life: ClusterLife,
  isExcused: (database: string, table: string) => boolean,
): Promise<void> {
  for (const database of DATABASES)
    for (const table of published.keys()) {
      const contents = `select count(*), md5(string_agg(id || ' ' || value, ',' order by id)) from ${table}`;
      const wanted = await sqlIn(life, "sales", contents);
      await life.until(`${table} in ${database} is ${wanted}`, async () => {
        if ((await sqlIn(sideOf(life, database), database, contents)) === wanted) return true;
        return isExcused(database, table) && (await warningsOf(life, database)).includes(`public.${table}`);
      });
    }
}

describeLife(
  `subscriptions of seed ${SEED}`,
  () => makeCluster(3),
  (part) => {
    part("of one name each get a slot, and trust the publisher's own CA", async (life) => {
      other = new ClusterLife(makeCluster(3));
      await Promise.all([life.bringUp("publisher"), other.bringUp("subscriber")]);
      await life.command(
        "config",
        "set",
        "wal_level=logical",
        "max_replication_slots=30",
        "max_wal_senders=20",
        "--restart",
      );
      await life.untilWhole();
      await life.command("database", "set", "sales");
      const reader = "create role reader login replication password 'secret' in role pg_read_all_data";
      expect(
        await sqlIn(life, "sales", `${SCHEMA}; ${reader}; grant connect on database sales to reader`),
      ).toBe("");
      await write(life);
      await publish(life);
      const caFile = join(life.cluster.root, "publisher.crt");
      writeFileSync(caFile, await life.command("certificates", "ca"), { mode: 0o644 });
      const hosts = life.cluster.members.map(({ postgresPort }) => `127.0.0.1:${postgresPort}`);
      const elsewhere = {
        source: { hosts, database: "sales", user: "reader", tls: "verify-full", caFile },
        password: "secret",
      };
      for (const database of DATABASES) {
        const side = sideOf(life, database);
        await side.command("database", "set", database);
        expect(await sqlIn(side, database, SCHEMA)).toBe("");
        const answer = await fetch(`http://localhost/v1/replication/subscriptions/${database}/orders`, {
          unix: socketOf(await side.primary()),
          method: "PUT",
          headers: { "content-type": "application/json" },
          body: JSON.stringify({
            ...(side === life ? { source: { database: "sales" } } : elsewhere),
            publications: ["orders"],
          }),
        });
        expect(answer.status).toBe(200);
      }
      await untilEqual(life, () => false);
      await untilReady(life);
    });

    part("end with equal tables and no warning, if nothing is removed", async (life) => {
      const add = (table: string) => () => {
        published.set(table, any(FILTERS));
        return publish(life);
      };
      await play(life, [...harmless(life), ...TABLES.slice(1, 4).map(add)]);
      await untilEqual(life, () => false);
      for (const side of [life, other])
        await side.seen("there is no warning", ({ warnings }) => warnings.length === 0);
    });

    part("say how far they are behind, and why they stand still", async (life) => {
      expect(await sqlIn(other, "reports", `insert into ant values (${rows + 1}, 0)`)).toBe("");
      await write(life);
      const { warnings } = await other.seen("status warns", (seen) => seen.warnings.length > 0);
      expect(warnings).toMatchObject([
        { code: "subscription-stalled", text: expect.stringMatching(/in reports .*"public.ant"/) },
      ]);
      const all = JSON.parse(
        await other.command("subscription", "list", "-o", "json"),
      ) as SubscriptionDocument[];
      expect(all.find(({ database }) => database === "reports")?.now?.behindBytes).toBeGreaterThan(0);
      await sqlIn(other, "reports", `delete from ant where id = ${rows - 2}`);
      await untilEqual(life, () => false);
      await other.seen("the warning is gone", (seen) => seen.warnings.length === 0);
    });

    part("name each table that is not equal, after a table and a slot were removed", async (life) => {
      const [table, database] = [any([...published.keys()]), any(DATABASES)];
      const takeOut = async () => {
        const filter = published.get(table) ?? "";
        published.delete(table);
        await publish(life);
        await write(life);
        published.set(table, filter);
        await publish(life);
      };
      await play(life, [...harmless(life), takeOut]);
      await untilEqual(life, (_, each) => each === table);

      await setState(life, database, true);
      const slot = await sqlIn(
        sideOf(life, database),
        database,
        "select subslotname from pg_subscription, pg_database where subdbid = pg_database.oid and datname = current_database()",
      );
      await life.until(
        "its slot is dropped",
        async () => (await sqlIn(life, "sales", `select pg_drop_replication_slot('${slot}')`)) === "",
      );
      await write(life);
      await setState(life, database, false);
      await untilEqual(life, (inside, each) => inside === database || each === table);
    });
  },
);
