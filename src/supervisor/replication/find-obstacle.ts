/** Reads from a running standby's WAL files why its replay stands still. It only reads. */
import { statSync } from "node:fs";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import { historyFileName } from "../../cluster/backup/archive.ts";
import type { Ancestor } from "../../cluster/failover/timelines.ts";
import type { ReplayObstacle } from "../../cluster/replication/replay-obstacle.ts";
import type { RecoveryPages } from "../../postgres/wal/recovery-pages.ts";
import { readChain } from "../../postgres/wal/replay-end.ts";
import { isPlaceholder, newestHistory, readAncestors } from "../../postgres/wal/timeline-history.ts";
import { missingPageOf } from "../../postgres/wal/torn-record.ts";

/** What PostgreSQL says of a standby, and when its server was started, by the host's wall clock. */
export interface StandingStandby {
  readonly dataDirectory: string;
  readonly startedAtMs: number;
  /** The newest timeline of which it has a segment. */
  readonly timeline: TimelineId;
  readonly replayedLsn: Lsn;
  readonly receivedLsn: Lsn;
}

/** Null: the files show no obstacle. @throws errors of the file system, since a file that cannot be read is no evidence. */
export async function findObstacle(
  standby: StandingStandby,
  pages: RecoveryPages,
): Promise<ReplayObstacle | null> {
  const { dataDirectory, timeline, replayedLsn, receivedLsn } = standby;
  const newest = newestHistory(dataDirectory) ?? timeline;
  const ancestors = readAncestors(dataDirectory, newest);
  if (aimsAtLostTimeline(standby, newest, ancestors)) return { kind: "lost-timeline" };
  if (receivedLsn <= replayedLsn) return null;
  const damage = { kind: "damaged-wal", atLsn: replayedLsn } as const;
  // PostgreSQL tests the first page of a segment whenever it opens the file, also to read a later page.
  if ((await pages.at(replayedLsn - (replayedLsn % pages.form.segmentBytes))) === null) return damage;
  // A record of which the rest has not arrived may have a gigabyte, so its checksum is not computed in vain.
  const missingLsn = await missingPageOf(pages, replayedLsn);
  if (missingLsn === null || missingLsn < receivedLsn)
    return (await readChain(pages, replayedLsn, () => false)) === null ? damage : null;
  const isAtFork = ancestors.some((each) => each.timeline === timeline && each.endLsn === replayedLsn);
  return isAtFork && (await pages.at(missingLsn)) === null ? { kind: "torn-record" } : null;
}

/**
 * The standby has the history of a later timeline that the newest one does not descend from, so it has aimed at that one. A server that was
 * started after the newest history arrived aims at the newest.
 */
function aimsAtLostTimeline(
  { dataDirectory, startedAtMs, timeline }: StandingStandby,
  newest: TimelineId,
  ancestors: readonly Ancestor[],
): boolean {
  const pathOf = (each: number) => join(dataDirectory, "pg_wal", historyFileName(each as TimelineId));
  const statOf = (each: number) => statSync(pathOf(each), { throwIfNoEntry: false });
  for (let later = timeline + 1; later < newest; later += 1) {
    const isAncestor = ancestors.some((each) => each.timeline === later);
    if (!isAncestor && statOf(later) !== undefined && !isPlaceholder(pathOf(later)))
      return (statOf(newest)?.mtimeMs ?? 0) > startedAtMs;
  }
  return false;
}
