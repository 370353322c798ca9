import type { TimelineId } from "../../base/ids.ts";

/**
 * A special value of `untilMs`: the server was started with a recovery target at the WAL position that its
 * data already had.
 */
export const STAY_IN_PLACE_MS = 0;

/** The state of a delayed standby (`delays.ts`), as its PostgreSQL shows it through SQL. */
export interface DelayedStatus {
  /** The target time at which replay pauses, or `STAY_IN_PLACE_MS`. Null if replay has no target. */
  readonly untilMs: number | null;
  /**
   * The commit time of the last transaction that the standby has replayed. Null if it has replayed none since
   * its start.
   */
  readonly replayedAtMs: number | null;
  /** Set while replay has read a commit record and waits until the commit is older than the delay. */
  readonly isWaiting?: true;
  /** Set if the standby runs with the maximum delay, which halts replay at the next commit. */
  readonly isHalted?: true;
  /**
   * Set if replay is paused, and a transaction that is open at that position has locked a table against
   * readers.
   */
  readonly hasLocks?: true;
  /**
   * Set if replay pauses before some commits that precede the target time. The value is the transaction that
   * locks or drops something before those commits.
   */
  readonly shortOfXid?: number;
  /**
   * Set if replay pauses before the target time, because the archive ended before that time when the server
   * started. `still` means that the supervisor still waits for the archive, and `no-more` that a restart may
   * get further.
   */
  readonly lacksWal?: "still" | "no-more";
  /** The newest timeline whose history file the standby has. */
  readonly knownTimeline: TimelineId;
  /** How long the server has been running. */
  readonly upMs: number;
}
