/** Data that is large, or kept elsewhere than in logged tables. */
import { type Kind, kind } from "./kind.ts";

/** Rows below the size at which PostgreSQL compresses them. */
const MEGABYTE = Buffer.from(`${"bulk".repeat(256).slice(1)}\n`.repeat(1024));
/** Bursts, and on average 2 MB a second: the archive is kept in memory. */
const PAUSE_MS_PER_MEGABYTE = 500;

const bulkCopy = kind({
  name: "bulk-copy",
  isPoolable: true,
  choices: { megabytes: ["10", "10", "10", "30", "30", "80"] },
  async run(client, chosen) {
    const session = await client.open();
    // Through a pooler in short transactions, which hold up no switchover.
    const batch = client.isPooled ? 2 : Number(chosen.megabytes);
    await client.repeat(Number(chosen.megabytes) * PAUSE_MS_PER_MEGABYTE, async () => {
      await session.ask("truncate load_bulk");
      for (let sent = 0; sent < Number(chosen.megabytes); sent += batch)
        await session.copy("copy load_bulk (filler) from stdin", MEGABYTE, batch);
    });
  },
});

const ROWS = "select id, md5(random()::text) from generate_series(1, 3000) id";

const temporary = kind({
  name: "temporary-tables",
  isPoolable: true,
  choices: {},
  async run(client) {
    const session = await client.open();
    // A crash leaves this one behind, as an orphan.
    if (!client.isPooled) await session.ask(`create temporary table basket as ${ROWS}`);
    await client.repeat(300, () =>
      session.ask(
        "begin",
        `create temporary table step on commit drop as ${ROWS}`,
        "create index on step (id)",
        "set local work_mem = '64kB'",
        "select count(distinct md5) from step",
        "commit",
      ),
    );
  },
});

const unlogged = kind({
  name: "unlogged-tables",
  isPoolable: true,
  choices: {},
  async run(client) {
    const session = await client.open();
    await client.repeat(500, (turn) =>
      session.ask(
        "begin",
        "truncate scratch.load_cache",
        `insert into scratch.load_cache ${ROWS}`,
        ...(turn % 4 === 3
          ? ["logged", "unlogged"].map((each) => `alter table scratch.load_cache set ${each}`)
          : []),
        "commit",
      ),
    );
  },
});

const largeObjects = kind({
  name: "large-objects",
  isPoolable: true,
  choices: {},
  async run(client) {
    const session = await client.open();
    const own = "from pg_largeobject_metadata where lomowner = current_user::regrole";
    await client.repeat(700, () =>
      session.ask(
        "begin",
        `select lo_unlink(oid) from (select oid ${own} order by oid desc offset 3) old`,
        "select lo_from_bytea(0, string_agg(sha512(random()::text::bytea), '')) from generate_series(1, 3000)",
        `select lo_put(oid, 5000, sha512(random()::text::bytea)) ${own}`,
        "commit",
      ),
    );
  },
});

export const DATA: readonly Kind[] = [bulkCopy, temporary, unlogged, largeObjects];
