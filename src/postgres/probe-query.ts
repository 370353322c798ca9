import { REPLICATION_ROLE } from "../cluster/hba/hba-own.ts";
import { DELAY_MS_MAX } from "../cluster/replication/delays.ts";
import { DONE_PREFIX } from "../cluster/replication/paused-subscriptions.ts";
import { BREAK_GLASS_PREFIX } from "../cluster/roles/break-glass.ts";
import { OWN_NAME } from "./own-session.ts";
import { STOP_SETTING } from "./replication/stop-setting.ts";

/** More are not told: one is enough to look. */
const UNGUARDED_MAX = 10;

/** Of a row of `pg_stat_activity`: it is the process that replays WAL, and it waits for a session to end. `BufferCleanup`: since 19. */
const IS_HELD_UP = `backend_type = 'startup'
      AND (wait_event_type IN ('Lock', 'BufferPin') OR wait_event = 'BufferCleanup' OR wait_event LIKE 'RecoveryConflict%')`;

/** A condition on a row of `pg_stat_activity`. It spares the member a reading of all locks while nobody drops a database. */
export const IS_DROPPING_DATABASE = "state = 'active' AND query ~* '^[[:space:]]*drop[[:space:]]+database'";

/** Ends the member's other idle sessions in this session's database. They have no `state`, since they switch `track_activities` off. */
export const LEAVE_DATABASE_QUERY = `
  SELECT pg_terminate_backend(pid) FROM pg_stat_activity
  WHERE datname = current_database() AND usename = current_user AND application_name = '${OWN_NAME}' AND wait_event = 'ClientRead'`;

/**
 * All that is asked of a server, in one statement and one round trip. Functions that fail in the other role stand behind
 * a CASE on `pg_is_in_recovery()`.
 *
 * The timeline of a standby: while it receives, that of its walreceiver. Otherwise the newest of three witnesses: the
 * control file's two lag behind until the next restart point or flush, so the names of the WAL files on disk, which
 * were received on that timeline, are asked as well.
 *
 * A walreceiver shows no row in `pg_stat_wal_receiver` before it is connected, but it is there, and may be about to
 * acknowledge: `pg_stat_activity` tells.
 *
 * A standby takes connections as soon as its data files are consistent, which may be long before it has replayed the WAL that it has;
 * until then no function tells where that ends. It has once it has asked for more: from an upstream (a received position is there), or in
 * vain (it waits to try again). That is asked before the positions are read, so that they are no older than the answer.
 */
const lookQuery = (walNames: string): string => `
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
    CASE WHEN NOT is_standby THEN pg_current_wal_flush_lsn()::text END AS written_lsn,
    (SELECT status FROM receiver) AS receiver_status,
    (SELECT quiet_ms FROM receiver) AS receiver_quiet_ms,
    is_standby AND EXISTS (
      SELECT FROM pg_stat_activity WHERE backend_type = 'startup' AND wait_event = 'RecoveryWalStream'
    ) AS is_replay_waiting,
    (SELECT CASE WHEN sender_host LIKE '%:%' THEN '[' || sender_host || ']' ELSE sender_host END || ':' || sender_port
      FROM receiver) AS receiver_upstream,
    is_standby AND EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'walreceiver') AS has_receiver,
    CASE WHEN is_standby THEN EXISTS (SELECT FROM pg_stat_activity WHERE ${IS_HELD_UP}) ELSE false END AS is_held_up,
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
        'stop', CASE WHEN current_setting('recovery_target_lsn') <> '' THEN current_setting('${STOP_SETTING}', true) END,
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
    (SELECT max(roname) FROM pg_replication_origin WHERE starts_with(roname, '${DONE_PREFIX}')) AS pause_done,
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
      FROM pg_stat_replication WHERE application_name <> '${OWN_NAME}'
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
        LIMIT ${UNGUARDED_MAX}
      ) AS unguarded
    ) END AS unguarded,
    (SELECT concat(count(*), ' ', sum(xmin::text::bigint)) FROM pg_db_role_setting) AS role_settings,
    CASE WHEN is_standby OR NOT EXISTS (
      SELECT FROM pg_roles WHERE rolname = '${REPLICATION_ROLE}' AND rolreplication AND rolcanlogin
    ) THEN false ELSE
      has_database_privilege('${REPLICATION_ROLE}', current_database(), 'connect')
      AND pg_has_role('${REPLICATION_ROLE}', 'pg_monitor', 'usage')
      AND pg_has_role('${REPLICATION_ROLE}', 'pg_checkpoint', 'usage')
      AND has_function_privilege('${REPLICATION_ROLE}', 'pg_ls_dir(text,boolean,boolean)', 'execute')
      AND has_function_privilege('${REPLICATION_ROLE}', 'pg_stat_file(text,boolean)', 'execute')
      AND has_function_privilege('${REPLICATION_ROLE}', 'pg_read_binary_file(text)', 'execute')
      AND has_function_privilege('${REPLICATION_ROLE}', 'pg_read_binary_file(text,bigint,bigint,boolean)', 'execute')
    END AS is_provisioned
  FROM recovery`;

