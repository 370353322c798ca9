/** WAL that an old primary wrote after the fork, archived before a rewind removed it. */
import type { TimelineId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";

export interface Fork {
  readonly timeline: TimelineId;
  /** The position of the fork. */
  readonly forkLsn: Lsn;
  readonly keptAtMs: number;
  /** Size of the archived files. */
  readonly bytes: number;
  /** In the order of writing. The number is limited. */
  readonly transactions: readonly ForkTransaction[];
  readonly transactionCount: number;
  /** Why the WAL could not be read to its end. Null: it could. */
  readonly problem: string | null;
}

/** A transaction that only one server has committed: it was never acknowledged, or its loss was accepted. */
export interface ForkTransaction {
  readonly transactionId: number;
  readonly kind: "commit" | "prepare";
  /** As PostgreSQL wrote it, with the time zone. */
  readonly at: string;
  readonly lsn: Lsn;
}
