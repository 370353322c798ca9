/** PostgreSQL cannot cancel a session whose client reads nothing, so replay waits for it without a limit. */
import { expect } from "bun:test";
import { PROBE_QUERY, UNBLOCK_REPLAY_QUERY } from "../../../src/postgres/probe-query.ts";
import { type PlainServer, testOnPlainServers } from "../../support/postgres/plain-servers.ts";
import { untilTrue } from "../../support/until.ts";

/** Starts a query whose client is stopped before the only row is sent. No socket has room for that row. */
async function startStuckReader(standby: PlainServer, database: string): Promise<Bun.Subprocess> {
  const gate = await standby.session("gate");
  await gate.ask(`\\connect ${database}\nSELECT pg_advisory_lock(1)`);
  const psql = standby.spawn(
    "psql",
    ...["-Xqc", "SELECT pg_advisory_lock_shared(1), repeat('x', 20000000 * n) FROM read"],
    `${standby.conninfo} dbname=${database} application_name=stuck`,
  );
  await standby.untilProcess("application_name = 'stuck' AND wait_event = 'advisory'");
  psql.kill("SIGSTOP");
  await gate.close();
  await standby.untilProcess("application_name = 'stuck' AND wait_event = 'ClientWrite'");
  return psql;
}

const isHeldUp = (standby: PlainServer): boolean =>
  standby.sql(`SELECT is_held_up OR has_stuck_reader FROM (${PROBE_QUERY}) AS probe`) === "t";

/** The reader is in the database `shop`. */
const CHANGES: readonly (readonly [what: string, database: string, statements: readonly string[]])[] = [
  ["the drop of another database", "postgres", ["DROP DATABASE other"]],
  ["the drop of its database", "postgres", ["DROP DATABASE shop"]],
  ["a lock on its table", "shop", ["TRUNCATE read"]],
  ["the removal of its rows", "shop", ["DELETE FROM read", "VACUUM (TRUNCATE false) read"]],
];

testOnPlainServers("replay is freed of a stuck reader, and an older reader stays", async (servers) => {
  // Without a delay, PostgreSQL cancels a conflicting query at once, and then waits without a wait event.
  const primary = await servers.primary();
  const standby = await servers.standby("standby", primary, { max_standby_streaming_delay: "0" });
  const run = (database: string, statement: string) =>
    primary.run("psql", "-Xqc", statement, `${primary.conninfo} dbname=${database}`);
  const innocent = await standby.session("innocent");
  await innocent.ask("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM kept");

  const heldUp: string[] = [];
  for (const [what, database, statements] of CHANGES) {
    for (const name of ["shop", "other"]) {
      run("postgres", `DROP DATABASE IF EXISTS ${name}`);
      run("postgres", `CREATE DATABASE ${name}`);
    }
    run("shop", "CREATE TABLE read AS SELECT 1 AS n");
    await standby.untilReplayed(primary.walEnd());
    const reader = await startStuckReader(standby, "shop");
    try {
      expect(isHeldUp(standby)).toBe(false);
      expect(standby.sql(UNBLOCK_REPLAY_QUERY)).toBe("");
      for (const statement of statements) run(database, statement);
      run("postgres", "INSERT INTO kept VALUES (1)");
      const end = primary.walEnd();
      await untilTrue(`replay passes ${what}`, () => {
        if (isHeldUp(standby) && standby.sql(UNBLOCK_REPLAY_QUERY) !== "") heldUp.push(what);
        return standby.walEnd() >= end;
      });
      expect(await innocent.ask("SELECT count(*) FROM kept")).toBe("0");
    } finally {
      reader.kill("SIGKILL");
    }
    await standby.until("NOT EXISTS (SELECT FROM pg_stat_activity WHERE application_name = 'stuck')");
  }
  // PostgreSQL 15 itself ends a stuck session of a dropped database.
  expect(heldUp).toEqual(
    expect.arrayContaining([
      "the drop of another database",
      "a lock on its table",
      "the removal of its rows",
    ]),
  );
});