/** There may be tens of thousands of WAL files, and `pg_ls_waldir()` asks the file system about each. */
export const LOOK_QUERY = lookQuery("pg_ls_dir('pg_wal') AS name");

/** For the members' role: `pg_monitor` holds in every database, and does not include `pg_ls_dir`. */
export const MONITOR_LOOK_QUERY = lookQuery("pg_ls_waldir()");

const RECOVERY_TARGETS = ["", "_lsn", "_name", "_time", "_xid"].map((end) => `recovery_target${end}`);

/**
 * Ends what holds up replay, with a row for each session and a null for a pause. Who holds a lock is known. For anything else replay waits
 * for snapshots that are older than what it applies, so the oldest are among them; for a tablespace it waits for transactions without one,
 * too. A replay that waits already does not read how long it may (`max_standby_streaming_delay`).
 *
 * A delayed standby stays paused. So does a server with a recovery target: there PostgreSQL takes the end of the pause as the order to promote.
 */
export const FREE_REPLAY_QUERY = `
  WITH replay AS MATERIALIZED (
    SELECT pid, wait_event_type = 'Lock' AS is_locked FROM pg_stat_activity WHERE ${IS_HELD_UP}
  ), locks AS MATERIALIZED (
    SELECT pid, granted, locktype,
      (locktype, database, relation, page, tuple, virtualxid, transactionid, classid, objid, objsubid)::text AS place
    FROM pg_locks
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
      WHERE NOT is_locked AND age = (SELECT max(age) FROM sessions)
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
 * Ends the sessions of clients that must find another primary, once the last reload has made this one read-only. Those are the ones that
 * were there before, and have been in use since. A session that listens for notifications or holds an advisory lock is in use without a
 * statement. PostgreSQL does not show who listens, so after a minute the idle ones go, too. A later session knows that it only reads, and is
 * ended only if it commits all the same.
 *
 * Sessions whose commits wait for a standby are returned instead, unless `$1` is true. But none is spared where three quarters of a limit
 * on connections are taken, because libpq tries no other host after "too many connections". The idle ones go first then.
 *
 * Whoever looks after this host stays: the superuser and members on its Unix socket, and break-glass access. So do standbys, which are no
 * `client backend`.
 */
export const END_CLIENTS_QUERY = `
  WITH clients AS MATERIALIZED (
    SELECT pid, wait_event IS NOT DISTINCT FROM 'SyncRep' AS is_waiting, backend_start < pg_conf_load_time() AS is_earlier,
      state IS DISTINCT FROM 'idle' OR state_change > pg_conf_load_time() OR query ~* '^[[:space:]]*listen[[:space:]]'
        OR pid IN (SELECT pid FROM pg_locks WHERE locktype = 'advisory') AS is_in_use,
      0.75 <= greatest(
        count(*) OVER () / current_setting('max_connections')::float8,
        count(*) OVER (PARTITION BY usesysid) / nullif(rolconnlimit, 0)::float8,
        count(*) OVER (PARTITION BY datid) / nullif(datconnlimit, 0)::float8) AS is_crowded
    FROM pg_stat_activity LEFT JOIN pg_roles ON pg_roles.oid = usesysid LEFT JOIN pg_database ON pg_database.oid = datid
    WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()
      AND NOT (client_addr IS NULL AND (rolsuper OR rolname = '${REPLICATION_ROLE}'))
      AND NOT starts_with(coalesce(rolname, ''), '${BREAK_GLASS_PREFIX}')
  )
  SELECT pid FROM clients WHERE CASE
    WHEN is_waiting AND NOT $1::text::boolean
      AND (NOT is_crowded OR EXISTS (SELECT FROM clients WHERE is_earlier AND NOT is_waiting)) THEN true
    WHEN is_waiting OR is_earlier AND (is_in_use OR is_crowded OR pg_conf_load_time() < now() - interval '1 minute')
      THEN pg_terminate_backend(pid) IS NULL
  END`;

/** Those that began with the certificates of members with these common names, or these WAL senders. */
export type Sessions = readonly string[] | { readonly senderPids: readonly number[] };

/**
 * Ends these sessions. A common name is first in `client_dn`, of which PostgreSQL keeps 63
 * characters: more than it has. Without parameters, so that a replication connection takes it, too.
 */
export function endSessionsQuery(whom: Sessions): string {
  if ("senderPids" in whom)
    return `SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE pid IN (${whom.senderPids.join(", ")})`;
  const names = whom.map((name) => `'/CN=${name.replaceAll("'", "''")}'`).join(", ");
  return `SELECT pg_terminate_backend(pid) FROM pg_stat_ssl WHERE '/' || split_part(client_dn, '/', 2) IN (${names})`;
}

