import type { TimelineId } from "../../base/ids.ts";

/** In place of a moment: the server was started to stay at the position that its data had. */
export const IN_PLACE_MS = 0;

/** What SQL shows of a standby that replays WAL late (`delays.ts`). */
export interface LateStatus {
  /** Replay ends at this time, or `IN_PLACE_MS`. Null: it goes on. */
  readonly untilMs: number | null;
  /** When the last commit was made that it has replayed. Null: it has replayed none since its start. */
  readonly replayedAtMs: number | null;
  /** It has read a commit, and waits until that is old enough. Absent: it does not. */
  readonly isWaiting?: true;
  /** It runs with the longest delay. Absent: it does not. */
  readonly isHalted?: true;
  /** It is paused, and a transaction that is open there has locked a table against readers. Absent: it is not so. */
  readonly hasLocks?: true;
  /** It ends before commits of that time, since this transaction locks or drops something before them. Absent: it does not. */
  readonly shortOfXid?: number;
  /** It ends before that time, because the archive did at its start. `no-more`: another start may get further. Absent: it does not. */
  readonly lacksWal?: "still" | "no-more";
  /** The newest timeline whose history it has. Absent in release 0.3.0, like `upMs`. */
  readonly knownTimeline?: TimelineId;
  /** How long the server has been running. */
  readonly upMs?: number;
}
