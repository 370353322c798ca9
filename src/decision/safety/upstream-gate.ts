/**
 * Keeps a standby from an epoch's primary while it may have complete WAL beyond the *fork*, the position at which
 * the primary's history left the standby's timeline (F28).
 *
 * PostgreSQL replays all WAL that it has before it connects, and then reports that position as flushed. The primary
 * compares it with the positions of its own commits, whatever the timelines are. So such a standby would confirm
 * commits that it never receives.
 */
import type { Lsn, Position } from "../../base/lsn.ts";
import type { MemberView } from "../member-view.ts";
import { relateToHistory } from "./lineage.ts";
import { mayPromotionStopShort } from "./promote-member.ts";

/** Stands for the end of WAL that nobody has read to its end yet. */
const UNKNOWN_END_LSN = Number.POSITIVE_INFINITY as Lsn;

/**
 * Checks whether this member's server must stay without an upstream, because its WAL is not known to end at or before
 * the fork. A server that has its upstream already has passed this check.
 */
export function mayHaveWalBeyondFork(view: MemberView): boolean {
  const { state, promises } = view;
  const { reign } = state;
  if (reign === null || (promises.walEpoch === reign.epoch && view.dialled !== null)) return false;
  const end = farthestReplayOf(view);
  // The position of the appointment stands for the fork only if the promotion is certain to get that far.
  if (end === null || (reign.lineage === null && mayPromotionStopShort(state, reign))) return true;
  if (end.timeline === reign.lineage?.timeline) return false;
  return relateToHistory({ timeline: end.timeline, replayedLsn: end.lsn, promises }, reign).kind !== "behind";
}

/** Returns how far the server can get with the WAL that it has. Null if not even its timeline is known. */
function farthestReplayOf({ postgres, reach }: MemberView): Position | null {
  switch (postgres.kind) {
    case "standby": {
      const { timeline, receivedLsn, damagedAtLsn, isReplayingOwnWal } = postgres;
      // Replay ends at damage. The supervisor refuses a standby whose primary could fill such a gap before the fork.
      return { timeline, lsn: isReplayingOwnWal ? UNKNOWN_END_LSN : (damagedAtLsn ?? receivedLsn) };
    }
    case "starting": {
      if (postgres.recovery === undefined) return null;
      // The minimum recovery point says nothing about the end of the WAL, unless the server lacks WAL to get there.
      const { consistentAt } = postgres.recovery;
      const lacksWal = postgres.isWaitingForWal === true || (reach?.lsn ?? Infinity) < consistentAt.lsn;
      return lacksWal ? consistentAt : { timeline: consistentAt.timeline, lsn: UNKNOWN_END_LSN };
    }
    case "stopped":
      return { timeline: postgres.timeline, lsn: UNKNOWN_END_LSN };
    default:
      return null;
  }
}
