/**
 * The types for linearizable reads (see `reads.ts`). A read waits until the leader has proved that it still
 * leads.
 */
import type { LogIndex } from "../../base/ids.ts";

/** The id that the caller chooses for one attempt at a read. An id is never used again. */
export type ReadId = number;

/** The result of a read that was confirmed or has failed. */
export interface ReadState {
  readonly id: ReadId;
  /**
   * The caller may read the state machine once this index is applied. Null if the member lost its leadership,
   * in which case the caller must try again with another id.
   */
  readonly index: LogIndex | null;
}

/** A read that waits for a quorum to confirm the leadership. */
export interface PendingRead {
  readonly id: ReadId;
  /**
   * The heartbeat round that a quorum must answer to confirm the read, and the commit index when that round
   * started. Null if no round has started for the read yet.
   */
  confirmedBy: { readonly index: LogIndex; readonly round: number } | null;
}
