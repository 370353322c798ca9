/**
 * Decides whether a member's WAL belongs to the history of the present primary.
 *
 * PostgreSQL's timelines form a tree. The primary's timeline descends from others, and its history left each
 * of them at a known LSN.
 * - If a member's WAL ends before the point at which the primary's history left the member's timeline, the
 *   member is only behind, and can follow.
 * - If the WAL continues beyond that point, it has diverged, and the member must be rewound.
 * - If a timeline has the same *number* as one of the primary's but was written in another epoch, the member
 *   can neither follow nor be rewound. PostgreSQL's own tools would trust the number.
 */
import { type Epoch, FIRST_TIMELINE, type TimelineId } from "../../base/ids.ts";
import type { Lsn, Position } from "../../base/lsn.ts";
import type { FencingState, RecoveryToConsistency, StandbyStatus } from "../../cluster/observation.ts";
import type { EpochState, TimelineLineage } from "../../cluster/safety/epoch-state.ts";
import { epochOfTimeline, epochsOfTimelines, listedEpoch } from "../../cluster/safety/timelines.ts";

/** How a member's WAL relates to the primary's history. */
export type WalRelation =
  /** The member's WAL is a prefix of the primary's, so the member can follow the primary. */
  | { readonly kind: "behind" }
  /**
   * The member's WAL has diverged: it continues beyond `atLsn`, where the primary's history left `timeline`.
   * The member is rewound to that point.
   */
  | { readonly kind: "forked"; readonly timeline: TimelineId; readonly atLsn: Lsn }
  /**
   * The member's WAL is of another history, for example on a different timeline with the same number as one
   * of the primary's. Only a clone helps.
   */
  | { readonly kind: "alien"; readonly detail: string }
  /** The primary's timeline is not recorded in the cluster state yet. */
  | { readonly kind: "unknown" };

/**
 * What a member knows of its own WAL, up to `replayedLsn`. PostgreSQL replays all WAL that it has, so a member
 * that is only behind at that position can still diverge (`upstream-gate.ts`).
 */
export interface MemberWal {
  readonly timeline: TimelineId;
  readonly replayedLsn: Lsn;
  readonly promises: Pick<FencingState, "timelines" | "walEpoch">;
}

/**
 * Compares a member's WAL with the history of an epoch. The result shows whether the member can follow, must
 * be rewound, or must be cloned.
 */
export function relateToHistory(memberWal: MemberWal, reign: EpochState): WalRelation {
  const conflict = findTimelineConflict(memberWal, reign);
  if (conflict !== null) return { kind: "alien", detail: conflict };
  const { lineage } = reign;
  if (lineage === null) {
    // The member's WAL is of this epoch, so the member has followed the primary through its promotion.
    if (epochOfTimeline(memberWal.promises, memberWal.timeline) === reign.epoch) return { kind: "behind" };
    // Until the promotion is recorded, a member can follow only if it is on the same timeline as the
    // appointed member, and not ahead of it. The first epoch has no such position, but no other member has
    // data then.
    const start = reign.appointedAt;
    const isNotAhead =
      start !== null && memberWal.timeline === start.timeline && memberWal.replayedLsn <= start.lsn;
    return isNotAhead ? { kind: "behind" } : { kind: "unknown" };
  }
  return memberWal.timeline === lineage.timeline ? { kind: "behind" } : relateToAncestors(memberWal, lineage);
}

/**
 * Does what `relateToHistory` does, for a server that has not replayed enough WAL to accept connections. Both the
 * state of its data files and the timeline towards which it replays must belong to the epoch's history.
 */
export function relateRecoveringServer(
  { consistentAt, newestTimeline }: RecoveryToConsistency,
  promises: MemberWal["promises"],
  reign: EpochState,
): WalRelation {
  const memberWal = { promises, replayedLsn: consistentAt.lsn };
  const filesRelation = relateToHistory({ ...memberWal, timeline: consistentAt.timeline }, reign);
  return filesRelation.kind === "behind"
    ? relateToHistory({ ...memberWal, timeline: newestTimeline }, reign)
    : filesRelation;
}

/**
 * Returns the position at which the epoch's history leaves `timeline`, or will leave it with the promotion.
 * Returns null if the history does not leave that timeline.
 */
export function switchPointOf({ lineage, appointedAt }: EpochState, timeline: TimelineId): Position | null {
  if (lineage === null) return appointedAt?.timeline === timeline ? appointedAt : null;
  const ancestor = lineage.ancestors.find((each) => each.timeline === timeline);
  return ancestor === undefined ? null : { timeline, lsn: ancestor.endLsn };
}