/**
 * What members need of each other's servers: a role that may replicate, and may read files as `pg_rewind` does; and of their own, where
 * the superuser is kept out: one that sees what a look asks for. Local commit: this must not wait for standbys that cannot log in
 * before it is done.
 */
export const PROVISION_STATEMENTS: readonly string[] = [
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
    EXECUTE format('GRANT CONNECT ON DATABASE %I TO ${REPLICATION_ROLE}', current_database());
  END $$`,
];

/**
 * A little WAL, flushed to this server's disk before the answer: a message for nobody. It waits for no standby (what waits for
 * those is told apart).
 *
 * @see https://www.postgresql.org/docs/current/functions-admin.html (`pg_logical_emit_message`)
 */
export const WRITE_STATEMENTS = {
  local: "SET LOCAL synchronous_commit = local",
  write: "SELECT pg_logical_emit_message(true, 'guacamole', '')",
} as const;

/** What a new session says first. Since which major the logging of connections is a list of its steps, empty for none: 18. */
export const CHECK_QUERY = `
  SELECT
    pg_has_role('pg_read_all_stats', 'usage') AS sees_all,
    CASE WHEN pg_is_in_recovery() THEN '' ELSE pg_current_wal_flush_lsn()::text END AS lsn,
    current_setting('log_connections') NOT IN ('', 'off') OR current_setting('log_disconnections')::boolean AS is_logged`;

/** One row of `CHECK_QUERY`. */
export interface CheckRow {
  readonly sees_all: boolean;
  /** Empty on a standby. */
  readonly lsn: string;
  readonly is_logged: boolean;
}

/** One row of `LOOK_QUERY`. */
export interface ProbeRow {
  readonly sees_all: boolean;
  readonly is_standby: boolean;
  readonly is_replaying_own_wal: boolean;
  readonly system_identifier: string;
  readonly checkpoint_timeline: number;
  readonly timeline: number;
  readonly received_lsn: string | null;
  readonly replayed_lsn: string | null;
  readonly written_lsn: string | null;
  readonly receiver_status: string | null;
  readonly receiver_upstream: string | null;
  readonly receiver_quiet_ms: number | null;
  readonly is_replay_waiting: boolean;
  readonly has_receiver: boolean;
  readonly is_held_up: boolean;
  readonly is_paused: boolean;
  /** Null: it is no standby with a logical slot. */
  readonly has_slot_copy?: boolean | null;
  readonly late: LateRow | null;
  readonly pause_done?: string | null;
  /** In seconds since 1970. */
  readonly started_at: number;
  readonly version: string;
  readonly lacks_checksums: boolean;
  /** A `DROP DATABASE` waits until this session has left its database. */
  readonly blocks_drop?: boolean | null;
  readonly synchronous_standby_names: string;
  readonly standbys: readonly StandbyRow[] | null;
  readonly waiting_commits: readonly string[] | null;
  readonly unguarded: readonly string[] | null;
  /** Changes with the settings of any role or database. */
  readonly role_settings?: string;
  readonly is_provisioned: boolean;
}

/** As in `LateStatus`. */
export interface LateRow {
  readonly until: string;
  readonly stop: string | null;
  /** In seconds since 1970. */
  readonly replayed: number | null;
  readonly waiting: boolean;
  readonly halted: boolean;
  readonly locks: boolean;
  readonly timeline: number;
  /** In seconds. */
  readonly up: number;
}

export interface StandbyRow {
  readonly name: string;
  readonly state: string | null;
  readonly flushed: string | null;
  readonly replayed: string | null;
  readonly sync: string | null;
  readonly pid: number;
  readonly role: string | null;
  /** Null: it came by the Unix socket. */
  readonly client: string | null;
  /** By the standby's clock: good to see that it says something new, and for nothing else. */
  readonly replied: string | null;
  /** It streams through a replication slot. */
  readonly slotted: boolean;
}
