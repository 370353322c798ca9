/** Finds the unlogged tables of all databases. A standby knows them too, from its catalogs. */
import postgres from "postgres";
import { DeadlineExceeded } from "../../base/within.ts";
import type { UnloggedTables } from "../../cluster/failover/unlogged-tables.ts";
import { queriesWithin, type SuperuserHome, type SuperuserServer } from "../own-session.ts";
import { DATABASES_QUERY } from "../replication/logical-catalog-query.ts";

const NAMED_MAX = 10;

const TABLES_QUERY = `
  SELECT format('%I.%I.%I', current_database(), nspname, relname) AS name, (count(*) OVER ())::int AS count
  FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
  WHERE relpersistence = 'u' AND (relkind = 'r' OR relkind = 'S' AND NOT EXISTS (
    SELECT FROM pg_depend JOIN pg_class AS owner ON owner.oid = refobjid
    WHERE classid = 'pg_class'::regclass AND objid = pg_class.oid AND deptype IN ('a', 'i') AND owner.relpersistence = 'u'))
  ORDER BY nspname, relname LIMIT ${NAMED_MAX}`;

/** One database after another, as many as the time allows. Rejects if the server cannot be asked at all. */
export async function readUnloggedTables(
  server: SuperuserServer,
  home: SuperuserHome,
  deadlineMs: number,
): Promise<UnloggedTables> {
  const untilMs = server.clock.nowMs() + deadlineMs;
  const ask = queriesWithin(server, home, deadlineMs);
  const [{ databases } = { databases: [] }] = await ask<{ databases: string[] }>(
    home.database,
    DATABASES_QUERY,
  );
  const first: string[] = [];
  let count = 0;
  let unreadDatabases = databases.length;
  for (const database of databases) {
    if (server.clock.nowMs() >= untilMs) break;
    try {
      const rows = await ask<{ name: string; count: number }>(database, TABLES_QUERY);
      first.push(...rows.map(({ name }) => name));
      count += rows[0]?.count ?? 0;
      unreadDatabases -= 1;
    } catch (error) {
      // This database counts as unread.
      if (!(error instanceof postgres.PostgresError || error instanceof DeadlineExceeded)) throw error;
    }
  }
  return { count, first: first.slice(0, NAMED_MAX), unreadDatabases };
}
