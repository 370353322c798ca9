import type { Clock } from "../../base/clock.ts";
import { within } from "../../base/within.ts";
import type { IdAges } from "../../cluster/status/obstacles.ts";
import { SUPERUSER } from "../login-fallbacks.ts";
import { openSession, requireEntry, type SuperuserHome } from "../own-session.ts";
import { superuserSession } from "../session-settings.ts";

/**
 * It takes no transaction ID itself. A standby that reports its queries (`hot_standby_feedback`) shows in its slot, or else in its sender.
 * PostgreSQL does not count a database that an interrupted DROP DATABASE has left invalid, which has the connection limit -2.
 *
 * @see https://www.postgresql.org/docs/current/routine-vacuuming.html#VACUUM-FOR-WRAPAROUND
 */
const AGES_QUERY = `
  SELECT
    (SELECT json_build_object('database', datname, 'age', age(datfrozenxid))
      FROM pg_database WHERE datconnlimit <> -2 ORDER BY age(datfrozenxid) DESC LIMIT 1) AS transaction,
    (SELECT json_build_object('database', datname, 'age', mxid_age(datminmxid))
      FROM pg_database WHERE datconnlimit <> -2 ORDER BY mxid_age(datminmxid) DESC LIMIT 1) AS multixact,
    (SELECT to_json(holders) FROM (
      SELECT 'prepared' AS kind, gid AS name, database::text, age(transaction) AS age FROM pg_prepared_xacts
      UNION ALL
      SELECT 'slot', slot_name, database, greatest(age(xmin), age(catalog_xmin)) FROM pg_replication_slots
      UNION ALL
      SELECT 'standby', application_name, NULL, age(backend_xmin) FROM pg_stat_replication
      UNION ALL
      SELECT 'session', pid::text, datname, age(backend_xid) FROM pg_stat_activity WHERE backend_type = 'client backend'
      UNION ALL
      -- Every snapshot is as old as the oldest open transaction, which is then the one to name.
      SELECT 'session', pid::text, datname, age(backend_xmin) - 1 FROM pg_stat_activity
      WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()
    ) AS holders WHERE age IS NOT NULL ORDER BY age DESC, kind LIMIT 1) AS holder`;

const DEADLINE_MS = 3_000;

export interface IdAgesPlace {
  readonly socketDirectory: string;
  readonly port: number;
  readonly clock: Clock;
}

/** How old the oldest transaction and multixact IDs of the local server are. Rejects if it does not answer. */
export async function readIdAges(place: IdAgesPlace, home: SuperuserHome): Promise<IdAges> {
  requireEntry(home);
  const { database, major } = home;
  const options = { idleTimeout: 5, settings: superuserSession(major) };
  const sql = openSession({ ...place, user: SUPERUSER, database }, options);
  try {
    const asking = { clock: place.clock, what: "the age of transaction IDs" };
    const [row] = await within(sql.unsafe<IdAges[]>(AGES_QUERY), DEADLINE_MS, asking);
    if (row === undefined) throw new Error("the query for the age of transaction IDs answers with no row");
    return row;
  } finally {
    await sql.end({ timeout: 0 });
  }
}
