/**
 * The SQL with which a member probes and maintains its local PostgreSQL (`probe.ts`), and the types of the
 * resulting rows.
 */

import { REPLICATION_ROLE } from "../cluster/hba/hba-own.ts";
import { POOLER_ROLE } from "../cluster/pooler/pooler-access.ts";
import { DELAY_MS_MAX } from "../cluster/replication/delays.ts";
import { APPLIED_PAUSE_ORIGIN_PREFIX } from "../cluster/replication/paused-subscriptions.ts";
import { BREAK_GLASS_PREFIX } from "../cluster/roles/break-glass.ts";
import { GUACAMOLE_APPLICATION_NAME } from "./local-session.ts";
import { REPLAY_STOP_SETTING } from "./replication/stop-setting.ts";

/**
 * The most roles and databases that are reported for lowering `synchronous_commit`. One is enough to make an
 * operator investigate.
 */
const LOWERED_SYNC_COMMIT_LISTED_MAX = 10;

/**
 * A condition on a row of `pg_stat_activity`: the process is the startup process, and its WAL replay is
 * waiting for a session to end. The wait event `BufferCleanup` exists since PostgreSQL 19.
 */
const IS_REPLAY_BLOCKED = `backend_type = 'startup'
      AND (wait_event_type IN ('Lock', 'BufferPin') OR wait_event = 'BufferCleanup' OR wait_event LIKE 'RecoveryConflict%')`;

/**
 * A condition on a row of `pg_stat_activity`: the session may be unable to obey a signal. While its client reads
 * nothing, it obeys only a termination. In code that checks for no interrupts, it obeys none.
 */
const MAY_IGNORE_SIGNALS = `wait_event = 'ClientWrite'
        OR (wait_event IS NULL AND state = 'active' AND query_start < statement_timestamp() - interval '5 s')`;

/**
 * An expression: WAL replay has signalled a session, and waits for it to obey. No setting limits that wait.
 *
 * Replay reports such a wait if all processes must close their files, or one must release a logical slot. It reports
 * none after it has cancelled a query for a conflict, or ended the sessions of a dropped database. So a replay without a
 * wait event is watched for a moment, to tell it from one that works.
 */
const WAITS_FOR_STUCK_READER = `CASE
      WHEN NOT EXISTS (SELECT FROM pg_stat_activity WHERE ${MAY_IGNORE_SIGNALS}) THEN false
      WHEN EXISTS (
        SELECT FROM pg_stat_activity WHERE backend_type = 'startup' AND wait_event IN ('ProcSignalBarrier', 'ReplicationSlotDrop')
      ) THEN true
      WHEN NOT EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup' AND wait_event IS NULL) THEN false
      WHEN pg_last_wal_replay_lsn() <> (SELECT pg_last_wal_replay_lsn() FROM pg_sleep(0.05)) THEN false
      ELSE EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup' AND wait_event IS NULL)
    END`;

/**
 * A condition on a row of `pg_stat_activity`: the session is running `DROP DATABASE`. It saves the member
 * from reading all locks while nobody drops a database.
 */
export const IS_DROPPING_DATABASE = "state = 'active' AND query ~* '^[[:space:]]*drop[[:space:]]+database'";

/**
 * Terminates the member's other idle sessions in the current database. They are recognized by their wait
 * event, because they turn `track_activities` off, and so do not report whether they are idle in `state`.
 */
export const LEAVE_DATABASE_QUERY = `
  SELECT pg_terminate_backend(pid) FROM pg_stat_activity
  WHERE datname = current_database() AND usename = current_user AND application_name = '${GUACAMOLE_APPLICATION_NAME}' AND wait_event = 'ClientRead'`;

/**
 * Builds the probe query, which reads a server's whole status in one statement and one round trip. Functions
 * that fail on a primary or on a standby are guarded by a CASE on `pg_is_in_recovery()`.
 *
 * A standby's timeline is that of its WAL receiver while it receives WAL. Otherwise it is the newest of
 * three: the two timelines in the control file, and the newest timeline in the names of the WAL files. The
 * file names are needed because the control file lags behind until the next restartpoint or flush.
 *
 * A WAL receiver has no row in `pg_stat_wal_receiver` until it is connected, but it may be about to
 * acknowledge WAL. So its existence is read from `pg_stat_activity`.
 *
 * A standby accepts connections as soon as its data files are consistent, which may be long before it has
 * replayed its local WAL. Until then no function shows where that WAL ends. The standby has replayed all of
 * it once it has asked for more: then it has a receive LSN from an upstream, or it is waiting to ask again.
 * This is checked before the LSNs are read, so that they are at least as recent as the result of the check.
 *
 * @param walNames an SQL table expression that lists the files of `pg_wal` in the column `name`.
 * @param hasStuckReader an SQL expression for the column `has_stuck_reader` of a standby.
 */
