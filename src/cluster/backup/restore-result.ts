/**
 * Compares the result of a recovery with its request. PostgreSQL reports success in all the cases that are
 * detected here (`roadmap/0020-restores.md`).
 */
import type { TimelineId } from "../../base/ids.ts";
import { formatLsn, formatPosition, LSN_ZERO } from "../../base/lsn.ts";
import type { Ancestor } from "../safety/timelines.ts";
import { timelineOfWal } from "./archive.ts";
import { isOnHistory } from "./histories.ts";
import type { RestoreExpectation } from "./restore.ts";

/**
 * The evidence about a recovery. It comes from the backup, from the recovering server's log, and from the
 * timeline history file that this server wrote.
 */
export interface RecoveryResult {
  /** The WAL file in which the backup starts. */
  readonly backupWal: string;
  readonly backupTimeline: TimelineId;
  /** Every commit that the backup contains without any replay is older than this time. */
  readonly backupAtMs: number;
  /**
   * The WAL file that was fetched from the archive last. `highestWal` is the fetched file with the highest
   * name. Both are null if no file was fetched.
   */
  readonly endWal: string | null;
  readonly highestWal: string | null;
  /**
   * The time of the last commit that was replayed. `nextCommitMs` is the time of the commit before which the
   * recovery stopped. Each is null if there was no such commit.
   */
  readonly lastCommitMs: number | null;
  readonly nextCommitMs: number | null;
  /** False if the WAL ended before the target. */
  readonly hasReachedTarget: boolean;
  /** The ancestors of the new timeline. The last ancestor ends where the recovery ended. */
  readonly ancestors: readonly Ancestor[];
}

/**
 * Returns why the recovered data is not of the requested moment or timeline history, or null if it is. No
 * option lets an operator accept such data.
 */
export function whyWrongRecovery(expected: RestoreExpectation, result: RecoveryResult): string | null {
  const { atMs, replacedAtMs } = expected;
  const { lastCommitMs, nextCommitMs, backupAtMs } = result;
  if (atMs !== undefined && lastCommitMs === null && atMs < backupAtMs)
    return "the backup began after the target, and may have later commits. Choose an earlier backup";
  if (replacedAtMs !== undefined && nextCommitMs !== null && nextCommitMs >= replacedAtMs)
    return "the target is not on this timeline: it is on a timeline that a later restore abandoned. Give that timeline with --timeline; 'guacamole events' shows the timeline of each promotion";
  return whyOtherHistory(expected, result);
}

function whyOtherHistory({ history }: RestoreExpectation, result: RecoveryResult): string | null {
  const end = result.ancestors.at(-1);
  if (history === undefined || end === undefined) return null;
  const expectedEnds = new Map(history.ancestors.map(({ timeline, endLsn }) => [timeline, endLsn]));
  const hasOtherAncestors = result.ancestors
    .slice(0, -1)
    .some(({ timeline, endLsn }) => (expectedEnds.get(timeline) ?? endLsn) !== endLsn);
  if (hasOtherAncestors)
    return `the archive has another server's history file for timeline ${history.timeline}. Move the files of that timeline out of the archive`;
  // The timeline is taken from the last fetched file. If the first file of a timeline is missing, PostgreSQL
  // continues to read the parent timeline's files.
  const timeline = result.endWal === null ? result.backupTimeline : timelineOfWal(result.endWal);
  const position = { timeline, lsn: end.endLsn };
  return isOnHistory(position, history)
    ? null
    : `recovery ended at ${formatPosition(position)}, past the point where timeline ${history.timeline} branched off. The archive lacks the first WAL file after that timeline switch`;
}

/**
 * Returns why the recovery ended too early, or null if it reached everything that was expected. PostgreSQL
 * treats a failing `restore_command` as the end of the archive.
 */
export function whyIncompleteRecovery(
  { lastWal, endLsn, isEndUnknown }: RestoreExpectation,
  result: RecoveryResult,
): string | null {
  const { backupWal, highestWal, hasReachedTarget } = result;
  const fetchedText = `restore_command ${highestWal === null ? "returned no WAL" : `returned WAL up to ${highestWal}`}`;
  if (!hasReachedTarget) return `${fetchedText}, and the target was not reached`;
  if (typeof lastWal === "string" && backupWal <= lastWal && (highestWal ?? "") < lastWal)
    return `${fetchedText}, but the archive has all WAL up to ${lastWal}`;
  // The replayed position is compared too, because a returned file may be damaged, and members may have more
  // WAL than the archive.
  const replayedLsn = result.ancestors.at(-1)?.endLsn ?? LSN_ZERO;
  if (endLsn !== undefined && replayedLsn < endLsn)
    return `${fetchedText}, and replay ended at ${formatLsn(replayedLsn)}, but the cluster's WAL goes up to ${formatLsn(endLsn)}`;
  if (isEndUnknown === true)
    return `${fetchedText}, and no primary could report where the cluster's WAL ends`;
  return lastWal === null && endLsn === undefined
    ? `${fetchedText}, and no member knows where the archive ends`
    : null;
}
