/**
 * Which epoch wrote a timeline?
 *
 * PostgreSQL numbers timelines by what each server knows: two members that were promoted without knowledge of each other use the same
 * number. So a number alone proves nothing. Each member records beside its data which epoch wrote each of its timelines. Then epoch and
 * LSN order WAL as term and index order Raft's log: an epoch has one writer.
 *
 * The list comes from the epoch that the member followed last, and may have gaps: epochs never go back along a history, and a timeline
 * that is newer than all listed ones was written in the epoch that was followed last.
 */
import type { Epoch, TimelineId } from "../../base/ids.ts";
import { comparePositions, type Lsn, type Position } from "../../base/lsn.ts";

/** A timeline and the epoch that wrote it. */
export interface TimelineEpoch {
  readonly timeline: TimelineId;
  readonly epoch: Epoch;
}

/** A parent timeline, and where it was left. */
export interface Ancestor {
  readonly timeline: TimelineId;
  readonly endLsn: Lsn;
}

/** A member's record of its timelines, as in `FencingState`. */
interface KnownTimelines {
  readonly timelines: readonly TimelineEpoch[];
  /** The newest epoch in which the member received or wrote WAL. */
  readonly walEpoch: Epoch;
}

/** The epoch that wrote `timeline`, by this member's record. */
export function epochOfTimeline(known: KnownTimelines, timeline: TimelineId): Epoch {
  return listedEpoch(known.timelines, timeline) ?? known.walEpoch;
}

/** The epoch of a timeline by the list only. Null: it is newer than all listed ones. */
export function listedEpoch(timelines: readonly TimelineEpoch[], timeline: TimelineId): Epoch | null {
  const later = timelines.filter((each) => each.timeline >= timeline);
  const next = later.reduce<TimelineEpoch | null>(
    (best, each) => (best === null || each.timeline < best.timeline ? each : best),
    null,
  );
  return next?.epoch ?? null;
}

/** The list with `timeline` added: the history of an epoch that starts at the member's position. */
export function withTimeline(known: KnownTimelines, timeline: TimelineId): readonly TimelineEpoch[] {
  const epoch = epochOfTimeline(known, timeline);
  return [...known.timelines.filter((each) => each.timeline < timeline), { timeline, epoch }];
}

/** A WAL position with the epoch that wrote it. */
export interface EpochPosition extends Position {
  readonly epoch: Epoch;
}

/**
 * Orders WAL as Raft orders logs (section 5.4.1): the later epoch is further, and within an epoch the longer WAL.
 *
 * Negative if `a` is behind `b`, zero if equal, positive if ahead.
 */
export function compareWal(a: EpochPosition, b: EpochPosition): number {
  return a.epoch - b.epoch || comparePositions(a, b);
}
