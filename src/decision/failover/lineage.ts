/**
 * Whether a member's WAL belongs to the present history.
 *
 * PostgreSQL's timelines form a tree. The primary's timeline grew out of others, and each was left at a known LSN. If a member's WAL
 * ends before the point where its timeline was left, it is only behind. If it goes beyond, the member has forked off. If a timeline
 * only has the same *number* as one of the primary's but was written in another epoch, the member can neither follow nor be rewound:
 * PostgreSQL's own tools would believe the number.
 */
import { type Epoch, FIRST_TIMELINE, type TimelineId } from "../../base/ids.ts";
import type { Lsn, Position } from "../../base/lsn.ts";
import { epochOfTimeline, listedEpoch } from "../../cluster/failover/timelines.ts";
import type { FencingState, Recovery, StandbyStatus } from "../../cluster/observation.ts";
import type { Lineage, Reign } from "../../cluster/state.ts";

export type Relation =
  /** The member's WAL is a beginning of the primary's: it follows. */
  | { readonly kind: "behind" }
  /** The member's WAL continues after the point where the primary's history left its timeline: it is rewound to there. */
  | { readonly kind: "forked"; readonly timeline: TimelineId; readonly atLsn: Lsn }
  /** A timeline has the same number as one of the primary's, but is another one: only a clone helps. */
  | { readonly kind: "alien"; readonly detail: string }
  /** The primary's timeline is not recorded yet. */
  | { readonly kind: "unknown" };

/** What a member knows of its own WAL. `replayedLsn`: only replayed WAL counts, the rest can be received again. */
export interface OwnWal {
  readonly timeline: TimelineId;
  readonly replayedLsn: Lsn;
  readonly promises: Pick<FencingState, "timelines" | "walEpoch">;
}

/** Compares a member's WAL with the history of an epoch. The result says what the member can do with its data. */
export function relate(own: OwnWal, reign: Reign): Relation {
  const conflict = findConflict(own, reign);
  if (conflict !== null) return { kind: "alien", detail: conflict };
  const { lineage } = reign;
  if (lineage === null) {
    // The WAL is of this epoch: the member followed the primary through its promotion.
    if (epochOfTimeline(own.promises, own.timeline) === reign.epoch) return { kind: "behind" };
    // Before the promotion is recorded, a member can follow only if it is on the same timeline as the appointed one, and not further.
    // In the first epoch no other member has data.
    const start = reign.appointedAt;
    const isNoFurther = start !== null && own.timeline === start.timeline && own.replayedLsn <= start.lsn;
    return isNoFurther ? { kind: "behind" } : { kind: "unknown" };
  }
  return own.timeline === lineage.timeline ? { kind: "behind" } : relateToAncestors(own, lineage);
}

/**
 * The same for a server that has not replayed enough to accept connections: both its data files and the timeline that it replays along
 * must belong to the epoch's history.
 */
export function relateRecovery(
  { consistentAt, newestTimeline }: Recovery,
  promises: OwnWal["promises"],
  reign: Reign,
): Relation {
  const own = { promises, replayedLsn: consistentAt.lsn };
  const files = relate({ ...own, timeline: consistentAt.timeline }, reign);
  return files.kind === "behind" ? relate({ ...own, timeline: newestTimeline }, reign) : files;
}

/** Where the epoch's history leaves a timeline, or is about to with the promotion. Null: it does not leave that one. */
export function forkOf({ lineage, appointedAt }: Reign, timeline: TimelineId): Position | null {
  if (lineage === null) return appointedAt?.timeline === timeline ? appointedAt : null;
  const left = lineage.ancestors.find((each) => each.timeline === timeline);
  return left === undefined ? null : { timeline, lsn: left.endLsn };
}

