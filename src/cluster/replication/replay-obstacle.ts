/**
 * Why a running standby will not replay any further by itself, as its WAL files show it.
 *
 * - `damaged-wal`: it has confirmed WAL to its upstream that it cannot replay, such as the zeros that a primary sends after its current
 *   segment was deleted.
 * - `lost-timeline`: it aims at a timeline whose primary was lost, and PostgreSQL chooses another aim only at its start.
 * - `torn-record`: it asks the new timeline for the rest of a record of the old one (`postgres/wal/torn-record.ts`).
 */
export type ReplayObstacle = "damaged-wal" | "lost-timeline" | "torn-record";

/** An obstacle, and for how long it has been seen at the same position. */
export interface LastingObstacle {
  readonly kind: ReplayObstacle;
  readonly forMs: number;
}
