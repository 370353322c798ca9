import type { SlotStep } from "../../cluster/replication/replication-slots.ts";

/**
 * Selects the replication slots whose names are in the JSON list `$1` or start with the prefix `$2`, and the
 * redo LSN of the last checkpoint.
 *
 * @see https://www.postgresql.org/docs/current/view-pg-replication-slots.html
 */
export const SLOTS_QUERY = `
  SELECT
    (SELECT coalesce(json_agg(json_build_object(
        'name', slot_name, 'isPhysical', slot_type = 'physical', 'isActive', active,
        'isLost', coalesce(wal_status = 'lost', false), 'restartLsn', pg_wal_lsn_diff(restart_lsn, '0/0'),
        'keptBytes', greatest(0, coalesce(pg_wal_lsn_diff(
          CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END, restart_lsn), 0)))), '[]')
      FROM pg_replication_slots
      WHERE slot_name IN (SELECT json_array_elements_text($1::text::json)) OR starts_with(slot_name::text, $2)) AS slots,
    (SELECT pg_wal_lsn_diff(redo_lsn, '0/0') FROM pg_control_checkpoint())::float8 AS "redoLsn"`;

/** Returns the SQL statement that creates, drops or advances a slot, followed by its parameters. */
export function slotStatement(step: SlotStep): readonly [text: string, ...parameters: string[]] {
  switch (step.kind) {
    case "create":
      return [`SELECT pg_create_physical_replication_slot($1, ${step.isReserving})`, step.name];
    case "drop":
      return ["SELECT pg_drop_replication_slot($1)", step.name];
    case "advance":
      return [
        "SELECT pg_replication_slot_advance($1, '0/0'::pg_lsn + $2::numeric)",
        step.name,
        String(step.toLsn),
      ];
  }
}
