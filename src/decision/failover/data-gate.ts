/**
 * The single check that comes before every rewind and clone (F7). A member's data may be replaced only if the
 * primary has what would be destroyed, or if an operator has given the data up.
 *
 * For known data (`known-data.ts`), the primary has every acknowledged commit. Diverged WAL is saved beside
 * the data before it is destroyed.
 */

import type { TimelineId } from "../../base/ids.ts";
import { comparePositions, LSN_ZERO, type Position } from "../../base/lsn.ts";
import { whyDataUnknown } from "../../cluster/failover/known-data.ts";
import { isTimelineShort, lostWalIn, missingWalOn } from "../../cluster/failover/lost-commits.ts";
import { positionOf } from "../../cluster/observation.ts";
import type { UnknownDataReason } from "../../cluster/safety/data-trust.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { isAsyncDurability } from "../../cluster/spec/spec.ts";
import { memberById } from "../../cluster/state.ts";
import { effectiveDelayOf } from "../desired-settings.ts";
import type { MemberView } from "../member-view.ts";
import { type Plan, wait } from "../plan.ts";
import { beganWithRestoredData, relateToHistory } from "../safety/lineage.ts";
import { mayLackCommits } from "../safety/quorum.ts";
import { whyTimelineDiffersFromSource } from "../site/follow-source.ts";
import { keepStandbyClusterData } from "../site/keep-standby-cluster-data.ts";

/** Applies the test of `known-data.ts` to this member's own data. Returns null if the data is known. */
export function whyLocalDataUnknown(view: MemberView): UnknownDataReason | null {
  return whyDataUnknown(view, { ...view, memberId: view.selfId });
}

/**
 * Returns the plan that the member follows instead of replacing its data, or null if the data may be
 * replaced.
 *
 * @param need the reason why the data would be replaced.
 */
export function planToKeepData(view: MemberView, reign: EpochState, need: string): Plan | null {
  if (whyLocalDataUnknown(view) !== null) return awaitOperatorIfDataUnknown(view, reign);
  if (mayReplayLostWal(view) && !isDataReplacementRequested(view, reign))
    return wait("replaying-own-wal", "it may have commits that the primary lacks", "soon");
  // The primary has every commit of a delayed standby, but not the older state of the data that the standby
  // exists to preserve.
  const hasDelayedData = effectiveDelayOf(view) !== null && view.needsClone === null;
  return hasDelayedData
    ? wait("delayed-data-kept", need)
    : keepStandbyClusterData(view, reign, need, divergedWalToSave(view, reign));
}

/**
 * Returns a plan to wait for an operator if the member's data is unknown, because it may be the only copy of
 * something. Returns null if the data is known, or if an operator has already decided about it.
 *
 * Data that guacamole itself restored can be restored again from the backup. So it waits only if the member
 * has pledged for the present epoch, which is then meant to end in favour of that data.
 */
export function awaitOperatorIfDataUnknown(view: MemberView, reign: EpochState): Plan | null {
  const doubt = whyLocalDataUnknown(view);
  if (doubt === null) return null;
  const isDecided =
    doubt.kind === "restored"
      ? view.promises.pledgedEpoch < reign.epoch
      : isDataReplacementRequested(view, reign) || hasAppointedRestoredData(view, reign);
  const reason = doubt.kind === "kept" ? "lost-commits-kept" : "restored";
  return isDecided ? null : wait(reason, view.foundRestore?.problem ?? doubt.why);
}

/**
 * Checks whether the server is still replaying WAL that may turn out to have lost commits. Until its replay
 * has shown that, its data must neither be replaced nor get WAL of the primary's timeline.
 */
export function mayReplayLostWal(view: MemberView): boolean {
  const { state, selfId: memberId, postgres, reach, needsClone } = view;
  const isReplaying =
    postgres.kind === "starting"
      ? postgres.isWaitingForWal !== true
      : postgres.kind === "standby" && postgres.damagedAtLsn === undefined;
  const end = positionOf(postgres) ?? reach;
  if (!isReplaying || end === undefined || needsClone !== null) return false;
  if (postgres.kind === "standby" && postgres.replayedLsn >= end.lsn) return false;
  // The files' timeline is that of the newest history file, which may be the primary's already.
  const consistentAt = postgres.kind === "starting" ? postgres.recovery?.consistentAt : undefined;
  return [end, consistentAt ?? end].some(
    ({ timeline, lsn }) => lsn > (missingWalOn(state, { ...view, memberId }, timeline)?.afterLsn ?? lsn),
  );
}

/**
 * Returns the timeline on which a stopped server must stay because it has lost commits, or null if it may
 * follow the newest one. The server may have fetched the primary's history file before the loss was seen.
 * With that file PostgreSQL would refuse to start, or leave the timeline before those commits.
 */
export function keptTimelineOf(view: MemberView): TimelineId | null {
  const { state, selfId: memberId, postgres } = view;
  const data = { ...view, memberId };
  const lost = lostWalIn(state, data);
  if (lost !== null) return lost.position.timeline;
  // The server may have stopped before the leader recorded its data. Its pledge then shows what it has.
  const { name, noted } = memberById(state, memberId) ?? {};
  const record = state.failovers?.findLast(({ to }) => to !== null);
  const pledged = record?.positions.find(({ member }) => member === name)?.position;
  if (pledged == null || postgres.kind !== "stopped" || postgres.timeline > pledged.timeline) return null;
  const missing = missingWalOn(state, data, pledged.timeline);
  const hasFollowed = noted?.position.epoch === record?.nextEpoch || record?.to === name;
  const isBeyond = missing !== null && isTimelineShort(missing) && pledged.lsn > missing.afterLsn;
  return isBeyond && !hasFollowed ? pledged.timeline : null;
}

