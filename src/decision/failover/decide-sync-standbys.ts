/**
 * Adapts the primary's synchronous standbys to the standbys that are available, one step at a time. A *rule*
 * is one value of `synchronous_standby_names`: a set of standbys, and the number k of them that must flush
 * each commit.
 *
 * This file chooses the next rule. `safety/settle-rule.ts` decides when it may replace the earlier ones.
 */

import type { MemberId } from "../../base/ids.ts";
import {
  isCascaded,
  isInOtherZone,
  isNeverSynchronous,
  isReserveStandby,
} from "../../cluster/failover/non-synchronous-standbys.ts";
import { idleHeartbeatExtraMsOf } from "../../cluster/failover/timeouts.ts";
import type { Member } from "../../cluster/member.ts";
import type { PrimaryStatus } from "../../cluster/observation.ts";
import {
  type EpochState,
  LEASED_SYNC_STANDBYS,
  type SyncStandbys,
} from "../../cluster/safety/epoch-state.ts";
import { withoutStuckStandbys } from "../../cluster/safety/writable.ts";
import {
  isAsyncDurability,
  mayDegradeQuorum,
  prefersCrossZoneStandbys,
  synchronousStandbysOf,
} from "../../cluster/spec/spec.ts";
import { type ClusterState, memberById } from "../../cluster/state.ts";
import { type ClusterDecision, hold, propose } from "../cluster-decision.ts";
import {
  type ClusterView,
  couldPledge,
  dataMembers,
  dataMembersThatShouldRun,
  hasMajority,
  hasRecentContact,
  isAboutToBeRecloned,
  msSinceContact,
  responsiveStandbyOf,
  stayingDataMembers,
} from "../cluster-view.ts";
import type { Reason } from "../reasons.ts";
import {
  connectionOf,
  connectionsOf,
  followsEpoch,
  hasDuplicateApplicationName,
  mayReplacePendingRule,
  settleRule,
} from "../safety/settle-rule.ts";
import { hasDiskProblem } from "./suspicion.ts";

/** Returns the leader's next decision about the synchronous standbys, or null if they need no change. */
export function decideSyncStandbys(
  view: ClusterView,
  reign: EpochState,
  primary: PrimaryStatus,
): ClusterDecision | null {
  const isUnsettled = reign.pendingCohort !== null || reign.inheritedRules.length > 0;
  if (isUnsettled) {
    const unsettledRule = reign.pendingCohort ?? reign.cohort;
    return (
      replaceUnsettledRule(view, reign, primary, unsettledRule) ??
      settleRule(view, reign, primary, unsettledRule)
    );
  }
  const step = nextStep(view, reign, primary);
  if (step === null) return null;
  if (step.cohort === null) return hold(step.reason);
  return propose({ kind: "change-cohort", epoch: reign.epoch, cohort: step.cohort }, step.reason);
}

/** One change of the synchronous standbys. If `cohort` is null, the leader holds with `reason` instead. */
interface SyncStandbysStep {
  readonly cohort: SyncStandbys | null;
  readonly reason: Reason;
}