const probeQuery = (walNames: string, hasStuckReader: string): string => `
  WITH receiver AS MATERIALIZED (
    -- A receiver calls itself streaming, and names a timeline, as soon as it has asked. One that has asked for the rest of a record may be
    -- left waiting for ever.
    SELECT CASE WHEN status = 'streaming' AND flushed_lsn = receive_start_lsn AND pg_last_wal_replay_lsn() < flushed_lsn
        THEN 'starting' ELSE status END AS status,
      sender_host, sender_port, received_tli, flushed_lsn > receive_start_lsn AS has_received,
      extract(epoch FROM clock_timestamp() - last_msg_receipt_time)::float8 * 1000 AS quiet_ms
    FROM pg_stat_wal_receiver
  ), control AS MATERIALIZED (
    SELECT timeline_id FROM pg_control_checkpoint()
  ), recovery AS MATERIALIZED (
    SELECT pg_is_in_recovery() AS is_standby,
      pg_is_in_recovery() AND pg_last_wal_receive_lsn() IS NULL AND NOT EXISTS (
        SELECT FROM pg_stat_activity
        WHERE backend_type = 'startup' AND wait_event IN ('RecoveryRetrieveRetryInterval', 'RecoveryWalStream')
      ) AS is_replaying_own_wal
  )
  SELECT
    -- Whoever does not is shown empty rows, and no error.
    pg_has_role('pg_read_all_stats', 'usage') AS sees_all,
    is_standby,
    is_replaying_own_wal,
    (SELECT system_identifier::text FROM pg_control_system()) AS system_identifier,
    (SELECT timeline_id FROM control) AS checkpoint_timeline,
    CASE
      WHEN NOT is_standby THEN
        ('x' || substr(pg_walfile_name(pg_current_wal_insert_lsn()), 1, 8))::bit(32)::int
      WHEN (SELECT has_received FROM receiver) THEN (SELECT received_tli FROM receiver)
      ELSE greatest(
        (SELECT timeline_id FROM control),
        (SELECT min_recovery_end_timeline FROM pg_control_recovery()),
        (SELECT max(('x' || substr(name, 1, 8))::bit(32)::int) FROM ${walNames}
          WHERE name COLLATE "C" > (SELECT upper(lpad(to_hex(timeline_id + 1), 8, '0')) FROM control) AND name ~ '^[0-9A-F]{24}$')
      )
    END AS timeline,
    CASE WHEN is_standby THEN greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())::text END AS received_lsn,
    CASE WHEN is_standby THEN pg_last_wal_replay_lsn()::text END AS replayed_lsn,
    extract(epoch FROM pg_last_xact_replay_timestamp())::float8 AS replayed_at,
    CASE WHEN NOT is_standby THEN pg_current_wal_flush_lsn()::text END AS written_lsn,
    (SELECT status FROM receiver) AS receiver_status,
    (SELECT quiet_ms FROM receiver) AS receiver_quiet_ms,
    is_standby AND EXISTS (
      SELECT FROM pg_stat_activity WHERE backend_type = 'startup' AND wait_event = 'RecoveryWalStream'
    ) AS is_replay_waiting,
    (SELECT CASE WHEN sender_host LIKE '%:%' THEN '[' || sender_host || ']' ELSE sender_host END || ':' || sender_port
      FROM receiver) AS receiver_upstream,
    is_standby AND EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'walreceiver') AS has_receiver,
    CASE WHEN is_standby THEN EXISTS (SELECT FROM pg_stat_activity WHERE ${IS_REPLAY_BLOCKED}) ELSE false END AS is_held_up,
    CASE WHEN is_standby THEN ${hasStuckReader} ELSE false END AS has_stuck_reader,
    CASE WHEN is_standby THEN pg_is_wal_replay_paused() ELSE false END AS is_paused,
    CASE WHEN is_standby THEN (
      SELECT bool_or(coalesce(to_jsonb(slot)->>'synced' = 'true', false))
      FROM pg_replication_slots slot WHERE slot_type = 'logical' AND NOT temporary
    ) END AS has_slot_copy,
    CASE WHEN is_standby
        AND (current_setting('recovery_min_apply_delay') <> '0'
          OR current_setting('recovery_target_time') <> '' OR current_setting('recovery_target_lsn') <> '')
      THEN json_build_object(
        'until', current_setting('recovery_target_time'),
        'stop', CASE WHEN current_setting('recovery_target_lsn') <> '' THEN current_setting('${REPLAY_STOP_SETTING}', true) END,
        'replayed', extract(epoch FROM pg_last_xact_replay_timestamp()),
        'waiting', EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup' AND wait_event = 'RecoveryApplyDelay'),
        'halted', current_setting('recovery_min_apply_delay') = '${DELAY_MS_MAX}ms',
        'locks', pg_is_wal_replay_paused() AND EXISTS (
          SELECT FROM pg_locks WHERE locktype = 'relation' AND mode = 'AccessExclusiveLock'
        ),
        'timeline', (
          SELECT coalesce(max(('x' || substr(name, 1, 8))::bit(32)::int), 1)
          FROM ${walNames} WHERE name ~ '^[0-9A-F]{8}[.]history$'
        ),
        'up', extract(epoch FROM clock_timestamp() - pg_postmaster_start_time())
      )
    END AS late,
    (SELECT max(roname) FROM pg_replication_origin WHERE starts_with(roname, '${APPLIED_PAUSE_ORIGIN_PREFIX}')) AS pause_done,
    extract(epoch FROM pg_postmaster_start_time())::float8 AS started_at,
    split_part(current_setting('server_version'), ' ', 1) AS version,
    current_setting('data_checksums') = 'off' AS lacks_checksums,
    CASE WHEN EXISTS (SELECT FROM pg_stat_activity WHERE ${IS_DROPPING_DATABASE}) THEN EXISTS (
      SELECT FROM pg_locks JOIN pg_database ON classid = pg_database.tableoid AND objid = pg_database.oid
      WHERE datname = current_database() AND mode = 'AccessExclusiveLock'
    ) END AS blocks_drop,
    current_setting('synchronous_standby_names') AS synchronous_standby_names,
    CASE WHEN NOT is_standby THEN (
      SELECT json_agg(json_build_object(
        'name', application_name, 'state', state, 'flushed', flush_lsn::text, 'replayed', replay_lsn::text,
        'sync', sync_state, 'pid', pid, 'role', usename, 'client', client_addr::text,
        'replied', reply_time::text,
        'slotted', EXISTS (SELECT FROM pg_replication_slots WHERE active_pid = pid AND slot_type = 'physical'))
        ORDER BY application_name, pid)
      FROM pg_stat_replication WHERE application_name <> '${GUACAMOLE_APPLICATION_NAME}'
    ) END AS standbys,
    CASE WHEN NOT is_standby THEN (
      -- With track_activities = off nothing is known of the query; whoever commits has a transaction, or prepared one before.
      SELECT json_agg(concat_ws('.', pid, backend_xid, extract(epoch FROM query_start)))
      FROM pg_stat_activity WHERE wait_event_type = 'IPC' AND wait_event = 'SyncRep'
    ) END AS waiting_commits,
    CASE WHEN NOT is_standby THEN (
      SELECT json_agg(whose) FROM (
        SELECT concat_ws(' in ', 'role ' || quote_ident(rolname), 'database ' || quote_ident(datname)) AS whose
        FROM pg_db_role_setting AS setting
          CROSS JOIN unnest(setconfig) AS line
          LEFT JOIN pg_roles ON pg_roles.oid = setrole
          LEFT JOIN pg_database ON pg_database.oid = setdatabase
        WHERE line ~* '^synchronous_commit=' AND line !~* '=(on|true|yes|1|remote_apply)$'
        ORDER BY whose
        LIMIT ${LOWERED_SYNC_COMMIT_LISTED_MAX}
      ) AS unguarded
    ) END AS unguarded,
    (SELECT concat(count(*), ' ', sum(xmin::text::bigint)) FROM pg_db_role_setting) AS role_settings,
    CASE WHEN is_standby OR NOT EXISTS (
      SELECT FROM pg_roles WHERE rolname = '${REPLICATION_ROLE}' AND rolreplication AND rolcanlogin
    ) THEN false ELSE
      has_database_privilege('${REPLICATION_ROLE}', current_database(), 'connect')
      AND pg_has_role('${REPLICATION_ROLE}', 'pg_monitor', 'usage')
      AND pg_has_role('${REPLICATION_ROLE}', 'pg_checkpoint', 'usage')
      -- The role for reserved connections exists since PostgreSQL 16.
      AND coalesce(pg_has_role('${REPLICATION_ROLE}', to_regrole('pg_use_reserved_connections'), 'usage'), true)
      AND has_function_privilege('${REPLICATION_ROLE}', 'pg_ls_dir(text,boolean,boolean)', 'execute')
      AND has_function_privilege('${REPLICATION_ROLE}', 'pg_stat_file(text,boolean)', 'execute')
      AND has_function_privilege('${REPLICATION_ROLE}', 'pg_read_binary_file(text)', 'execute')
      AND has_function_privilege('${REPLICATION_ROLE}', 'pg_read_binary_file(text,bigint,bigint,boolean)', 'execute')
    END AS is_provisioned
  FROM recovery`;

