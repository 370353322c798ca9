import type { Lsn } from "../../base/lsn.ts";

/** Why a running standby will not replay all its WAL without help, as determined from its WAL files. */
export type ReplayObstacle =
  /**
   * The standby has acknowledged WAL beyond `atLsn` that it cannot replay, such as the zeros that a primary
   * sends after its current segment was deleted.
   */
  | { readonly kind: "damaged-wal"; readonly atLsn: Lsn }
  /**
   * The standby's recovery target is a timeline whose primary was lost, and PostgreSQL chooses another target
   * timeline only at startup.
   */
  | { readonly kind: "lost-timeline" }
  /**
   * The standby waits for the new timeline to supply the rest of a record that started on the old timeline
   * (`postgres/wal/torn-record.ts`).
   */
  | { readonly kind: "torn-record" };

/** An obstacle to replay, and for how long it has been observed. */
export type LastingObstacle = ReplayObstacle & { readonly forMs: number };
