/** The look at the facts of a price, beside a migration. */
import { expect, test } from "bun:test";
import {
  readSessionsAndSlots,
  readUnloggedTables,
} from "../../../src/postgres/failover/read-impact-facts.ts";
import { describePrimary } from "../../support/postgres/one-primary.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { untilTrue } from "../../support/until.ts";

describePrimary((primary) => {
  const run = (text: string, database = "postgres") => expect(primary.sqlIn(database, text)).toBe("");
  const place = () => {
    const { socketDirectory, port, probe } = primary.server;
    return [{ socketDirectory, port, clock: realClock }, probe.home, 60_000] as const;
  };

  test("tables with contents come first, also one that a migration has locked, and its session counts", async () => {
    run("CREATE DATABASE apps");
    run("CREATE UNLOGGED TABLE empty (id serial)", "apps");
    run('CREATE UNLOGGED TABLE "Ca rts" AS SELECT 1; CREATE UNLOGGED SEQUENCE tickets');
    primary.server.sql(
      "SELECT pg_create_physical_replication_slot(name) FROM unnest('{barman,guacamole_x}'::name[]) AS name",
    );
    const migration = primary.server.sqlInBackground('BEGIN; LOCK "Ca rts"; SELECT pg_sleep(3600)');
    const sleeping = "FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
    await untilTrue("the lock is held", () => primary.server.sql(`SELECT count(*) ${sleeping}`) === "1");
    expect(await readUnloggedTables(...place())).toEqual({
      count: 3,
      filled: 2,
      first: ['postgres.public."Ca rts"', "postgres.public.tickets", "apps.public.empty"],
      unreadDatabases: 0,
    });
    const slots = [{ name: "barman", isLogical: false }];
    await untilTrue(
      "the other sessions have ended",
      async () => (await readSessionsAndSlots(...place())).sessions === 1,
    );
    expect(await readSessionsAndSlots(...place())).toMatchObject({ slots });
    primary.server.sql(`SELECT pg_terminate_backend(pid) ${sleeping}`);
    await migration;
  });

  test("a database without unlogged tables needs no session, so its locked catalog leaves nothing unknown", async () => {
    run("CREATE DATABASE plain");
    const lock = "BEGIN; LOCK pg_namespace; SELECT pg_sleep(3600)";
    const { binDirectory } = primary.server;
    const [{ socketDirectory, port }] = place();
    const psql = `${binDirectory}/psql -X -h ${socketDirectory} -p ${port} -U postgres -d plain`;
    primary.server.runAsOwner(["sh", "-c", `${psql} -c "${lock}" >/dev/null 2>&1 &`]);
    const sleeping = "FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
    await untilTrue("the lock is held", () => primary.server.sql(`SELECT count(*) ${sleeping}`) === "1");
    expect((await readUnloggedTables(...place())).unreadDatabases).toBe(0);
    primary.server.sql(`SELECT pg_terminate_backend(pid) ${sleeping}`);
  });
});