/**
 * The probe query for the superuser. It lists the WAL files with `pg_ls_dir`, because `pg_ls_waldir()` calls
 * `stat` for each file, and there may be tens of thousands.
 */
export const PROBE_QUERY = probeQuery("pg_ls_dir('pg_wal') AS name", WAITS_FOR_STUCK_READER);

/**
 * The probe query for the replication role. It relies on `pg_monitor`, which applies in every database, but
 * does not allow `pg_ls_dir`. It looks for no stuck reader, because an operator may have revoked `pg_sleep`.
 */
export const MONITOR_PROBE_QUERY = probeQuery("pg_ls_waldir()", "false");

const RECOVERY_TARGETS = ["", "_lsn", "_name", "_time", "_xid"].map((suffix) => `recovery_target${suffix}`);

/**
 * Removes whatever blocks a standby's WAL replay. It returns a row for each terminated session, and a null if
 * it has resumed a paused replay.
 *
 * If replay waits for a lock, the lock's holders are terminated. Otherwise replay waits for snapshots that
 * are older than the change that it applies, so the sessions with the oldest snapshot are among the blockers.
 * For a tablespace, replay also waits for transactions without a snapshot. Lowering
 * `max_standby_streaming_delay` would not help, because a replay that is already waiting does not re-read it.
 *
 * If replay waits for a session that ignores its signal, only one whose client reads nothing is terminated. That is
 * the holder of the lock or else of the oldest snapshot, which PostgreSQL has tried to cancel.
 *
 * A delayed standby stays paused. So does a server with a recovery target, because PostgreSQL would take the
 * end of that pause as the order to promote.
 */