function relateToAncestors(memberWal: MemberWal, lineage: TimelineLineage): WalRelation {
  const index = lineage.ancestors.findIndex(({ timeline }) => timeline === memberWal.timeline);
  const ancestor = lineage.ancestors[index];
  if (ancestor !== undefined) {
    if (memberWal.replayedLsn > ancestor.endLsn)
      return { kind: "forked", timeline: ancestor.timeline, atLsn: ancestor.endLsn };
    // A later timeline of the primary's history may end before the member's position, and so before that
    // timeline began. `pg_rewind` does not notice this case.
    const endedEarlier = lineage.ancestors.slice(index).find(({ endLsn }) => endLsn < memberWal.replayedLsn);
    if (endedEarlier === undefined) return { kind: "behind" };
    return {
      kind: "alien",
      detail: `the primary's history leaves timeline ${endedEarlier.timeline} before that timeline began`,
    };
  }
  const commonAncestor = lineage.ancestors.filter(({ timeline }) => timeline < memberWal.timeline).at(-1);
  if (commonAncestor === undefined)
    return { kind: "alien", detail: `timeline ${memberWal.timeline} has no common history with the primary` };
  return { kind: "forked", timeline: commonAncestor.timeline, atLsn: commonAncestor.endLsn };
}

/**
 * Checks whether a server may have followed the primary into this epoch while its member process was away,
 * although the member has not recorded the epoch's timeline.
 *
 * That is possible if the member's record ends with the previous epoch, and that epoch wrote the parent
 * timeline. No other primary was then appointed in between, so only one timeline continues from the parent.
 * With more epochs in between, the server may have followed a timeline that was abandoned.
 */
export function mayHaveFollowedUnrecorded(memberWal: MemberWal, reign: EpochState): boolean {
  const parent = reign.lineage?.ancestors.at(-1);
  if (parent === undefined || memberWal.timeline !== reign.lineage?.timeline) return false;
  const { walEpoch } = memberWal.promises;
  const isOfPreviousEpoch =
    walEpoch + 1 === reign.epoch && listedEpoch(reign.timelines, parent.timeline) === walEpoch;
  return (
    isOfPreviousEpoch && findTimelineConflict({ ...memberWal, timeline: parent.timeline }, reign) === null
  );
}

/**
 * Finds the first timeline number that the member's history and the primary's use for different timelines.
 * Returns a sentence about it, or null if there is no such number.
 */
function findTimelineConflict(memberWal: MemberWal, reign: EpochState): string | null {
  const timelines = timelinesOfHistory(reign).filter((number) => number <= memberWal.timeline);
  const memberEpochOf = epochsOfTimelines(memberWal.promises, timelines);
  const primaryEpochOf = epochsOfTimelines({ timelines: reign.timelines, walEpoch: reign.epoch }, timelines);
  for (const timeline of timelines) {
    const [memberEpoch, primaryEpoch] = [memberEpochOf(timeline), primaryEpochOf(timeline)];
    if (renumberedEpoch(reign, timeline, memberEpoch) !== renumberedEpoch(reign, timeline, primaryEpoch))
      return `it needs a new clone: its data has diverged from the primary's on timeline ${timeline}, as is normal after a restore`;
  }
  return null;
}

/**
 * Returns the present number of the epoch that wrote `timeline`. If a primary kept running through a recovery
 * of the Raft group, its epoch has several numbers but only one writer.
 */
function renumberedEpoch({ renumbered = [] }: EpochState, timeline: TimelineId, epoch: Epoch): Epoch {
  return renumbered.reduce(
    (number, each) => (number === each.from && timeline <= each.timeline ? each.to : number),
    epoch,
  );
}

/** Returns the numbers of all known timelines in the epoch's history. */
function timelinesOfHistory({ lineage, timelines, appointedAt }: EpochState): readonly TimelineId[] {
  if (lineage !== null) return [...lineage.ancestors.map(({ timeline }) => timeline), lineage.timeline];
  const listedTimelines = timelines.map(({ timeline }) => timeline);
  return appointedAt === null ? listedTimelines : [...listedTimelines, appointedAt.timeline];
}

/**
 * Checks whether a standby was already promoted in this epoch and then crashed, which shows in a timeline
 * that is newer than the one on which it was appointed. An epoch has only one timeline, so the standby is not
 * promoted again.
 *
 * A server that is being promoted also shows its new timeline before it leaves recovery, but it has not
 * crashed.
 */
export function wasPromotedInEpoch(
  postgres: Pick<StandbyStatus, "timeline" | "isPromoting">,
  { walEpoch }: Pick<FencingState, "walEpoch">,
  reign: EpochState,
): boolean {
  const appointedTimeline = reign.appointedAt?.timeline ?? FIRST_TIMELINE;
  return postgres.isPromoting !== true && walEpoch === reign.epoch && postgres.timeline > appointedTimeline;
}

/**
 * Checks whether an operator began this epoch with restored data. The last timeline of restored data is
 * recorded as written in this epoch, whereas any other appointed member has WAL of an earlier epoch.
 */
export function beganWithRestoredData({ epoch, appointedAt, timelines }: EpochState): boolean {
  return appointedAt !== null && listedEpoch(timelines, appointedAt.timeline) === epoch;
}
