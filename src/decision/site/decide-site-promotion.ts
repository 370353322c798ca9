/**
 * Chooses the first primary of a standby cluster that is being promoted (`roadmap/0025-second-site.md`).
 *
 * A promotion works like a failover: the members pledge to receive no more WAL from the source, and one of
 * them is chosen as successor. The successor must have WAL up to the position that the promotion requires.
 */
import type { MemberId } from "../../base/ids.ts";
import { formatPosition } from "../../base/lsn.ts";
import { isNeverSynchronous } from "../../cluster/failover/non-synchronous-standbys.ts";
import { LEASED_SYNC_STANDBYS } from "../../cluster/safety/epoch-state.ts";
import { compareWal } from "../../cluster/safety/timelines.ts";
import { slotsOfTakenOffer, syncsSlotsBetweenSites } from "../../cluster/site/carried-slots.ts";
import { sourceEpochStateOf } from "../../cluster/site/source-epoch.ts";
import type { PendingPromotion, StandbyClusterState } from "../../cluster/site/standby-cluster.ts";
import { isAsyncDurability, mayDegradeQuorum, synchronousStandbysOf } from "../../cluster/spec/spec.ts";
import { memberName } from "../../cluster/state.ts";
import { type ClusterDecision, hold, propose } from "../cluster-decision.ts";
import {
  type ClusterView,
  dataMembersThatShouldRun,
  hasRecentContact,
  responsiveStandbyOf,
} from "../cluster-view.ts";
import { byBestSuccessor, pledgedCandidates } from "../failover/candidate.ts";
import { SYNC_STANDBY_PLEDGE_WAIT_MS_MAX } from "../failover/grace-periods.ts";
import { awaitReplayOf } from "../failover/holds.ts";
import { hasSlotsToDrop } from "./copy-slots.ts";

/**
 * How long the leader waits for the pledge of a responsive standby that may have more WAL than the others, or
 * be a better primary.
 */
const PLEDGE_WAIT_MS_MAX = 4_000;

/**
 * How long the leader waits for the standby leader if that has logical slots to transfer, or restarts to drop
 * them.
 */
const STANDBY_LEADER_WAIT_MS_MAX = 30_000;

/**
 * Checks whether the member still has logical slots to drop, which takes a restart. This happens if it
 * pledged while its server was starting.
 */
function mustRestartToDropSlots(view: ClusterView, id: MemberId): boolean {
  const standby = responsiveStandbyOf(view, id);
  return standby !== null && hasSlotsToDrop(view.state, id, standby);
}

/** Checks whether the member is responsive, and its server is running or about to run. */
function isRunningOrStarting(view: ClusterView, id: MemberId): boolean {
  const status = view.observations.get(id)?.status;
  const isRebuildingData = status?.work != null && status.work.kind !== "start";
  return hasRecentContact(view, id) && status?.startProblem === undefined && !isRebuildingData;
}

/**
 * Chooses the first primary of a standby cluster: among the members that have pledged, the one with the most
 * WAL.
 */