export const UNBLOCK_REPLAY_QUERY = `
  WITH locks AS MATERIALIZED (
    SELECT pid, granted, locktype,
      (locktype, database, relation, page, tuple, virtualxid, transactionid, classid, objid, objsubid)::text AS place
    FROM pg_locks
  ), startup AS MATERIALIZED (
    SELECT pid, coalesce(${IS_REPLAY_BLOCKED}, false) AS is_blocked,
      coalesce(wait_event_type = 'Lock', false) OR pid IN (SELECT pid FROM locks WHERE NOT granted) AS is_locked
    FROM pg_stat_activity WHERE backend_type = 'startup'
  ), replay AS MATERIALIZED (
    SELECT * FROM startup WHERE is_blocked OR ${WAITS_FOR_STUCK_READER}
  ), sessions AS MATERIALIZED (
    SELECT pid, coalesce(age(backend_xmin), -1) AS age FROM pg_stat_activity
    WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()
      AND (backend_xmin IS NOT NULL OR pid IN (SELECT pid FROM locks WHERE locktype = 'virtualxid'))
  ), holding AS MATERIALIZED (
    SELECT pid, format('process %s of role %s in database %s', pid, usename, datname) AS session
    FROM pg_stat_activity WHERE pid IN (
      SELECT theirs.pid FROM replay
        JOIN locks AS wanted ON wanted.pid = replay.pid AND NOT wanted.granted
        JOIN locks AS theirs ON theirs.place = wanted.place AND theirs.granted AND theirs.pid <> wanted.pid
      UNION
      SELECT sessions.pid FROM replay, sessions
      WHERE is_blocked AND NOT is_locked AND age = (SELECT max(age) FROM sessions)
      UNION (
        SELECT stuck.pid FROM replay, pg_stat_activity AS stuck
        WHERE NOT is_blocked AND NOT is_locked AND wait_event = 'ClientWrite'
        ORDER BY age(backend_xmin) DESC NULLS LAST, query_start LIMIT 1
      )
    )
  ), resumed AS MATERIALIZED (
    SELECT pg_wal_replay_resume()
    WHERE CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() ELSE false END
      AND current_setting('recovery_min_apply_delay') = '0'
      AND concat(${RECOVERY_TARGETS.map((name) => `current_setting('${name}')`).join(", ")}) = ''
  )
  SELECT session FROM holding WHERE pg_terminate_backend(pid)
  UNION ALL SELECT NULL FROM resumed`;