function nextStep(view: ClusterView, reign: EpochState, primary: PrimaryStatus): SyncStandbysStep | null {
  const synchronousStandbys = synchronousStandbysOf(view.state.spec);
  const { standbyIds, k } = reign.cohort;
  const sharedNameIds = standbyIds.filter((id) =>
    connectionsOf(view, primary, id).some(hasDuplicateApplicationName),
  );
  if (sharedNameIds.length > 0) {
    // Another connection uses this standby's name, so any server could acknowledge commits under that name.
    // The standby is removed even if commits then have to wait.
    const remainingIds = standbyIds.filter((id) => !sharedNameIds.includes(id));
    const reducedK = mayDegradeQuorum(view.state.spec) ? Math.min(k, remainingIds.length) : k;
    return { cohort: { standbyIds: remainingIds, k: reducedK }, reason: "cohort-name-shared" };
  }
  const isStreaming = ({ id }: Member) =>
    connectionOf(view, primary, id)?.state === "streaming" && hasRecentContact(view, id);
  const keepsUp = (member: Member) => isStreaming(member) && !isStuck(view, primary, member.id);
  // If k may be reduced, a stalled standby counts as missing at once, so that commits do not wait until its
  // heartbeat timeout expires.
  const isAvailable = areCommitsStalled(view, primary) ? keepsUp : isStreaming;
  const streamingIds = dataMembers(view.state)
    .filter(isAvailable)
    .map(({ id }) => id);
  const eligibleIds = dataMembersThatShouldRun(view.state)
    .filter(
      (member) =>
        keepsUp(member) && !isNeverSynchronous(view.state, member) && followsEpoch(view, reign, member.id),
    )
    // A standby that is about to be cloned does not join. Its clone's source may be a standby that lacks the
    // commits that it would acknowledge from now on (F1).
    .filter(({ id }) => standbyIds.includes(id) || !isAboutToBeRecloned(view, id))
    .map(({ id }) => id);
  const pledgeableIds = eligibleIds.filter((id) => canHelpFailover(view, id));
  const otherZoneIds = pledgeableIds.filter((id) => {
    const member = memberById(view.state, id);
    return member !== undefined && isInOtherZone(view.state, reign.primaryId, member);
  });
  const withoutCascaded = (ids: readonly MemberId[]) =>
    ids.filter((id) => !isCascadedStandby(view, reign, id));
  // Some standbys are used only if there are too few others, since each is still better than none:
  // - A standby that could not pledge would delay the next failover.
  // - If it alone had the last commits, an unfit standby would win that failover, and one that may not become
  //   the primary would hold it.
  // - A standby in the primary's zone may be lost together with the primary.
  // - A standby that should stream from another standby would load a slow network link.
  const setsByZone = prefersCrossZoneStandbys(view.state.spec)
    ? [otherZoneIds, pledgeableIds]
    : [pledgeableIds];
  const reserveIds = dataMembers(view.state)
    .filter((member) => isReserveStandby(view, member, view.observations.get(member.id)?.status))
    .map(({ id }) => id);
  const withoutReserve = (ids: readonly MemberId[]) => {
    const others = ids.filter((id) => !reserveIds.includes(id));
    // A reserve standby joins through the Raft log. So it stays if the loss that calls for it would cost the majority.
    const canJoinLater =
      others.length > synchronousStandbys || others.every((id) => hasMajority(view, new Set([id])));
    return canJoinLater ? others : ids;
  };
  const setsByFitness = needsReserveStandbys(view.state)
    ? setsByZone
    : setsByZone.flatMap((ids) => [withoutReserve(ids), ids]);
  const setsByPreference = setsByFitness.flatMap((ids) => [withoutCascaded(ids), ids]);
  const wantedIds = setsByPreference.find(({ length }) => length >= synchronousStandbys) ?? eligibleIds;
  const leaseChange = replicationModeStep(view, reign, wantedIds);
  if (leaseChange !== "as-it-is") return leaseChange;

  const added = wantedIds.find((id) => !standbyIds.includes(id));
  if (added !== undefined)
    return { cohort: { standbyIds: [...standbyIds, added].sort(), k }, reason: "cohort-growing" };

  // k grows only as far as standbys are streaming, because only those can acknowledge. A larger k would undo
  // the reduction that `degrade` has just allowed.
  const presentIds = standbyIds.filter((id) => wantedIds.includes(id));
  // With `degrade`, a slow standby does not raise k either, even while it advances. The next commit would
  // only reduce k again.
  const reliableIds = presentIds.filter(
    (id) => !mayDegradeQuorum(view.state.spec) || connectionOf(view, primary, id)?.isSlow !== true,
  );
  if (k < Math.min(synchronousStandbys, reliableIds.length))
    return { cohort: { standbyIds, k: k + 1 }, reason: "cohort-strengthening" };
  if (k > synchronousStandbys) return { cohort: { standbyIds, k: k - 1 }, reason: "cohort-easing" };

  // A WAL receiver that waits for its disk does not stop, so a failover would wait for that standby's pledge.
  const isHeldByDisk = (id: MemberId) => isStuck(view, primary, id) && hasDiskProblem(view, id);
  const unwantedId = standbyIds.find(
    (id) => !wantedIds.includes(id) && (eligibleIds.includes(id) || isHeldByDisk(id)),
  );
  if (unwantedId !== undefined && k > 0 && presentIds.length >= k)
    return {
      cohort: { standbyIds: standbyIds.filter((id) => id !== unwantedId), k },
      reason: "cohort-replacing",
    };

  // A standby can be cloned from a backup or from another standby only once no set of synchronous standbys
  // names it (`replication/clone-from-backup.ts`, `clone-source.ts`).
  const isToBeCloned = (id: MemberId) => view.observations.get(id)?.status.reason === "leaving-cohort";
  const toBeClonedId = standbyIds.find(isToBeCloned);
  if (toBeClonedId !== undefined && presentIds.filter((id) => id !== toBeClonedId).length >= k)
    return {
      cohort: { standbyIds: standbyIds.filter((id) => id !== toBeClonedId), k },
      reason: "cohort-releasing",
    };

  const release = standbyRemovalStep(view, reign, wantedIds.length);
  if (release !== null && release.cohort !== null) return release;

  // While enough other standbys stream, a missing standby may stay if it runs and its member responds. It is
  // only reconnecting, and in a failover it can still pledge to stop receiving WAL and report its position.
  const missingIds = standbyIds.filter((id) => !streamingIds.includes(id));
  // Only the standbys that the rule names can acknowledge, so other streaming standbys do not count.
  const isEnough = standbyIds.length - missingIds.length >= k;
  const lostId = isEnough ? missingIds.find((id) => responsiveStandbyOf(view, id) === null) : missingIds[0];
  if (lostId === undefined && release === null && !isEnough && standbyIds.length < k) {
    return mayDegradeQuorum(view.state.spec) && k > 0
      ? { cohort: { standbyIds, k: k - 1 }, reason: "cohort-weakening" }
      : { cohort: null, reason: "quorum-lost" };
  }
  if (lostId === undefined) return release;
  const left = standbyIds.filter((id) => id !== lostId);
  if (isEnough) return { cohort: { standbyIds: left, k }, reason: "cohort-shrinking" };
  if (!mayDegradeQuorum(view.state.spec) || k === 0) return { cohort: null, reason: "quorum-lost" };
  return { cohort: { standbyIds, k: k - 1 }, reason: "cohort-weakening" };
}