/**
 * Returns the position from which a clone must save the member's WAL, as a rewind does. Under a lease the
 * member may have acknowledged commits that the primary lacks. Returns null if there is no such WAL to save.
 */
export function divergedWalToSave(view: MemberView, reign: EpochState): Position | null {
  const { postgres, confirmedWal } = view;
  const controlEnd = walEndOnControlTimeline(view);
  const walEnd = positionOf(postgres) ?? view.reach ?? controlEnd;
  const mayLoseCommits = hasOtherSite(view) || isAsyncDurability(view.state.spec) || mayLackCommits(reign);
  if (
    !mayLoseCommits ||
    walEnd === undefined ||
    whyLocalDataUnknown(view) !== null ||
    isDataReplacementRequested(view, reign)
  )
    return null;
  // Only `confirmedWal` knows of WAL beyond a gap. It is outdated once replay has left its timeline.
  const isCurrent = confirmedWal != null && confirmedWal.timeline >= (controlEnd ?? walEnd).timeline;
  const ends = [walEnd, controlEnd, isCurrent ? confirmedWal : undefined].filter((end) => end !== undefined);
  // The WAL of later timelines is saved too, so the earliest divergence covers the others.
  return ends.flatMap((end) => divergenceOf(view, reign, end) ?? []).sort(comparePositions)[0] ?? null;
}

/**
 * Returns where the WAL of a stopped or starting server ends at most, if all of it is on the timeline of its
 * control file. `reach` has the timeline of the newest history file, to which replay may never have got.
 */
function walEndOnControlTimeline({ postgres, reach }: MemberView): Position | undefined {
  if (postgres.kind === "stopped") return reach && { timeline: postgres.timeline, lsn: reach.lsn };
  const consistentAt = postgres.kind === "starting" ? postgres.recovery?.consistentAt : undefined;
  if (consistentAt === undefined || reach === undefined || reach.lsn < consistentAt.lsn) return consistentAt;
  return { timeline: consistentAt.timeline, lsn: reach.lsn };
}

/** Returns the position at which WAL that ends at `walEnd` leaves the epoch's history, or null if it does not. */
function divergenceOf(view: MemberView, reign: EpochState, walEnd: Position): Position | null {
  const relation = relateToHistory(
    { timeline: walEnd.timeline, replayedLsn: walEnd.lsn, promises: view.promises },
    reign,
  );
  if (relation.kind === "alien" || whyTimelineDiffersFromSource(view, walEnd.timeline) !== null)
    return endOfSharedHistory(view, reign, walEnd) ?? { timeline: walEnd.timeline, lsn: LSN_ZERO };
  return relation.kind === "forked" ? { timeline: relation.timeline, lsn: relation.atLsn } : null;
}

/**
 * Checks whether this cluster is a standby cluster or is linked to one. The site that accepts writes counts
 * too: a member that was away may still have a WAL history that this site has given up.
 */
function hasOtherSite({ state }: MemberView): boolean {
  return state.following != null || state.link != null;
}

/**
 * Returns the position at which the primary's history left the last timeline that this member shares with it.
 * A site may have acknowledged commits on each of the member's later timelines. Returns null if there is no
 * other site, or no earlier timeline.
 */
function endOfSharedHistory(view: MemberView, reign: EpochState, walEnd: Position): Position | null {
  if (!hasOtherSite(view)) return null;
  const { promises } = view;
  const earlierTimelines =
    reign.lineage?.ancestors.filter(({ timeline }) => timeline < walEnd.timeline) ?? [];
  const isShared = ({ timeline }: Pick<Position, "timeline">) =>
    relateToHistory({ timeline, replayedLsn: LSN_ZERO, promises }, reign).kind !== "alien";
  // If no timeline is known to be shared, the oldest one is taken, so that all WAL after it is saved.
  const lastShared = earlierTimelines.findLast(isShared) ?? earlierTimelines[0];
  return lastShared === undefined ? null : { timeline: lastShared.timeline, lsn: lastShared.endLsn };
}

/**
 * Checks whether an operator has asked for this member's data to be replaced, and the member is not the
 * primary.
 */
function isDataReplacementRequested({ state, selfId }: MemberView, reign: EpochState): boolean {
  return reign.primaryId !== selfId && memberById(state, selfId)?.data === "replace";
}

/**
 * Checks whether the epoch is meant to begin with exactly the restored data that this member has now. The
 * position is compared because somebody may have restored other data since the appointment, or the same data
 * again after the promotion.
 */
function hasAppointedRestoredData({ selfId, postgres, promises }: MemberView, reign: EpochState): boolean {
  if (reign.primaryId !== selfId || !beganWithRestoredData(reign) || postgres.kind !== "standby")
    return false;
  if (promises.walEpoch === reign.epoch) return false;
  return reign.appointedAt?.timeline === postgres.timeline && reign.appointedAt.lsn === postgres.receivedLsn;
}
