/**
 * The queries that the member's long-lived probe session can still run while system catalogs are locked. They
 * show whether the server works although new logins wait.
 *
 * A query locks each view and catalog that it names, at each execution. A prepared query that only calls
 * built-in functions takes no lock, as long as the session's caches have what it needs. So the session runs
 * these queries now and then to fill its caches.
 */

import postgres from "postgres";
import { REPLICATION_ROLE } from "../../cluster/hba/hba-own.ts";
import { MEMBER_NAME_PREFIX } from "../../cluster/identity/common-name.ts";
import { BREAK_GLASS_PREFIX } from "../../cluster/roles/break-glass.ts";
import { LINK_ROLE } from "../../cluster/site/link.ts";
import type { LockWait } from "../../cluster/status/obstacles.ts";
import { GUACAMOLE_APPLICATION_NAME } from "../local-session.ts";
import type { ProbeRow, StandbyRow } from "../probe-query.ts";

/**
 * The settings of the probe session. The session stops waiting for a lock quickly, so that it stays free to
 * report the lock. Its test write waits for no standby.
 */
export const PROBE_SESSION_SETTINGS =
  "SET lock_timeout = '100ms'; SET plan_cache_mode = force_generic_plan; SET synchronous_commit = local";

/**
 * Reads the names, by OID, of the system catalogs and their indexes, and of the members' role. The OIDs of
 * catalogs are fixed for a major version.
 */
export const CATALOG_NAMES_QUERY = `
  SELECT json_object_agg(oid, name) AS names FROM (
    SELECT oid, relname FROM pg_class WHERE relnamespace = 'pg_catalog'::regnamespace
    UNION ALL SELECT oid, rolname FROM pg_roles WHERE rolname = '${REPLICATION_ROLE}'
  ) AS named (oid, name)`;

/** The OID of `pg_database`. A login also locks its database, as an object of this catalog. */
const PG_DATABASE_OID = 1262;

/**
 * Finds a catalog lock that a login or one of guacamole's sessions waits for, and a process that holds it. A
 * process that is still logging in has no database in `pg_stat_get_activity`. A process that only queues for
 * an exclusive lock blocks logins too. The query then names a process that the queued one waits for.
 *
 * If `$1` is true, the query also makes the test write.
 */
export const LOCK_QUERY = `
  WITH locks AS MATERIALIZED (
    SELECT pid, database, coalesce(relation, classid) AS relation, coalesce(objid, 0::oid) AS objid, granted,
      mode = 'AccessExclusiveLock' OR locktype = 'object' AND mode = 'ShareLock' AS is_exclusive
    FROM pg_lock_status()
    WHERE locktype = 'relation' AND relation < 16384::oid OR locktype = 'object' AND classid = ${PG_DATABASE_OID}::oid
  ), awaited AS MATERIALIZED (
    SELECT database, relation, objid FROM locks
    WHERE NOT granted AND NOT EXISTS (
      SELECT FROM pg_stat_get_activity(locks.pid) WHERE datid IS NOT NULL AND application_name <> '${GUACAMOLE_APPLICATION_NAME}'
    )
    LIMIT 1
  ), holder AS MATERIALIZED (
    SELECT pid, database FROM locks JOIN awaited USING (database, relation, objid) WHERE granted ORDER BY is_exclusive DESC LIMIT 1
  )
  SELECT
    (SELECT relation::text FROM awaited) AS relation,
    (SELECT pid FROM holder) AS holder,
    EXISTS (SELECT FROM holder, pg_stat_get_activity(holder.pid) WHERE database = 0::oid AND wait_event = 'SyncRep') AS awaits_standby,
    CASE WHEN $1::boolean AND NOT pg_is_in_recovery() THEN pg_logical_emit_message(true, '${GUACAMOLE_APPLICATION_NAME}', '')::text END AS written`;

export interface LockRow {
  /** The OID of the awaited catalog. Null if no login and no session of guacamole waits for a catalog. */
  readonly relation: string | null;
  /** The process that holds the lock. Null if a prepared transaction holds it. */
  readonly holder: number | null;
  /** True if the catalog is shared, like those that a standby's login reads, and the holder's commit waits. */
  readonly awaits_standby: boolean;
}