/**
 * Checks whether reserve standbys must be synchronous too. A rolling restart needs them because it stops one
 * standby after the other, and an initialization finishes only when all standbys acknowledge.
 */
function needsReserveStandbys({ restart, operations }: ClusterState): boolean {
  return (
    restart != null || operations.some(({ kind, status }) => kind === "initialize" && status === "running")
  );
}

/**
 * Checks whether the standby could help to end this epoch: it could pledge, and none of its disks is full.
 */
function canHelpFailover(view: ClusterView, id: MemberId): boolean {
  const disks = view.observations.get(id)?.status.disks ?? [];
  return couldPledge(view, id) && !disks.some(({ isFull }) => isFull);
}

/** How long a commit may wait, or a standby may make no progress, before k is reduced. */
export const COMMIT_STALL_MS = 400;

/** Checks whether a commit has waited for `COMMIT_STALL_MS`, and the settings allow reducing k. */
function areCommitsStalled(view: ClusterView, { commitWaitMs = null }: PrimaryStatus): boolean {
  return mayDegradeQuorum(view.state.spec) && commitWaitMs !== null && commitWaitMs >= COMMIT_STALL_MS;
}

/**
 * Checks whether the standby has lacked WAL for `COMMIT_STALL_MS` without flushing any. While commits are stalled, a
 * standby whose member has just stopped responding counts as stuck too.
 */
function isStuck(view: ClusterView, primary: PrimaryStatus, id: MemberId): boolean {
  const stuckMs = connectionOf(view, primary, id)?.stuckMs ?? 0;
  const isSilent =
    msSinceContact(view, id) >= COMMIT_STALL_MS + idleHeartbeatExtraMsOf(view.state.spec.timing);
  return stuckMs >= COMMIT_STALL_MS || (areCommitsStalled(view, primary) && isSilent);
}

/**
 * Returns the step that switches between asynchronous replication under a lease and synchronous replication.
 * Returns null if the lease is in effect as configured, and `as-it-is` if no lease is involved.
 */
function replicationModeStep(
  view: ClusterView,
  reign: EpochState,
  wantedIds: readonly MemberId[],
): SyncStandbysStep | null | "as-it-is" {
  const { spec } = view.state;
  const hasLease = reign.cohort.isLeased === true;
  if (isAsyncDurability(spec))
    return hasLease ? null : { cohort: LEASED_SYNC_STANDBYS, reason: "cohort-leasing" };
  if (!hasLease) return "as-it-is";
  const standbyIds = [...wantedIds].filter((id) => id !== reign.primaryId).sort();
  const k = Math.min(synchronousStandbysOf(spec), standbyIds.length);
  const isAlone = stayingStandbyIds(view, reign).length === 0;
  if (k === 0 && !isAlone && !mayDegradeQuorum(spec)) return { cohort: null, reason: "quorum-lost" };
  return { cohort: { standbyIds, k }, reason: "cohort-leaving-lease" };
}

/**
 * Returns one step towards a rule without the members that are being removed, were left behind by a recovery,
 * are to be stopped, or must not be synchronous. Returns null if the rule names no such member.
 *
 * If enough remaining members could acknowledge commits, the removal waits until enough of them do. If too
 * few members remain at all, k is reduced whatever `onQuorumLoss` says, because whoever requested the removal
 * accepted that. For a stop, k is reduced only if the settings allow it.
 */