/**
 * A condition on a row of `pg_stat_activity`: the session may reach its commit before a signal reaches it, or has
 * done so. Its termination would then make that commit visible. A lock can come free at any moment.
 */
const MAY_COMMIT =
  "coalesce(backend_xid IS NOT NULL OR wait_event = 'SyncRep' OR wait_event_type = 'Lock', false)";

/**
 * Lists the sessions of clients that must find another primary, after the last reload has made this primary
 * read-only, in one row of the type `LeavingClients`. These are all sessions that started before the reload, because
 * even an idle one would answer its next statement with old rows.
 *
 * A Service or a DNS name may lead those clients straight back, until it has followed the failover. So a session
 * that starts within 30 s of the reload lasts only 3 s, unless it is a pooler's, which sends its own clients away.
 * A later session is taken to want this server, and must leave only if it writes.
 *
 * The server counts as crowded once three quarters of a connection limit stay in use, because libpq tries no other
 * host after "too many connections".
 *
 * The sessions that administer this host stay: the superuser and the replication role on the Unix socket, and
 * break-glass access. So do standbys, which are not a `client backend`.
 */
export const LEAVING_CLIENTS_QUERY = `
  WITH clients AS MATERIALIZED (
    SELECT pid, ${MAY_COMMIT} AS may_commit, backend_start < pg_conf_load_time() AS is_earlier,
      backend_start < least(pg_conf_load_time() + interval '30 s', now() - interval '3 s')
        AND NOT starts_with(coalesce(client_dn, ''), '/CN=${POOLER_ROLE}/') AS may_be_misrouted,
      0.75 <= greatest(
        count(*) OVER () / current_setting('max_connections')::float8,
        count(*) OVER (PARTITION BY usesysid) / nullif(rolconnlimit, 0)::float8,
        count(*) OVER (PARTITION BY datid) / nullif(datconnlimit, 0)::float8) AS is_crowded
    FROM pg_stat_activity LEFT JOIN pg_stat_ssl USING (pid)
      LEFT JOIN pg_roles ON pg_roles.oid = usesysid LEFT JOIN pg_database ON pg_database.oid = datid
    WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()
      AND NOT (client_addr IS NULL AND (rolsuper OR rolname = '${REPLICATION_ROLE}'))
      AND NOT starts_with(coalesce(rolname, ''), '${BREAK_GLASS_PREFIX}')
  )
  SELECT coalesce(json_agg(pid) FILTER (WHERE may_commit OR is_earlier OR may_be_misrouted), '[]') AS pids,
    coalesce(json_agg(pid) FILTER (WHERE may_commit), '[]') AS "committingPids",
    coalesce(bool_or(may_commit AND is_crowded) AND NOT bool_or(is_earlier AND NOT may_commit), false) AS "isCrowded"
  FROM clients`;

/** Terminates those of the sessions in the JSON list `$1` that have nothing to commit. */
export const TERMINATE_READERS_QUERY = `
  SELECT pg_terminate_backend(pid) FROM pg_stat_activity
  WHERE pid IN (SELECT json_array_elements_text($1::text::json)::int) AND NOT ${MAY_COMMIT}`;

