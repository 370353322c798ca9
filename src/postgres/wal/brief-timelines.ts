/**
 * Determines which file a WAL sender needs for a *brief* timeline: one that began and ended within one segment.
 *
 * To send the end of a timeline, a WAL sender opens the *next* timeline's file of that segment, and no other.
 * A server may lack the file of a brief timeline, although it has the WAL: with an archive, a promotion renames
 * the file to `.partial`, and a server that skipped the timeline never had it. A standby that is only behind is
 * then refused. The last timeline of the segment has the same bytes at the start of its file.
 *
 * @see `WalSndSegmentOpen` and `CleanupAfterArchiveRecovery` in PostgreSQL's source
 */
import type { Lsn, Position } from "../../base/lsn.ts";
import { segmentName } from "../../base/wal-names.ts";
import type { TimelineLineage } from "../../cluster/safety/epoch-state.ts";

/** The only segment of a brief timeline. */
export interface BriefSegment {
  readonly name: string;
  /** The start of the segment. */
  readonly startLsn: Lsn;
  /** The end of the brief timeline. What follows in the segment belongs to later timelines. */
  readonly endLsn: Lsn;
  /** The beginning of the segment's last timeline, whose file has all WAL of the segment. */
  readonly last: Position;
}

/** Lists the segments of a history's brief timelines that a WAL sender may open, oldest first. */
export function briefSegmentsOf(
  { timeline, ancestors }: TimelineLineage,
  segmentBytes: number,
): readonly BriefSegment[] {
  const segmentStartOf = (lsn: Lsn) => (lsn - (lsn % segmentBytes)) as Lsn;
  const segments: BriefSegment[] = [];
  let last: Position | null = null;
  for (let index = ancestors.length - 1; index > 0; index -= 1) {
    const [parent, own] = [ancestors[index - 1], ancestors[index]];
    if (parent === undefined || own === undefined) continue;
    const startLsn = segmentStartOf(own.endLsn);
    if (last === null || segmentStartOf(last.lsn) !== startLsn)
      last = { timeline: ancestors[index + 1]?.timeline ?? timeline, lsn: own.endLsn };
    // A history can leave a timeline before that timeline began. No later file has the WAL in between.
    const isInOrder = parent.endLsn <= own.endLsn && own.endLsn <= last.lsn;
    if (parent.endLsn <= startLsn || !isInOrder) continue;
    const name = segmentName(own.timeline, startLsn, segmentBytes);
    segments.push({ name, startLsn, endLsn: own.endLsn, last });
  }
  return segments.toReversed();
}