function relateToAncestors(own: OwnWal, lineage: Lineage): Relation {
  const at = lineage.ancestors.findIndex(({ timeline }) => timeline === own.timeline);
  const ancestor = lineage.ancestors[at];
  if (ancestor !== undefined) {
    if (own.replayedLsn > ancestor.endLsn)
      return { kind: "forked", timeline: ancestor.timeline, atLsn: ancestor.endLsn };
    // `pg_rewind` does not notice this.
    const sooner = lineage.ancestors.slice(at).find(({ endLsn }) => endLsn < own.replayedLsn);
    if (sooner === undefined) return { kind: "behind" };
    return {
      kind: "alien",
      detail: `the primary's history leaves timeline ${sooner.timeline} before that timeline began`,
    };
  }
  const common = lineage.ancestors.filter(({ timeline }) => timeline < own.timeline).at(-1);
  if (common === undefined)
    return { kind: "alien", detail: `timeline ${own.timeline} has no common history with the primary` };
  return { kind: "forked", timeline: common.timeline, atLsn: common.endLsn };
}

/**
 * Whether a server can have followed into this epoch while its member was away, although the member's record does not contain the
 * epoch's timeline. That is so if the record ends with the previous epoch, and that epoch wrote the parent timeline. Then nobody was
 * appointed in between, and only one timeline continues from there. (With more epochs in between, the server may have followed one that
 * was abandoned.)
 */
export function mayHaveFollowedAlone(own: OwnWal, reign: Reign): boolean {
  const parent = reign.lineage?.ancestors.at(-1);
  if (parent === undefined || own.timeline !== reign.lineage?.timeline) return false;
  const { walEpoch } = own.promises;
  const isOfReignBefore =
    walEpoch + 1 === reign.epoch && listedEpoch(reign.timelines, parent.timeline) === walEpoch;
  return isOfReignBefore && findConflict({ ...own, timeline: parent.timeline }, reign) === null;
}

/** The first timeline number that the two histories use for different timelines, as a sentence. Null: there is none. */
function findConflict(own: OwnWal, reign: Reign): string | null {
  const theirs = { timelines: reign.timelines, walEpoch: reign.epoch };
  for (const timeline of historyOf(reign).filter((number) => number <= own.timeline)) {
    const here = epochOfTimeline(own.promises, timeline);
    const there = epochOfTimeline(theirs, timeline);
    if (presentNumber(reign, timeline, here) !== presentNumber(reign, timeline, there))
      return `it needs a new clone: its data has diverged from the primary's on timeline ${timeline}, as is normal after a restore`;
  }
  return null;
}

/** An epoch that went on through a recovery has several numbers, and one writer. */
function presentNumber({ renumbered = [] }: Reign, timeline: TimelineId, epoch: Epoch): Epoch {
  return renumbered.reduce(
    (number, each) => (number === each.from && timeline <= each.timeline ? each.to : number),
    epoch,
  );
}

/** The numbers of all known timelines in the epoch's history. */
function historyOf({ lineage, timelines, appointedAt }: Reign): readonly TimelineId[] {
  if (lineage !== null) return [...lineage.ancestors.map(({ timeline }) => timeline), lineage.timeline];
  const listed = timelines.map(({ timeline }) => timeline);
  return appointedAt === null ? listed : [...listed, appointedAt.timeline];
}

/**
 * Whether a standby was promoted in this epoch before it crashed: its timeline is newer than the one on which it was appointed. An
 * epoch has one timeline, so it is not promoted again. A server that is being promoted shows its new timeline before it leaves
 * recovery, and has not crashed.
 */
export function hasReignedBefore(
  postgres: Pick<StandbyStatus, "timeline" | "isPromoting">,
  { walEpoch }: Pick<FencingState, "walEpoch">,
  reign: Reign,
): boolean {
  const appointedOn = reign.appointedAt?.timeline ?? FIRST_TIMELINE;
  return postgres.isPromoting !== true && walEpoch === reign.epoch && postgres.timeline > appointedOn;
}

/** Whether an operator began this epoch with restored data: it counts as WAL of this epoch, any other is of an earlier one. */
export function beganWithRestored({ epoch, appointedAt, timelines }: Reign): boolean {
  return appointedAt !== null && listedEpoch(timelines, appointedAt.timeline) === epoch;
}