/**
 * Selects sessions: either by the common names of the members' certificates with which they logged in, or by
 * the process ids of WAL senders.
 */
export type SessionSelector = readonly string[] | { readonly senderPids: readonly number[] };

/**
 * Returns the query that terminates the selected sessions. The common name comes first in `client_dn`, and is
 * shorter than the 63 characters that PostgreSQL keeps of that column. The query has no parameters, so that a
 * replication connection accepts it too.
 */
export function terminateSessionsQuery(selector: SessionSelector): string {
  if ("senderPids" in selector)
    return `SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE pid IN (${selector.senderPids.join(", ")})`;
  const names = selector.map((name) => `'/CN=${name.replaceAll("'", "''")}'`).join(", ");
  return `SELECT pg_terminate_backend(pid) FROM pg_stat_ssl WHERE '/' || split_part(client_dn, '/', 2) IN (${names})`;
}

/**
 * The statements that create the replication role and grant its privileges. On other members' servers the
 * role must replicate, and read files as `pg_rewind` does, also while the server is full. On the member's own server it must see everything
 * that the probe query reads, in case the superuser cannot log in. The commit is local: it must not wait for
 * standbys, which cannot log in until it is done.
 */
export const REPLICATION_ROLE_STATEMENTS: readonly string[] = [
  "SET LOCAL synchronous_commit = local",
  `DO $$ BEGIN
    IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname = '${REPLICATION_ROLE}') THEN
      CREATE ROLE ${REPLICATION_ROLE};
    END IF;
  END $$`,
  `ALTER ROLE ${REPLICATION_ROLE} LOGIN REPLICATION NOSUPERUSER PASSWORD NULL`,
  `GRANT EXECUTE ON FUNCTION pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean), pg_read_binary_file(text),
    pg_read_binary_file(text, bigint, bigint, boolean) TO ${REPLICATION_ROLE}`,
  `GRANT pg_monitor, pg_checkpoint TO ${REPLICATION_ROLE}`,
  `DO $$ BEGIN
    IF to_regrole('pg_use_reserved_connections') IS NOT NULL THEN
      GRANT pg_use_reserved_connections TO ${REPLICATION_ROLE};
    END IF;
    EXECUTE format('GRANT CONNECT ON DATABASE %I TO ${REPLICATION_ROLE}', current_database());
    IF EXISTS (SELECT FROM pg_database
      WHERE datname = 'template1' AND NOT has_database_privilege('${REPLICATION_ROLE}', oid, 'CONNECT')) THEN
      GRANT CONNECT ON DATABASE template1 TO ${REPLICATION_ROLE};
    END IF;
  END $$`,
];

/**
 * The statements of the test write. They emit an empty logical message, whose WAL is flushed to this server's
 * disk before the answer. The commit waits for no standby, because commits that wait for standbys are
 * detected separately.
 *
 * @see https://www.postgresql.org/docs/current/functions-admin.html (`pg_logical_emit_message`)
 */
export const TEST_WRITE_STATEMENTS = {
  local: "SET LOCAL synchronous_commit = local",
  write: "SELECT pg_logical_emit_message(true, 'guacamole', '')",
} as const;

/**
 * The first query of a connection check's session. Since PostgreSQL 18, `log_connections` is a list of the
 * connection steps to log, which is empty if none is logged.
 */
export const CONNECTION_CHECK_QUERY = `
  SELECT
    pg_has_role('pg_read_all_stats', 'usage') AS sees_all,
    CASE WHEN pg_is_in_recovery() THEN '' ELSE pg_current_wal_flush_lsn()::text END AS lsn,
    current_setting('log_connections') NOT IN ('', 'off') OR current_setting('log_disconnections')::boolean AS is_logged`;

/** One row of `CONNECTION_CHECK_QUERY`. */
export interface ConnectionCheckRow {
  /** Whether the role has the privileges of `pg_read_all_stats`. */
  readonly sees_all: boolean;
  /** The primary's WAL flush LSN. Empty on a standby. */
  readonly lsn: string;
  /** Whether the server logs connections or disconnections. */
  readonly is_logged: boolean;
}

