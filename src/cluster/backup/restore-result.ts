/** Compares a recovery with its request. PostgreSQL reports success in all the cases that are found here (`roadmap/0020-restores.md`). */
import type { TimelineId } from "../../base/ids.ts";
import { formatLsn, formatPosition, LSN_ZERO } from "../../base/lsn.ts";
import type { Ancestor } from "../failover/timelines.ts";
import { timelineOfWal } from "./archive.ts";
import { isOnHistory } from "./histories.ts";
import type { RestoreExpectation } from "./restore.ts";

/** Evidence from the backup, from the recovering server's log, and from the history file that it wrote. */
export interface RecoveryResult {
  /** The WAL file in which the backup begins. */
  readonly backupWal: string;
  readonly backupTimeline: TimelineId;
  /** Each commit that the backup has without replay is older than this. */
  readonly backupAtMs: number;
  /** The file that came from the archive last, and the one with the highest name. Null: none came. */
  readonly endWal: string | null;
  readonly highestWal: string | null;
  /** The last commit that was replayed, and the one before which recovery stopped. Null: there was none. */
  readonly lastCommitMs: number | null;
  readonly nextCommitMs: number | null;
  /** False: the WAL ended first. */
  readonly hasReachedTarget: boolean;
  /** Of the new timeline. The last one ends where recovery did. */
  readonly ancestors: readonly Ancestor[];
}

/** Why the data is not of the moment or the history that was asked for. No option accepts that. Null: it is. */
export function whyWrong(expected: RestoreExpectation, result: RecoveryResult): string | null {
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
  const isOther = result.ancestors
    .slice(0, -1)
    .some(({ timeline, endLsn }) =>
      history.ancestors.some((own) => own.timeline === timeline && own.endLsn !== endLsn),
    );
  if (isOther)
    return `the archive has another server's history file for timeline ${history.timeline}. Move the files of that timeline out of the archive`;
  // Where a timeline's first file is missing, PostgreSQL reads on in its parent's.
  const timeline = result.endWal === null ? result.backupTimeline : timelineOfWal(result.endWal);
  const position = { timeline, lsn: end.endLsn };
  return isOnHistory(position, history)
    ? null
    : `recovery ended at ${formatPosition(position)}, past the point where timeline ${history.timeline} branched off. The archive lacks the first WAL file after that timeline switch`;
}

/** What recovery did not reach. To PostgreSQL a `restore_command` that fails is the end of the archive. Null: it reached all. */
export function whyShort(
  { lastWal, endLsn, isEndUnknown }: RestoreExpectation,
  result: RecoveryResult,
): string | null {
  const { backupWal, highestWal, hasReachedTarget } = result;
  const got = `restore_command ${highestWal === null ? "returned no WAL" : `returned WAL up to ${highestWal}`}`;
  if (!hasReachedTarget) return `${got}, and the target was not reached`;
  if (typeof lastWal === "string" && backupWal <= lastWal && (highestWal ?? "") < lastWal)
    return `${got}, but the archive has all WAL up to ${lastWal}`;
  // A file that is returned may be damaged, and members may have more than the archive.
  const replayedLsn = result.ancestors.at(-1)?.endLsn ?? LSN_ZERO;
  if (endLsn !== undefined && replayedLsn < endLsn)
    return `${got}, and replay ended at ${formatLsn(replayedLsn)}, but the cluster's WAL goes up to ${formatLsn(endLsn)}`;
  if (isEndUnknown === true) return `${got}, and no primary could report where the cluster's WAL ends`;
  return lastWal === null && endLsn === undefined
    ? `${got}, and no member knows where the archive ends`
    : null;
}