/**
 * Converts a row of `LOCK_QUERY`. Returns null if no login and no session of guacamole waits.
 * @param names the names of the catalogs, by OID.
 */
export function lockWaitOf(
  { relation, holder, awaits_standby }: LockRow,
  names: Readonly<Record<string, string>>,
): LockWait | null {
  if (relation === null) return null;
  return {
    catalog: names[relation] ?? null,
    holderPid: holder,
    ...(awaits_standby && { awaitsStandby: true }),
  };
}

/**
 * Lists the processes that stay when the sessions of a closed server are terminated. While a catalog is locked (`$1`),
 * the names of roles cannot be read, so members are recognized by their certificates, and break-glass sessions end too.
 */
export const SPARED_PROCESSES_QUERY = `
  SELECT pid FROM pg_stat_get_activity(NULL) WHERE CASE
    WHEN backend_type <> 'client backend' OR starts_with(ssl_client_dn, '/CN=${MEMBER_NAME_PREFIX}') THEN true
    WHEN client_addr IS NULL AND usesysid = (SELECT usesysid FROM pg_stat_get_activity(pg_backend_pid())) THEN true
    WHEN $1::boolean THEN false
    ELSE pg_get_userbyid(usesysid)::text ~ '^(${BREAK_GLASS_PREFIX}|${LINK_ROLE}$)'
  END`;

/**
 * The part of `PROBE_QUERY` that can change on a primary while the catalogs do not change. It takes no lock,
 * and returns no row on a standby.
 */
export const LOCK_FREE_PROBE_QUERY = `
  SELECT
    (SELECT timeline_id FROM pg_control_checkpoint()) AS checkpoint_timeline,
    pg_current_wal_flush_lsn()::text AS written_lsn,
    current_setting('synchronous_standby_names') AS synchronous_standby_names,
    (SELECT json_agg(json_build_object(
        'name', application_name, 'state', sender.state, 'flushed', flush_lsn::text, 'replayed', replay_lsn::text,
        'sync', sync_state, 'pid', pid, 'roleId', usesysid::text, 'client', client_addr::text, 'replied', reply_time::text,
        'slotted', EXISTS (SELECT FROM pg_get_replication_slots() WHERE active_pid = pid AND slot_type = 'physical'))
        ORDER BY application_name, pid)
      FROM pg_stat_get_wal_senders() AS sender JOIN pg_stat_get_activity(NULL) AS activity USING (pid)
      WHERE application_name <> '${GUACAMOLE_APPLICATION_NAME}') AS standbys,
    (SELECT json_agg(concat_ws('.', pid, backend_xid, extract(epoch FROM query_start)))
      FROM pg_stat_get_activity(NULL) WHERE wait_event_type = 'IPC' AND wait_event = 'SyncRep') AS waiting_commits
  WHERE NOT pg_is_in_recovery()`;

export type LockFreeProbeRow = Pick<
  ProbeRow,
  "checkpoint_timeline" | "written_lsn" | "synchronous_standby_names" | "waiting_commits"
> & { readonly standbys: readonly (Omit<StandbyRow, "role"> & { readonly roleId: string })[] | null };

/**
 * Completes a row of `LOCK_FREE_PROBE_QUERY` with the catalog data of the last full probe. A standby that has
 * connected since that probe needs its role filled in. Otherwise it would be taken for another client that
 * uses the standby's name, and no commit would be acknowledged, not even the commit that releases the lock.
 */
export function completeProbeRow(
  row: LockFreeProbeRow,
  lastFullRow: ProbeRow,
  names: Readonly<Record<string, string>> = {},
): ProbeRow {
  const isRoleKnown = Object.values(names).includes(REPLICATION_ROLE);
  const standbys =
    row.standbys?.map(({ roleId, ...each }) => {
      const previousRole = lastFullRow.standbys?.find(({ pid }) => pid === each.pid)?.role;
      return { ...each, role: previousRole ?? (isRoleKnown ? (names[roleId] ?? null) : REPLICATION_ROLE) };
    }) ?? null;
  return { ...lastFullRow, ...row, standbys };
}

/** Checks for a `lock_timeout` error, which also shows that the server works. */
export function isLockTimeout(error: unknown): boolean {
  return error instanceof postgres.PostgresError && error.code === "55P03";
}
