import type { IdAges } from "../../cluster/status/obstacles.ts";
import { queriesWithin, type SuperuserHome, type SuperuserServer } from "../own-session.ts";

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

/** How old the oldest transaction and multixact IDs of the local server are. Rejects if it does not answer. */
export async function readIdAges(server: SuperuserServer, home: SuperuserHome): Promise<IdAges> {
  const [row] = await queriesWithin(server, home, DEADLINE_MS)<IdAges>(home.database, AGES_QUERY);
  if (row === undefined) throw new Error("the query for the age of transaction IDs answers with no row");
  return row;
}