export function decideSitePromotion(
  view: ClusterView,
  following: StandbyClusterState,
  promotion: PendingPromotion,
): ClusterDecision {
  const { state, nowMs } = view;
  const { spec } = state;
  const members = dataMembersThatShouldRun(state);
  const pledgedMembers = pledgedCandidates(
    view,
    sourceEpochStateOf(state, following),
    members.map(({ id }) => id),
  )
    .filter(({ memberId }) => !mustRestartToDropSlots(view, memberId))
    .toSorted(byBestSuccessor);
  const [furthest] = pledgedMembers;
  if (
    promotion.isLast === true &&
    furthest !== undefined &&
    compareWal(furthest.position, promotion.position) > 0
  ) {
    const reason = `the source has written again after ${formatPosition(promotion.position)}, so this site continues to replicate from it`;
    return propose({ kind: "abort-promotion", operationId: promotion.operationId, reason }, "source-moved");
  }
  const eligibleMembers = pledgedMembers.filter(
    ({ position, isEligible }) => compareWal(position, promotion.position) >= 0 && isEligible,
  );
  // If a loss was accepted, each further byte of WAL may be a commit, so a member's fitness only breaks ties.
  const best =
    (promotion.loss === null ? eligibleMembers.find(({ isUnfit }) => !isUnfit) : undefined) ??
    eligibleMembers[0];
  // Only the standby leader has the logical slots. If it fails at this moment, writes resume without the
  // slots, and the site switchover reports their loss.
  const hasSlots = slotsOfTakenOffer(state).length > 0;
  const standbyLeader = hasSlots
    ? eligibleMembers.find(({ memberId }) => memberId === following.headId)
    : undefined;
  const chosen = standbyLeader ?? best;
  const unpledgedMembers = members.filter(
    ({ id }) => !pledgedMembers.some(({ memberId }) => memberId === id),
  );
  if (chosen === undefined)
    return hold(
      "promotion-waiting",
      `for WAL up to ${formatPosition(promotion.position)}; missing: ${unpledgedMembers.map(({ name }) => name).join(", ") || "nobody"}`,
    );

  const standbyLeaderUntilMs = (view.fenceSinceMs ?? nowMs) + STANDBY_LEADER_WAIT_MS_MAX;
  const isStandbyLeaderMissing = unpledgedMembers.some(({ id }) => id === following.headId);
  // A standby leader that restarts to drop its slot copies may have more WAL than all other members.
  const mayRestart =
    promotion.loss !== null && syncsSlotsBetweenSites(state) && isRunningOrStarting(view, following.headId);
  const isStandbyLeaderAwaited = hasSlots || mayRestart;
  if (isStandbyLeaderMissing && isStandbyLeaderAwaited && nowMs < standbyLeaderUntilMs)
    return hold("promotion-waiting", `for ${memberName(state, following.headId)}`, standbyLeaderUntilMs);

  const { leasedId } = following;
  if (
    leasedId !== undefined &&
    nowMs < view.leaseUntilMs &&
    !pledgedMembers.some(({ memberId }) => memberId === leasedId)
  )
    return hold("waiting-for-lease-end", memberName(state, leasedId), view.leaseUntilMs);

  const syncCandidates = members.filter(
    (member) => member.id !== chosen.memberId && !isNeverSynchronous(state, member),
  );
  const standbyIds = syncCandidates
    .filter((member) => !unpledgedMembers.includes(member))
    .map(({ id }) => id)
    .sort();
  const k = Math.min(synchronousStandbysOf(spec), syncCandidates.length);
  const mayFindBetterSuccessor = promotion.loss !== null || (chosen.isUnfit && standbyLeader === undefined);
  const waitMs = mayFindBetterSuccessor
    ? PLEDGE_WAIT_MS_MAX
    : standbyIds.length < k
      ? SYNC_STANDBY_PLEDGE_WAIT_MS_MAX
      : 0;
  const untilMs = (view.fenceSinceMs ?? nowMs) + waitMs;
  if (nowMs < untilMs && unpledgedMembers.some(({ id }) => responsiveStandbyOf(view, id) !== null))
    return hold("standbys-pledging", memberName(state, chosen.memberId), untilMs);
  if (chosen.isReplayUnproven && promotion.loss === null) return awaitReplayOf(view, chosen.memberId);

  const { memberId, position, timelines } = chosen;
  return propose(
    {
      kind: "appoint",
      memberId,
      previousEpoch: following.epoch,
      cohort: isAsyncDurability(spec)
        ? LEASED_SYNC_STANDBYS
        : { standbyIds, k: mayDegradeQuorum(spec) ? Math.min(k, standbyIds.length) : k },
      position: { timeline: position.timeline, lsn: position.lsn },
      timelines,
      reason: "site-promoted",
      passedOver: [],
    },
    "site-promoted",
  );
}
