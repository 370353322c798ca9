/**
 * Describes diverged WAL, which a former primary wrote and its successor never received. A copy of it is
 * saved before a rewind removes it.
 */
import type { TimelineId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";

export interface DivergedWal {
  readonly timeline: TimelineId;
  /** The LSN at which the WAL diverged from the successor's history. */
  readonly forkLsn: Lsn;
  /** When the copy of the WAL was saved. */
  readonly keptAtMs: number;
  /** The size of the saved files. */
  readonly bytes: number;
  /**
   * The transactions in the diverged WAL, in the order in which they were written. The list has a limit, so
   * it may be shorter than `transactionCount`.
   */
  readonly transactions: readonly DivergedTransaction[];
  readonly transactionCount: number;
  /** Why the WAL could not be read to its end. Null if it was read completely. */
  readonly problem: string | null;
}

/**
 * A transaction that only the former primary has committed or prepared. It was never acknowledged, or its
 * loss was accepted.
 */
export interface DivergedTransaction {
  readonly transactionId: number;
  readonly kind: "commit" | "prepare";
  /** The time of the transaction's WAL record, as PostgreSQL prints it, with the time zone. */
  readonly at: string;
  readonly lsn: Lsn;
}
