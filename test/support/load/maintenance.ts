/** Changes of the schema, and maintenance that takes exclusive locks. */
import type { Client } from "./client.ts";
import { type Kind, kind } from "./kind.ts";
import { PASSING_DATABASE } from "./schema.ts";
import type { Session } from "./session.ts";

const migration = kind({
  name: "migration",
  isPoolable: true,
  choices: {},
  async run(client) {
    const session = await client.open();
    await client.repeat(1_500, async (turn) => {
      await session.ask(
        "begin",
        "alter table load_accounts drop column if exists extra",
        "alter table load_accounts add column extra int not null default 0 check (extra >= 0)",
        "update load_accounts set extra = id where id % 10 = 0",
        `alter table load_accounts alter balance type ${turn % 2 === 0 ? "bigint" : "int"}`,
      );
      await client.hold();
      await session.ask(client.grounds.random.chance(80) ? "commit" : "rollback");
    });
  },
});

const concurrentIndex = kind({
  name: "concurrent-index",
  choices: {},
  async run(client) {
    const session = await client.open();
    await client.repeat(1_000, async () => {
      // A build that is cut short leaves an invalid index.
      const left = await session.ask(
        "select indexrelid::regclass::text as name from pg_index where indrelid = 'load_accounts'::regclass and not indisprimary",
      );
      await session.ask(
        ...left.map(({ name }) => `drop index concurrently if exists ${name}`),
        "create index concurrently if not exists load_notes on load_accounts (note)",
        "reindex index concurrently load_notes",
      );
    });
  },
});

/** `lock-held` stands for the VACUUM FULL of a large table, which cannot be made to wait in a transaction. */
const WAYS = ["vacuum-behind-reader", "reindex-held", "lock-held", "vacuum-full", "reindex"] as const;
/** Between two locks others get their turn. */
const UNLOCKED_MS = 3_000;

async function rebuild(
  client: Client,
  open: () => Promise<Session>,
  table: string,
  how: (typeof WAYS)[number],
): Promise<void> {
  const session = await open();
  const [vacuum, reindex] = [`vacuum full ${table}`, `reindex table ${table}`];
  if (how === "vacuum-full" || how === "reindex")
    return client.repeat(UNLOCKED_MS, () => session.ask(how === "reindex" ? reindex : vacuum));
  const waiter = how === "vacuum-behind-reader" ? await open() : null;
  const take = {
    "vacuum-behind-reader": `select count(*) from ${table}`,
    "reindex-held": reindex,
    "lock-held": `lock table ${table}`,
  };
  await client.repeat(UNLOCKED_MS, async () => {
    await session.ask("begin", take[how]);
    await Promise.all([waiter?.ask(vacuum), client.hold().then(() => session.ask("commit"))]);
  });
}

const tableRebuild = kind({
  name: "table-rebuild",
  choices: { how: WAYS },
  run: (client, { how }) => rebuild(client, () => client.open(), "load_accounts", how),
});

const catalogRebuild = kind({
  name: "catalog-rebuild",
  hinders: true,
  choices: {
    how: WAYS,
    // The last four are shared by all databases.
    catalog: [
      "pg_class",
      "pg_attribute",
      "pg_proc",
      "pg_authid",
      "pg_database",
      "pg_db_role_setting",
      "pg_auth_members",
    ],
    database: ["postgres", "own"],
  },
  run(client, { how, catalog, database }) {
    const open = () => client.open({ as: "owner", ...(database === "postgres" && { database }) });
    return rebuild(client, open, catalog, how);
  },
});

const partitions = kind({
  name: "partitions",
  isPoolable: true,
  choices: {},
  async run(client) {
    const session = await client.open();
    await client.repeat(500, (turn) => {
      const day = turn % 4;
      const part = `load_events_${day}`;
      return session.ask(
        "begin",
        `drop table if exists ${part}`,
        `create table ${part} (like load_events)`,
        `alter table load_events attach partition ${part} for values in (${day})`,
        `insert into load_events select ${day}, id, md5(random()::text) from generate_series(1, 500) id`,
        ...(turn % 3 === 2 ? [`alter table load_events detach partition ${part}`] : []),
        "commit",
      );
    });
  },
});

/** Never through a pooler, whose idle server connections keep a database from being dropped. */
const databases = kind({
  name: "databases",
  choices: { strategy: ["wal_log", "file_copy"] },
  async run(client, { strategy }) {
    const owner = await client.open({ as: "owner" });
    await owner.ask(`drop database if exists ${PASSING_DATABASE}`);
    await client.repeat(3_000, async () => {
      await owner.ask(`create database ${PASSING_DATABASE} strategy ${strategy}`);
      const tenant = await client.open({ as: "owner", database: PASSING_DATABASE, on: owner.server });
      await tenant.ask("create table notes as select generate_series(1, 1000) id");
      await client.wait(client.grounds.random.integer(0, 3_000));
      client.close(tenant);
      await owner.ask(`drop database ${PASSING_DATABASE}`);
    });
  },
});

export const MAINTENANCE: readonly Kind[] = [
  migration,
  concurrentIndex,
  tableRebuild,
  catalogRebuild,
  partitions,
  databases,
];
