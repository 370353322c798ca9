/** What a server's files say of `wal_keep_size`, which its member raises in a file of its own (`supervisor/parameters/kept-wal.ts`). */

/** In the supervisor's directory. */
export const KEPT_WAL_FILE = "kept-wal.conf";

/** Of a row of `pg_settings` or `pg_file_settings`. */
export const IS_RAISED = `coalesce(sourcefile LIKE '%.guacamole/${KEPT_WAL_FILE}', false)`;

/** The lines that set it, in the order in which PostgreSQL reads them. A number without a unit is in megabytes. */
const LINES = `(
  SELECT seqno, sourcefile, round(coalesce(substring(setting FROM '^\\s*([0-9]+(?:[.][0-9]+)?)')::numeric, 0)
    * 1024 ^ (coalesce(array_position(ARRAY['B', 'kB', 'MB', 'GB', 'TB'], substring(setting FROM '([kMGT]?B)\\s*$')), 3) - 3))::bigint AS megabytes
  FROM pg_file_settings WHERE lower(name) = 'wal_keep_size') AS line`;

/** The line that counts while it is not raised. There always is one: guacamole's default. */
export const CONFIGURED_LINE = `FROM ${LINES} WHERE NOT ${IS_RAISED} ORDER BY seqno DESC LIMIT 1`;

/** One row, as `KeepSettings`. The files are read only while it is raised. */
export const KEEP_QUERY = `
  SELECT
    (CASE WHEN ${IS_RAISED} THEN coalesce((SELECT megabytes ${CONFIGURED_LINE}), 0) ELSE setting::bigint END * 2 ^ 20)::float8 AS "ownBytes",
    CASE WHEN ${IS_RAISED} THEN (setting::bigint * 2 ^ 20)::float8 END AS "raisedBytes",
    coalesce(sourcefile LIKE '%/postgresql.auto.conf', false) AS "isAltered",
    pg_size_bytes(current_setting('max_wal_size'))::float8 AS "maxWalBytes"
  FROM pg_settings WHERE name = 'wal_keep_size'`;