function standbyRemovalStep(
  view: ClusterView,
  reign: EpochState,
  streamingCount: number,
): SyncStandbysStep | null {
  const { standbyIds, k } = reign.cohort;
  const remainingStandbyIds = stayingStandbyIds(view, reign);
  const leavingId =
    standbyIds.find((id) => !remainingStandbyIds.includes(id)) ??
    standbyIds.find((id) => !mayBeSynchronous(view, id));
  if (leavingId === undefined) return null;
  if (streamingCount >= k) {
    const remainingIds = standbyIds.filter((id) => id !== leavingId);
    return {
      cohort: { standbyIds: remainingIds, k: Math.min(k, remainingIds.length) },
      reason: "cohort-releasing",
    };
  }
  const isStopped = memberById(view.state, leavingId)?.stopped !== undefined;
  if (remainingStandbyIds.length < k || (isStopped && mayDegradeQuorum(view.state.spec)))
    return { cohort: { standbyIds, k: k - 1 }, reason: "cohort-releasing" };
  return { cohort: null, reason: "removal-would-block" };
}

/**
 * Replaces a rule that is not settled yet if too few of its standbys stream. Those standbys may be lost for
 * good, and no other step is possible until the rule is settled. Returns null if the rule can stay.
 *
 * Other standbys that do stream are added to the rule. If there are none, k is reduced, provided that the
 * settings allow it or that too few members remain.
 */
function replaceUnsettledRule(
  view: ClusterView,
  reign: EpochState,
  primary: PrimaryStatus,
  { standbyIds, k }: SyncStandbys,
): ClusterDecision | null {
  const { spec } = view.state;
  const change = (cohort: SyncStandbys, reason: Reason) =>
    mayReplacePendingRule(view, reign, primary, cohort)
      ? propose({ kind: "change-cohort", epoch: reign.epoch, cohort }, reason)
      : null;
  // If k may be reduced, stalled commits do not wait for a stuck standby, just as under a settled rule. The
  // first rule after a failover is exempt, so that the standbys get time to connect.
  const isUrgent = reign.pendingCohort !== null && areCommitsStalled(view, primary);
  // A standby that stores no WAL never settles the rule, so it must not keep the others out.
  const working = withoutStuckStandbys(primary);
  const isStreaming = (id: MemberId) =>
    connectionOf(view, working, id)?.state === "streaming" && !(isUrgent && isStuck(view, primary, id));
  if (standbyIds.filter(isStreaming).length >= k) return null;
  const remainingStandbyIds = stayingStandbyIds(view, reign);
  const canRuleBeMet = standbyIds.filter((id) => remainingStandbyIds.includes(id)).length >= k;
  const mayJoin = (id: MemberId) =>
    !canRuleBeMet || (mayBeSynchronous(view, id) && !isAboutToBeRecloned(view, id));
  const added = remainingStandbyIds.filter(
    (id) => !standbyIds.includes(id) && isStreaming(id) && followsEpoch(view, reign, id) && mayJoin(id),
  );
  if (added.length > 0) return change({ standbyIds: [...standbyIds, ...added].sort(), k }, "cohort-growing");
  if (remainingStandbyIds.length < k) return change({ standbyIds, k: k - 1 }, "cohort-releasing");
  // A standby that runs, and whose member responds, is only reconnecting. But `degrade` does not wait for ever
  // under a first rule, since a firewall or a full disk may keep that standby from streaming.
  const isOverdue = reign.pendingCohort === null && mayDegradeQuorum(spec) && primary.isEstablished === true;
  const expectedIds = standbyIds.filter(
    (id) => isStreaming(id) || (!isUrgent && !isOverdue && responsiveStandbyOf(view, id) !== null),
  );
  if (expectedIds.length >= k) return null;
  if (isAsyncDurability(spec)) return change(LEASED_SYNC_STANDBYS, "cohort-leasing");
  return mayDegradeQuorum(spec) || k > synchronousStandbysOf(spec)
    ? change({ standbyIds, k: k - 1 }, "cohort-weakening")
    : hold("quorum-lost");
}

function isCascadedStandby({ state }: ClusterView, { primaryId }: EpochState, id: MemberId): boolean {
  const member = memberById(state, id);
  return member !== undefined && isCascaded(state, primaryId, member);
}

/**
 * Checks that neither the member's tags, nor an apply delay, nor an operator's stop keep it from being a
 * synchronous standby.
 */
function mayBeSynchronous(view: ClusterView, id: MemberId): boolean {
  const member = memberById(view.state, id);
  return member !== undefined && !isNeverSynchronous(view.state, member) && member.stopped === undefined;
}

/** Returns the members with PostgreSQL, other than the primary, that are not being removed. */
function stayingStandbyIds(view: ClusterView, reign: EpochState): readonly MemberId[] {
  return stayingDataMembers(view.state)
    .map(({ id }) => id)
    .filter((id) => id !== reign.primaryId);
}
