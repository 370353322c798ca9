/**
 * The SQL queries with which a member reads its server's parameters, pending restarts, unused replication
 * slots and archiver state.
 */
import type { ArchiverReport } from "../../cluster/backup/archive.ts";
import { STANDBY_LIMITS, WAL_SENDERS_MIN } from "../../cluster/parameters/parameter-rules.ts";
import { PREPARED_LIMIT_PARAMETER } from "../../cluster/parameters/prepared-limit.ts";
import type { ServerSettings } from "../../cluster/parameters/server-settings.ts";
import { POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import type { CheckResult } from "../../cluster/probed-server.ts";
import { MEMBER_SLOT_PREFIX } from "../../cluster/replication/logical-slots.ts";
import { READ_ONLY_DEFAULTS } from "../status/read-only-query.ts";
import {
  FROM_CONFIGURED_WAL_KEEP_LINE,
  IS_WAL_KEEP_RAISED,
  IS_WAL_KEEP_RAISING_LINE,
} from "./wal-keep-size-query.ts";

/** The maximum number of ALTER ROLE and ALTER DATABASE overrides that are listed for one parameter. */
const OVERRIDES_LISTED_MAX = 20;

/**
 * The parameters that the supervisor raises on the command line if the data needs more than the configuration
 * files set (`standby-limits.ts`, `required-capacity.ts`).
 */
const RAISABLE_PARAMETERS = [
  ...STANDBY_LIMITS,
  "wal_level",
  "max_replication_slots",
  "max_active_replication_origins",
];

/**
 * An SQL expression for a `pg_settings` row of one of the `RAISABLE_PARAMETERS` parameters: the value that
 * the configuration files set. A `max_wal_senders` below `WAL_SENDERS_MIN` counts as that minimum, because no
 * server is started with less.
 */
const VALUE_IN_CONFIG_FILES_SQL = `(
  SELECT CASE
    WHEN pg_settings.vartype <> 'integer' THEN lower(value)
    WHEN value !~ '^[0-9]{1,9}$' THEN pg_settings.boot_val
    WHEN pg_settings.name = 'max_wal_senders' THEN greatest(value::int, ${WAL_SENDERS_MIN})::text
    ELSE value::int::text
  END FROM coalesce((
    SELECT file.setting FROM pg_file_settings AS file WHERE lower(file.name) = pg_settings.name ORDER BY seqno DESC LIMIT 1
  ), pg_settings.boot_val) AS value)`;

/** An SQL expression for the `pg_settings` row of a standby limit: the value that a restart would give it. */
const WANTED_LIMIT = `(CASE WHEN pending_restart OR source = 'command line' THEN ${VALUE_IN_CONFIG_FILES_SQL} ELSE setting END)::bigint`;

/**
 * An SQL condition on a row of `pg_settings`: it is `shared_preload_libraries`, and the supervisor has passed the
 * value of the files on the command line, together with its own module.
 */
const IS_PRELOAD_PASSED_ON = "(name = 'shared_preload_libraries' AND source = 'command line')";
/** The rest of a query for the line that sets `shared_preload_libraries`, if there is one. */
const FROM_PRELOAD_LINE =
  "FROM pg_file_settings AS file WHERE lower(file.name) = 'shared_preload_libraries' ORDER BY seqno DESC LIMIT 1";

/**
 * An SQL condition on a row of `pg_settings`: the parameter waits for a restart. PostgreSQL's
 * `pending_restart` is not enough:
 * - It stays set if a value is removed from the files again before it ever took effect.
 * - It is meaningless for values from the command line, most of which guacamole manages. A value that was
 *   raised there is pending while the files differ from it. A listen address, port or socket directory is
 *   pending if guacamole's own file has another value.
 */
const IS_PENDING_RESTART = `(CASE
  WHEN source <> 'command line' THEN pending_restart AND (source <> 'default' OR EXISTS (
    SELECT FROM pg_file_settings AS file WHERE lower(file.name) = lower(pg_settings.name)))
  WHEN name IN (${RAISABLE_PARAMETERS.map((name) => `'${name}'`).join(", ")}) THEN setting <> ${VALUE_IN_CONFIG_FILES_SQL}
  WHEN ${IS_PRELOAD_PASSED_ON} AND (pending_restart OR setting <> '')
    THEN btrim(setting) <> btrim(coalesce((SELECT file.setting ${FROM_PRELOAD_LINE}), ''))
  WHEN name IN ('listen_addresses', 'port', 'unix_socket_directories') AND pending_restart THEN EXISTS (
    SELECT FROM pg_file_settings AS file
    WHERE file.name = pg_settings.name AND file.sourcefile = current_setting('config_file') AND file.setting <> pg_settings.setting)
  ELSE false END)`;

/**
 * An SQL expression for a row of `pg_settings`: the number of prepared transactions for
 * `max_prepared_transactions`, and null for other parameters.
 */
const PREPARED_COUNT = `CASE name WHEN '${PREPARED_LIMIT_PARAMETER}' THEN (SELECT count(*) FROM pg_prepared_xacts) END`;

/**
 * An SQL expression for the source of a row of `pg_settings`. If this session has set the parameter, its
 * `reset_val` is reported. That value may come from ALTER ROLE or ALTER DATABASE instead of the server's
 * configuration, and then the source is `user`.
 */
const SETTING_SOURCE_SQL = `CASE WHEN source = 'session' AND EXISTS (
  SELECT FROM own WHERE own.name = lower(pg_settings.name)
    AND coalesce(role, session_user) = session_user AND coalesce(database, current_database()) = current_database()
  ) THEN 'user'
  WHEN ${IS_PRELOAD_PASSED_ON} THEN coalesce((SELECT 'configuration file' ${FROM_PRELOAD_LINE}), 'default')
  ELSE source END`;

/**
 * A subquery for the prefixes (the part before the dot) of the parameters that the loaded libraries define.
 */
export const LIBRARY_PREFIXES = `(SELECT coalesce(json_agg(DISTINCT lower(split_part(name, '.', 1))), '[]')
  FROM pg_settings WHERE name LIKE '%.%')`;

/**
 * Reads a server's parameters: the ones named in `$1` (a JSON list of lower-case names, or null for all), and
 * every parameter that does not have PostgreSQL's default.
 *
 * Three kinds of values are corrected. Parameters that this session has set are reported with their
 * `reset_val`. So are the TCP parameters, which read as 0 over a Unix socket. A `wal_keep_size` that is
 * raised for other members is reported with its configured value.
 *
 * Thousands of roles and databases may override a parameter, so only the first few overrides of each
 * parameter are listed.
 *
 * @see https://www.postgresql.org/docs/current/view-pg-settings.html
 */
export const SETTINGS_QUERY = `
  WITH asked AS MATERIALIZED (
    SELECT $1::text IS NULL AS is_all,
      coalesce((SELECT array_agg(name) FROM json_array_elements_text($1::text::json) AS name), '{}') AS names
  ),
  own AS MATERIALIZED (
    SELECT name, rolname AS role, datname AS database, value,
      row_number() OVER (PARTITION BY name ORDER BY rolname, datname) AS place, count(*) OVER (PARTITION BY name) AS count
    FROM pg_db_role_setting
      CROSS JOIN unnest(setconfig) AS line
      CROSS JOIN LATERAL (
        SELECT lower(split_part(line, '=', 1)) AS name, substr(line, strpos(line, '=') + 1) AS value
      ) AS pair
      LEFT JOIN pg_roles ON pg_roles.oid = setrole
      LEFT JOIN pg_database ON pg_database.oid = setdatabase
    WHERE rolname IS DISTINCT FROM '${POOLER_ROLE}'
  )
  SELECT
    (SELECT coalesce(json_agg(json_build_object(
        'name', name, 'setting', coalesce(CASE WHEN source = 'session' OR name LIKE 'tcp\\_%' THEN reset_val
          WHEN ${IS_WAL_KEEP_RAISED} THEN (SELECT megabytes::text ${FROM_CONFIGURED_WAL_KEEP_LINE}) ELSE setting END, ''),
        'unit', unit, 'type', vartype, 'context', context,
        'min', min_val, 'max', max_val, 'choices', enumvals, 'source', ${SETTING_SOURCE_SQL},
        'sourceFile', CASE WHEN ${IS_WAL_KEEP_RAISED} THEN (SELECT sourcefile ${FROM_CONFIGURED_WAL_KEEP_LINE})
          WHEN ${IS_PRELOAD_PASSED_ON} THEN (SELECT file.sourcefile ${FROM_PRELOAD_LINE}) ELSE sourcefile END,
        'wanted', CASE WHEN name IN (${STANDBY_LIMITS.map((name) => `'${name}'`).join(", ")}) THEN ${WANTED_LIMIT} END,
        'pendingRestart', ${IS_PENDING_RESTART}, 'inUse', ${PREPARED_COUNT}, 'description', coalesce(short_desc, '')) ORDER BY lower(name)), '[]')
      FROM pg_settings, asked
      WHERE is_all OR lower(name) = ANY (names) OR pending_restart
        OR (source NOT IN ('default', 'override', 'client', 'session') AND NOT (${IS_PRELOAD_PASSED_ON} AND setting = ''))
        OR lower(name) IN (SELECT own.name FROM own)) AS settings,
    (SELECT coalesce(json_object_agg(name, json_build_object('count', count, 'first', first)), '{}')
      FROM (
        SELECT name, count, json_agg(json_build_object('role', role, 'database', database, 'value', value) ORDER BY place) AS first
        FROM own WHERE place <= ${OVERRIDES_LISTED_MAX} GROUP BY name, count
      ) AS named) AS overrides,
    (SELECT coalesce(json_agg(json_build_object('name', name, 'value', setting) ORDER BY name), '[]') FROM (
      SELECT DISTINCT ON (lower(name)) lower(name) AS name, setting FROM pg_file_settings
      WHERE sourcefile LIKE '%/postgresql.auto.conf' AND name IS NOT NULL AND NOT ${IS_WAL_KEEP_RAISING_LINE}
      ORDER BY lower(name), seqno DESC) AS lines) AS altered,
    ${LIBRARY_PREFIXES} AS prefixes,
    (SELECT coalesce(json_agg(json_build_object(
        'file', coalesce(sourcefile, ''), 'line', coalesce(sourceline, 0), 'name', name, 'error', error) ORDER BY seqno), '[]')
      FROM pg_file_settings
      -- These two only say that a value, or its removal, waits for a restart.
      WHERE error <> 'setting could not be applied' AND error NOT LIKE '% cannot be changed without restarting the server') AS file_errors`;

/** One row of `SETTINGS_QUERY`. */
export interface SettingsRow {
  readonly settings: ServerSettings["settings"];
  readonly overrides: ServerSettings["overrides"];
  readonly altered: ServerSettings["altered"];
  readonly prefixes: readonly string[];
  readonly file_errors: ServerSettings["fileErrors"];
}

/**
 * An SQL expression for a WAL file whose archiving has failed or stalled. The file has a `.ready` status
 * file, and either the last attempt on it failed, or it has waited for two minutes in which no other file was
 * archived.
 *
 * `pg_stat_archiver` alone is not enough. It counts no failure for a command that hangs or is not installed,
 * and it still shows a failure long after archiving was turned off.
 */
export const ARCHIVE_FAILURE = `CASE WHEN current_setting('archive_mode') <> 'off' AND NOT pg_is_in_recovery() THEN (
  SELECT json_build_object('wal', wal, 'lastTakenAt', extract(epoch FROM last_archived_time)::bigint, 'isStalled', NOT is_refused)
  FROM pg_stat_archiver, pg_ls_archive_statusdir(), left(name, -length('.ready')) AS wal,
    coalesce(wal = last_failed_wal AND last_failed_time > coalesce(last_archived_time, '-infinity'), false) AS is_refused
  WHERE name LIKE '%.ready'
    AND (is_refused OR greatest(modification, last_archived_time, pg_postmaster_start_time()) < now() - interval '2 minutes')
  ORDER BY is_refused DESC, wal LIMIT 1) END`;

/** The maximum number of inactive replication slots that are listed. */
const IDLE_SLOTS_LISTED_MAX = 5;

/**
 * Reads the following from a server, in one row:
 * - The parameters that wait for a restart.
 * - The inactive replication slots that retain WAL, and the lost slots.
 * - The settings that make sessions read-only.
 * - A failure of WAL archiving.
 * - The running and the configured value of each limit that a standby shares with its primary. `$1` has their
 *   names as a JSON list. The configuration files are read only for a limit that is pending or set on the
 *   command line.
 */
export const SERVER_CHECK_QUERY = `
  SELECT
    (SELECT coalesce(json_agg(name ORDER BY name), '[]') FROM pg_settings
      WHERE ${IS_PENDING_RESTART}) AS "pendingRestart",
    (SELECT coalesce(json_agg(json_build_object('name', slot_name, 'keptBytes', kept, 'database', database, 'plugin', plugin)), '[]') FROM (
      SELECT slot_name, database, plugin, pg_wal_lsn_diff(
        CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END, restart_lsn)::bigint AS kept
      FROM pg_replication_slots AS slot
      -- A server that synchronizes slots keeps copies that nobody can use.
      WHERE NOT active AND NOT temporary AND restart_lsn IS NOT NULL AND (to_jsonb(slot)->>'synced') IS DISTINCT FROM 'true'
        AND wal_status IS DISTINCT FROM 'lost'
      ORDER BY kept DESC LIMIT ${IDLE_SLOTS_LISTED_MAX}) AS idle) AS "idleSlots",
    (SELECT coalesce(json_agg(json_build_object('name', slot_name, 'database', database) ORDER BY slot_name), '[]')
      FROM pg_replication_slots
      WHERE wal_status = 'lost' AND NOT starts_with(slot_name::text, '${MEMBER_SLOT_PREFIX}')) AS "lostSlots",
    ${READ_ONLY_DEFAULTS} AS "readOnly",
    ${ARCHIVE_FAILURE} AS "archiveFailure",
    (SELECT json_object_agg(name, json_strip_nulls(json_build_object(
        'running', setting::bigint,
        'wanted', ${WANTED_LIMIT},
        'inUse', nullif(${PREPARED_COUNT}, 0))))
      FROM pg_settings WHERE name IN (SELECT json_array_elements_text($1::text::json))) AS limits`;

/** One row of `SERVER_CHECK_QUERY`. */
export type ServerCheckRow = Pick<
  CheckResult,
  "pendingRestart" | "idleSlots" | "lostSlots" | "readOnly" | "archiveFailure" | "limits"
>;

/**
 * Reads the state of the archiver. It returns no row if `archive_mode` is `off`, or `always` (every member
 * archives all WAL that it receives).
 *
 * `last_archived_wal` may be a backup history file or WAL of an earlier timeline, so the newest `.done` file
 * of the primary's own timeline takes precedence.
 */
export const ARCHIVER_QUERY = `
  WITH marks AS (SELECT name COLLATE "C", modification FROM pg_ls_archive_statusdir()), taken AS (
    SELECT coalesce(max(left(name, 24)), (SELECT last_archived_wal FROM pg_stat_archiver)) AS wal FROM marks
    WHERE name ~ '^[0-9A-F]{24}[.]done$'
      AND left(name, 8) = CASE WHEN NOT pg_is_in_recovery() THEN left(pg_walfile_name(pg_current_wal_lsn()), 8) END)
  SELECT wal AS "lastWal",
    extract(epoch FROM (pg_stat_file('pg_wal/' || wal, true)).modification)::float8 AS "lastWrittenAt",
    extract(epoch FROM last_archived_time)::float8 AS "lastTakenAt",
    archived_count::float8 AS "takenCount", failed_count::float8 AS "failedCount",
    CASE WHEN last_failed_time > coalesce(last_archived_time, '-infinity') THEN last_failed_wal END AS "failedWal",
    (SELECT count(*)::float8 FROM marks WHERE name LIKE '%.ready') AS waiting,
    (SELECT coalesce(extract(epoch FROM now() - min(modification)), 0)::float8 FROM marks WHERE name LIKE '%.ready') AS "oldestWaitSeconds",
    pg_size_bytes(current_setting('wal_segment_size'))::float8 AS "segmentBytes",
    (SELECT sum(oid::int8)::text FROM pg_tablespace) AS "tablespaceMark",
    CASE WHEN current_setting('archive_library') = '' THEN current_setting('archive_command') END AS command
  FROM pg_stat_archiver, taken WHERE current_setting('archive_mode') = 'on'`;

/** The row of `ARCHIVER_QUERY`. */
export type ArchiverRow = ArchiverReport;
