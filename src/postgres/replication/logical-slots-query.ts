/**
 * Selects the logical slots, and the physical slots that members stream through, whose names have the prefix
 * `$1` but not the prefix `$2`. The columns `failover` and `synced` exist since PostgreSQL 17. A standby's
 * synchronized copy of a slot is temporary until it is complete.
 *
 * @see
 * https://www.postgresql.org/docs/current/logicaldecoding-explanation.html#LOGICALDECODING-REPLICATION-SLOTS-SYNCHRONIZATION
 */
export const LOGICAL_SLOTS_QUERY = `
  WITH slots AS MATERIALIZED (
    SELECT slot_name, slot_type, database, active, temporary, confirmed_flush_lsn, restart_lsn, catalog_xmin,
      to_jsonb(pg_replication_slots) AS row,
      coalesce(wal_status = 'lost', false) AS is_lost,
      greatest(0, coalesce(pg_wal_lsn_diff(
        CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END, restart_lsn), 0)) AS kept
    FROM pg_replication_slots
  )
  SELECT
    current_setting('server_version') AS version,
    CASE WHEN pg_is_in_recovery() THEN (
      SELECT extract(epoch FROM now() - min(xact_start))::float8 * 1000 FROM pg_stat_activity
      WHERE backend_type = 'client backend' AND backend_xmin IS NOT NULL
    ) END AS "queryMs",
    CASE WHEN pg_is_in_recovery() THEN extract(epoch FROM now() - pg_last_xact_replay_timestamp())::float8 * 1000 END AS "replayMs",
    (SELECT coalesce(json_agg(json_strip_nulls(json_build_object(
        'name', slot_name, 'database', database, 'isActive', active,
        'isKept', coalesce((row->>'failover')::boolean, false) AND NOT temporary,
        'isCopy', coalesce((row->>'synced')::boolean, false),
        'isLost', is_lost OR row->>'invalidation_reason' IS NOT NULL OR coalesce((row->>'conflicting')::boolean, false),
        'reach', CASE WHEN num_nulls(confirmed_flush_lsn, restart_lsn, catalog_xmin) = 0 THEN json_build_object(
          'confirmedLsn', confirmed_flush_lsn - '0/0', 'restartLsn', restart_lsn - '0/0', 'catalogXmin', catalog_xmin::text::bigint) END))
        ORDER BY slot_name), '[]')
      FROM slots WHERE slot_type = 'logical' AND (NOT temporary OR row->>'synced' = 'true')) AS logical,
    (SELECT coalesce(json_agg(json_build_object(
        'name', slot_name, 'isActive', active, 'isLost', is_lost, 'keptBytes', kept)), '[]')
      FROM slots
      WHERE slot_type = 'physical' AND starts_with(slot_name::text, $1) AND NOT starts_with(slot_name::text, $2)) AS members`;

/**
 * Writes a WAL record of the running transactions. A standby's copy of a logical slot is complete only once
 * the slot's consumer has passed such a record. PostgreSQL writes one by itself every 15 seconds, but not on
 * an idle server.
 */
export const LOG_SNAPSHOT_STATEMENT = "SELECT pg_log_standby_snapshot()";
