import type { Lsn } from "../../base/lsn.ts";

/** Why a running standby will not replay all its WAL by itself, as its WAL files show it. */
export type ReplayObstacle =
  /** It has confirmed WAL beyond `atLsn` that it cannot replay, such as the zeros that a primary sends after its current segment was deleted. */
  | { readonly kind: "damaged-wal"; readonly atLsn: Lsn }
  /** It aims at a timeline whose primary was lost, and PostgreSQL chooses another aim only at its start. */
  | { readonly kind: "lost-timeline" }
  /** It asks the new timeline for the rest of a record of the old one (`postgres/wal/torn-record.ts`). */
  | { readonly kind: "torn-record" };

/** An obstacle, and for how long it has been seen. */
export type LastingObstacle = ReplayObstacle & { readonly forMs: number };
