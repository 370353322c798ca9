/**
 * The SQL that distinguishes the configured `wal_keep_size` from a raised one. A member raises
 * `wal_keep_size` in a separate file while another member needs more WAL
 * (`supervisor/parameters/wal-keep-size.ts`).
 */

/** The name of the file, in the supervisor's state directory, that raises `wal_keep_size`. */
export const WAL_KEEP_SIZE_FILE = "kept-wal.conf";

/**
 * The prefix that identifies guacamole's raised value in `postgresql.auto.conf`. PostgreSQL reads that file
 * last, so a value from ALTER SYSTEM can be raised only by a later line in the same file. ALTER SYSTEM drops
 * comments when it rewrites the file, so the line is recognized by the plus sign of its value.
 */
export const RAISED_VALUE_PREFIX = "+";
export const WAL_KEEP_RAISING_LINE = new RegExp(
  `^wal_keep_size = '[${RAISED_VALUE_PREFIX}]\\d+MB'.*\\n`,
  "m",
);

const IS_WAL_KEEP_SIZE_FILE = `sourcefile LIKE '%.guacamole/${WAL_KEEP_SIZE_FILE}'`;
const IS_AUTO_CONF = "sourcefile LIKE '%/postgresql.auto.conf'";

/**
 * An SQL condition on a row of `pg_file_settings`: the row is a line with which guacamole raises
 * `wal_keep_size`.
 */
export const IS_WAL_KEEP_RAISING_LINE = `(name = 'wal_keep_size' AND (${IS_WAL_KEEP_SIZE_FILE} OR ${IS_AUTO_CONF} AND setting LIKE '${RAISED_VALUE_PREFIX}%MB'))`;

/**
 * An SQL condition on a row of `pg_settings`: the row is `wal_keep_size`, and guacamole's raised value is in
 * effect.
 */
export const IS_WAL_KEEP_RAISED = `coalesce(name = 'wal_keep_size' AND (${IS_WAL_KEEP_SIZE_FILE}
  OR ${IS_AUTO_CONF} AND EXISTS (SELECT FROM pg_file_settings WHERE ${IS_AUTO_CONF} AND ${IS_WAL_KEEP_RAISING_LINE})), false)`;

/**
 * A subquery for the lines that set `wal_keep_size`, without guacamole's raising lines. `seqno` is the order
 * in which PostgreSQL reads them. A number without a unit is in megabytes.
 */
const CONFIGURED_WAL_KEEP_LINES = `(
  SELECT seqno, sourcefile, round(coalesce(substring(setting FROM '^\\s*([0-9]+(?:[.][0-9]+)?)')::numeric, 0)
    * 1024 ^ (coalesce(array_position(ARRAY['B', 'kB', 'MB', 'GB', 'TB'], substring(setting FROM '([kMGT]?B)\\s*$')), 3) - 3))::bigint AS megabytes
  FROM pg_file_settings WHERE lower(name) = 'wal_keep_size' AND NOT ${IS_WAL_KEEP_RAISING_LINE}) AS line`;

/**
 * The end of a query that selects the line which sets `wal_keep_size` when it is not raised. Such a line
 * always exists, because guacamole writes a default.
 */
export const FROM_CONFIGURED_WAL_KEEP_LINE = `FROM ${CONFIGURED_WAL_KEEP_LINES} ORDER BY seqno DESC LIMIT 1`;

/**
 * Returns one row of type `WalKeepSettings`. The query reads the configuration files only if `wal_keep_size`
 * is raised, or comes from ALTER SYSTEM, whose latest value may not be reloaded yet.
 */
export const WAL_KEEP_SIZE_QUERY = `
  SELECT
    (CASE WHEN ${IS_WAL_KEEP_RAISED} THEN coalesce((SELECT megabytes ${FROM_CONFIGURED_WAL_KEEP_LINE}), 0)
      WHEN ${IS_AUTO_CONF} THEN least(setting::bigint, (SELECT megabytes ${FROM_CONFIGURED_WAL_KEEP_LINE}))
      ELSE setting::bigint END * 2 ^ 20)::float8 AS "ownBytes",
    CASE WHEN ${IS_WAL_KEEP_RAISED} THEN (setting::bigint * 2 ^ 20)::float8 END AS "raisedBytes",
    CASE WHEN ${IS_WAL_KEEP_RAISED} THEN true WHEN ${IS_AUTO_CONF} THEN EXISTS (SELECT FROM pg_file_settings WHERE ${IS_WAL_KEEP_RAISING_LINE})
      ELSE false END AS "isRaisedInFiles",
    pg_size_bytes(current_setting('max_wal_size'))::float8 AS "maxWalBytes",
    (SELECT pg_wal_lsn_diff(min(restart_lsn), '0/0') FROM pg_replication_slots WHERE wal_status <> 'lost')::float8 AS "slotsFromLsn"
  FROM pg_settings WHERE name = 'wal_keep_size'`;
