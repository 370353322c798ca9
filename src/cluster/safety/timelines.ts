/**
 * Tracks which epoch wrote each timeline, so that the WAL of different members can be compared.
 *
 * PostgreSQL numbers timelines by what each server knows, so two members that were promoted without knowledge
 * of each other use the same number. A timeline's number alone therefore proves nothing. Each member records
 * beside its data which epoch wrote each of its timelines. Because an epoch has only one writer, epoch and
 * LSN then order WAL just as term and index order Raft's log.
 *
 * A member's list comes from the epoch that it followed last, and may have gaps. Epochs never decrease along
 * a history, so a timeline in a gap gets the epoch of the next listed one. A timeline that is newer than all
 * listed ones was written in the epoch that the member followed last.
 */
import type { Epoch, TimelineId } from "../../base/ids.ts";
import { comparePositions, type Lsn, type Position } from "../../base/lsn.ts";

/** A timeline and the epoch that wrote it. */
export interface TimelineEpoch {
  readonly timeline: TimelineId;
  readonly epoch: Epoch;
}

/** A parent timeline, and the LSN at which the next timeline branched off it. */
export interface Ancestor {
  readonly timeline: TimelineId;
  readonly endLsn: Lsn;
}

/** A member's record of its timelines. These are fields of `FencingState`. */
interface KnownTimelines {
  readonly timelines: readonly TimelineEpoch[];
  /** The newest epoch in which the member received or wrote WAL. */
  readonly walEpoch: Epoch;
}

/** Returns the epoch that wrote `timeline`, according to this member's record. */
export function epochOfTimeline(known: KnownTimelines, timeline: TimelineId): Epoch {
  return listedEpoch(known.timelines, timeline) ?? known.walEpoch;
}

/**
 * Does the same as `epochOfTimeline` for each of many timelines, in one pass. Both lists get one entry longer
 * with each promotion.
 */
export function epochsOfTimelines(
  known: KnownTimelines,
  timelines: readonly TimelineId[],
): (timeline: TimelineId) => Epoch {
  const listed = known.timelines.toSorted((a, b) => a.timeline - b.timeline);
  const epochs = new Map<TimelineId, Epoch | undefined>();
  let next = 0;
  for (const timeline of timelines.toSorted((a, b) => a - b)) {
    while ((listed[next]?.timeline ?? timeline) < timeline) next += 1;
    epochs.set(timeline, listed[next]?.epoch);
  }
  return (timeline) => epochs.get(timeline) ?? known.walEpoch;
}

/**
 * Returns the epoch of `timeline` according to the list, or that of the next listed timeline if it is not
 * listed. Null if it is newer than all listed timelines.
 */
export function listedEpoch(timelines: readonly TimelineEpoch[], timeline: TimelineId): Epoch | null {
  const laterEntries = timelines.filter((each) => each.timeline >= timeline);
  const nearestEntry = laterEntries.reduce<TimelineEpoch | null>(
    (best, each) => (best === null || each.timeline < best.timeline ? each : best),
    null,
  );
  return nearestEntry?.epoch ?? null;
}

/**
 * Returns the member's list up to `timeline`, with an entry for `timeline` itself. That is the history of an
 * epoch that starts at the member's position.
 */
export function withTimeline(known: KnownTimelines, timeline: TimelineId): readonly TimelineEpoch[] {
  const epoch = epochOfTimeline(known, timeline);
  return [...known.timelines.filter((each) => each.timeline < timeline), { timeline, epoch }];
}

/** A WAL position with the epoch that wrote it. */
export interface EpochPosition extends Position {
  readonly epoch: Epoch;
}

/**
 * Orders WAL positions as Raft orders logs (section 5.4.1 of the Raft paper): the later epoch is ahead, and
 * within an epoch the longer WAL is.
 *
 * The result is negative if `a` is behind `b`, zero if they are equal, and positive if `a` is ahead.
 */
export function compareWal(a: EpochPosition, b: EpochPosition): number {
  return a.epoch - b.epoch || comparePositions(a, b);
}