/** One row of `PROBE_QUERY`. */
export interface ProbeRow {
  /**
   * Whether the role has the privileges of `pg_read_all_stats`. Without them, PostgreSQL shows empty rows and
   * no error.
   */
  readonly sees_all: boolean;
  readonly is_standby: boolean;
  readonly is_replaying_own_wal: boolean;
  readonly system_identifier: string;
  readonly checkpoint_timeline: number;
  readonly timeline: number;
  readonly received_lsn: string | null;
  readonly replayed_lsn: string | null;
  /** When the last replayed transaction ended, in seconds since 1970. Null if none was replayed yet. */
  readonly replayed_at: number | null;
  readonly written_lsn: string | null;
  readonly receiver_status: string | null;
  readonly receiver_upstream: string | null;
  /** The time since the WAL receiver last received a message. */
  readonly receiver_quiet_ms: number | null;
  /** Whether the startup process is waiting for more WAL from the stream. */
  readonly is_replay_waiting: boolean;
  readonly has_receiver: boolean;
  /** Whether WAL replay is blocked by a session. */
  readonly is_held_up: boolean;
  /** Whether WAL replay waits for a session that does not obey its signal. */
  readonly has_stuck_reader?: boolean;
  readonly is_paused: boolean;
  /**
   * Whether any of the standby's logical slots is synchronized from the primary. Null on a primary, and on a
   * standby without persistent logical slots.
   */
  readonly has_slot_copy?: boolean | null;
  /** The replay state of a standby that has an apply delay or a recovery target. Null on any other server. */
  readonly late: DelayedReplayRow | null;
  /**
   * The name of the replication origin which records that subscriptions were paused after a restore. Null if
   * there is no such origin.
   */
  readonly pause_done?: string | null;
  /** The postmaster's start time, in seconds since 1970. */
  readonly started_at: number;
  readonly version: string;
  readonly lacks_checksums: boolean;
  /** True if a `DROP DATABASE` is waiting for this session to leave its database. */
  readonly blocks_drop?: boolean | null;
  readonly synchronous_standby_names: string;
  readonly standbys: readonly StandbyRow[] | null;
  /** One identifier for each commit that is waiting for a synchronous standby. */
  readonly waiting_commits: readonly string[] | null;
  /**
   * The first roles and databases whose settings lower `synchronous_commit`, so that a failover may lose
   * their commits.
   */
  readonly unguarded: readonly string[] | null;
  /** A fingerprint of `pg_db_role_setting`, which changes with the settings of any role or database. */
  readonly role_settings?: string;
  /** Whether the replication role exists with all its privileges. Always false on a standby. */
  readonly is_provisioned: boolean;
}

/**
 * The replay state of a standby that has an apply delay or a recovery target. It is converted to a
 * `DelayedStatus`.
 */
export interface DelayedReplayRow {
  /** The value of `recovery_target_time`, which is empty if there is none. */
  readonly until: string;
  /**
   * The value of the setting `REPLAY_STOP_SETTING`, which describes where replay stops. Null without a
   * `recovery_target_lsn`.
   */
  readonly stop: string | null;
  /** The commit time of the last replayed transaction, in seconds since 1970. */
  readonly replayed: number | null;
  /** Whether replay is waiting for `recovery_min_apply_delay` to pass. */
  readonly waiting: boolean;
  /** Whether replay is halted by the longest possible apply delay. */
  readonly halted: boolean;
  /** Whether replay is paused while a relation is locked against readers. */
  readonly locks: boolean;
  /** The newest timeline that has a history file in `pg_wal`. */
  readonly timeline: number;
  /** How long the server has been running, in seconds. */
  readonly up: number;
}

/** One WAL sender of a primary, from `pg_stat_replication`. */
export interface StandbyRow {
  readonly name: string;
  readonly state: string | null;
  readonly flushed: string | null;
  readonly replayed: string | null;
  readonly sync: string | null;
  readonly pid: number;
  readonly role: string | null;
  /** The standby's IP address. Null if it has connected through the Unix socket. */
  readonly client: string | null;
  /**
   * The time of the standby's last reply, by the standby's clock. It is good only for detecting that a new
   * reply has arrived.
   */
  readonly replied: string | null;
  /** Whether the standby streams through a physical replication slot. */
  readonly slotted: boolean;
}
