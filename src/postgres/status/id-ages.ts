import type { TransactionIdAges } from "../../cluster/status/obstacles.ts";
import {
  GUACAMOLE_APPLICATION_NAME,
  type SuperuserLoginInfo,
  type SuperuserServer,
  superuserQueryRunner,
} from "../local-session.ts";

/**
 * Reads the ages of the oldest transaction and multixact IDs, and what holds back the xmin horizon. The query
 * itself takes no transaction ID.
 *
 * A standby with `hot_standby_feedback` appears through its slot, or else through its WAL sender. The
 * snapshot of a VACUUM holds back no other VACUUM, and neither does a lost slot. PostgreSQL ignores a
 * database that an interrupted DROP DATABASE has left invalid, which has the connection limit -2.
 *
 * @see https://www.postgresql.org/docs/current/routine-vacuuming.html#VACUUM-FOR-WRAPAROUND
 */
const AGES_QUERY = `
  WITH slots AS (
    SELECT * FROM pg_replication_slots WHERE wal_status IS DISTINCT FROM 'lost'
  ), sessions AS (
    SELECT pid::text, datname, usename, backend_xid, backend_xmin FROM pg_stat_activity
    WHERE backend_type NOT IN ('autovacuum worker', 'parallel worker', 'walsender') AND pid <> pg_backend_pid()
      AND pid NOT IN (SELECT pid FROM pg_stat_progress_vacuum)
      AND NOT (application_name = '${GUACAMOLE_APPLICATION_NAME}' AND pg_is_in_recovery())
  )
  SELECT
    (SELECT json_build_object('database', datname, 'age', age(datfrozenxid))
      FROM pg_database WHERE datconnlimit <> -2 ORDER BY age(datfrozenxid) DESC LIMIT 1) AS transaction,
    (SELECT json_build_object('database', datname, 'age', mxid_age(datminmxid))
      FROM pg_database WHERE datconnlimit <> -2 ORDER BY mxid_age(datminmxid) DESC LIMIT 1) AS multixact,
    (SELECT to_json(holders) FROM (
      SELECT 'prepared' AS kind, gid AS name, database::text, NULL::text AS role, transaction AS xid, age(transaction) AS age
      FROM pg_prepared_xacts
      UNION ALL
      SELECT 'slot', slot_name, database, NULL, xmin, age(xmin) FROM slots
      UNION ALL
      -- A physical slot may only report the copy of a logical one, which is then the one to name.
      SELECT 'slot', slot_name, database, NULL, catalog_xmin, age(catalog_xmin) - (database IS NULL)::int FROM slots
      UNION ALL
      SELECT 'standby', application_name, NULL, NULL, backend_xmin, age(backend_xmin) FROM pg_stat_replication
      UNION ALL
      SELECT 'session', pid, datname, usename, backend_xid, age(backend_xid) FROM sessions
      UNION ALL
      -- Every snapshot is as old as the oldest open transaction, which is then the one to name.
      SELECT 'session', pid, datname, usename, backend_xmin, age(backend_xmin) - 1 FROM sessions
    ) AS holders WHERE age IS NOT NULL ORDER BY age DESC, kind, database NULLS FIRST, name LIMIT 1) AS holder,
    (SELECT sum(tup_updated + tup_deleted)::float8 FROM pg_stat_database) AS "changedRows",
    (SELECT coalesce(json_agg(json_build_object('name', slot_name, 'restartLsn', pg_wal_lsn_diff(restart_lsn, '0/0'),
        'isActive', active, 'holdsCatalogs', catalog_xmin IS NOT NULL)), '[]')
      FROM slots WHERE slot_type = 'physical' AND coalesce(xmin, catalog_xmin) IS NOT NULL) AS "holdingSlots"`;

const DEADLINE_MS = 3_000;

/**
 * Reads how old the local server's oldest transaction and multixact IDs are, and who holds them. Rejects if
 * the server does not answer.
 */
export async function readIdAges(
  server: SuperuserServer,
  superuserAccess: SuperuserLoginInfo,
): Promise<TransactionIdAges> {
  const [row] = await superuserQueryRunner(
    server,
    superuserAccess,
    DEADLINE_MS,
  )<TransactionIdAges>(superuserAccess.database, AGES_QUERY);
  if (row === undefined) throw new Error("the query for the age of transaction IDs answers with no row");
  return row;
}
