/**
 * Decides what a member does with its own PostgreSQL. The decision is a pure function of the cluster state
 * and the member's observations. Each call returns the next step, and nothing is remembered between calls.
 *
 * PostgreSQL always starts as a standby, and only an appointment for the newest epoch (a primary's term of
 * office) makes it the primary (invariant F4). The one exception is a primary that has shut down cleanly,
 * which can keep its appointment. Fencing comes before ordinary work: the member first pledges on disk to
 * accept no more WAL of a fenced epoch, and stops a primary that is not appointed.
 *
 * `roadmap/0002-failover.md` defines the invariants that the comments cite.
 */

import { unreachable } from "../base/assert.ts";
import { formatLsn, type Lsn } from "../base/lsn.ts";
import { timelinesToSkip } from "../cluster/backup/histories.ts";
import { failureTimeoutsOf } from "../cluster/failover/timeouts.ts";
import { receivesWal } from "../cluster/managed-settings.ts";
import { isDataToBeReplaced } from "../cluster/member.ts";
import type { PostgresStatus, StandbyStatus } from "../cluster/observation.ts";
import { type EpochState, epochFieldsOf } from "../cluster/safety/epoch-state.ts";
import { memberById } from "../cluster/state.ts";
import { decideForeignData, decidePrimaryAdoption, isAdoptingPrimary } from "./adopt/decide-existing.ts";
import { decideClone, isPrimaryReadyAsCopySource } from "./decide-clone.ts";
import {
  decideDamagedWal,
  decideFollow,
  decideMissingWal,
  decideOwnWalReplay,
  disconnect,
  disconnectDiverged,
  isFollowing,
  planFollowing,
} from "./decide-follow.ts";
import { decidePrimary } from "./decide-primary.ts";
import { effectiveDelayOf, followingSettings, primarySettings, standbySettings } from "./desired-settings.ts";
import { decideAwaitedReplay } from "./failover/awaited-replay.ts";
import {
  awaitOperatorIfDataUnknown,
  keptTimelineOf,
  mayReplayLostWal,
  planToKeepData,
  whyLocalDataUnknown,
} from "./failover/data-gate.ts";
import { decideRefusingStandby, isNeededForCommits } from "./failover/decide-refusing-server.ts";
import { isRestartFirst } from "./failover/restart-first.ts";
import { shouldKeepPrimaryAfterUpgrade } from "./major-upgrade/awaited-primary.ts";
import { decideSystemIdMismatch } from "./major-upgrade/other-system.ts";
import { decideUpgradeStop, withUpgradeWork } from "./major-upgrade/upgrade-member.ts";
import type { MemberView } from "./member-view.ts";
import { unlessShuttingDown } from "./members/decide-host-shutdown.ts";
import { decideStoppedMember } from "./members/decide-stopped-member.ts";
import { decideLeaving, isFreeToLeave } from "./members/leaving-member.ts";
import {
  decideRestartInPlace,
  decideSwitchoverStop,
  isDueForRestart,
  restartStandby,
  stopUnresponsiveStandby,
} from "./members/planned-stops.ts";
import { withRemedyBackoff } from "./members/remedy-backoff.ts";
import { decideOwnResume } from "./members/resume.ts";
import { decideSurvivingPrimary } from "./members/surviving-primary.ts";
import { act, type Plan, wait } from "./plan.ts";
import type { Reason } from "./reasons.ts";
import { decideBlockedReplay, isReplayBlocked } from "./replication/blocked-replay.ts";
import { decideAbortBackupClone } from "./replication/clone-from-backup.ts";
import { CLONE_REASONS } from "./replication/clone-reasons.ts";
import { mayCommitsWait } from "./replication/failed-copies.ts";
import { decideLowLimits } from "./replication/low-limits.ts";
import { missingWalOf } from "./replication/missing-wal.ts";
import {
  mayRefetchDamage,
  mustReplayPossiblyZeroedWal,
  restartIfProgramReplaced,
  whyDivergedBeyondGap,
  whyNeverConsistent,
} from "./replication/stuck-standby.ts";
import { relateRecoveringServer, relateToHistory } from "./safety/lineage.ts";
import { decideFencing, decideStalledSupervisor, isAppointed } from "./safety/member-fencing.ts";
import { decidePromotion } from "./safety/promote-member.ts";
import { isConfigured, proveStandbyRule } from "./safety/rule-settings.ts";
import { mayHaveWalBeyondFork } from "./safety/upstream-gate.ts";
import { decideFinishedReclone, decideStandbyLeaderReclone } from "./site/decide-major-reclone.ts";
import { decideDropStaleSlots } from "./site/drop-stale-slots.ts";
import {
  decideStandbyClusterPledge,
  withFastPollingDuringOffer,
  withSourceAsPrimary,
  withWhyNoWalArrives,
} from "./site/follow-source.ts";

type StartingStatus = Extract<PostgresStatus, { kind: "starting" }>;

export function decideMember(originalView: MemberView): Plan {
  const view = withSourceAsPrimary(originalView);
  const isCloneRequested = isDataToBeReplaced(
    memberById(view.state, view.selfId),
    view.promises.dataId,
    view.hasAside,
  );
  const plan = withRemedyBackoff(decideServer(view), isCloneRequested ? null : view.triedRemedy);
  return withUpgradeWork(view, unlessShuttingDown(view, plan));
}

function decideServer(view: MemberView): Plan {
  const { state, postgres } = view;
  if (postgres.kind === "witness") return wait("witness");
  if (postgres.kind === "unknown")
    return decideStalledSupervisor(view, postgres) ?? wait("supervisor-unreachable", postgres.detail);
  if (state.initialization === null) return wait("not-initialized");
  // A host that has just joined reads the Raft log from its beginning. Until it reaches the entry that adds
  // this member, it does not know its own settings, such as a replay delay.
  if (![...state.members, ...(state.removed ?? [])].some(({ id }) => id === view.selfId))
    return wait("meeting-others", null, "soon");
  if (isAdoptingPrimary(view)) return decidePrimaryAdoption(view);
  const upgradePlan = decideUpgradeStop(view);
  if (upgradePlan !== null) return upgradePlan;
  // After an interrupted rewind the data directory does not show which cluster it belongs to, and so looks
  // foreign. But the supervisor remembers that the directory needs a clone.
  const isBroken = view.needsClone !== null;
  if (postgres.kind === "foreign" && !isBroken)
    return decideForeignData(view, postgres, isPrimaryReadyAsCopySource);
  const otherDataPlan = decideFinishedReclone(view) ?? decideSystemIdMismatch(view, decideClone);
  if (otherDataPlan !== null) return otherDataPlan;
  if (
    whyLocalDataUnknown(view)?.kind === "without-promises" &&
    memberById(state, view.selfId)?.data === "ready"
  )
    return wait("promises-missing", MISSING_FENCING_STATE_REMEDY);
  const urgentPlan =
    decideDropStaleSlots(view) ??
    decideSurvivingPrimary(view) ??
    decideFencing(view, state.reign !== null && awaitOperatorIfDataUnknown(view, state.reign) !== null) ??
    decideStandbyClusterPledge(view) ??
    decideAbortBackupClone(view);
  if (urgentPlan !== null) return urgentPlan;
  if (isFreeToLeave(view)) return decideLeaving(view);
  const stopPlan =
    decideStoppedMember(view) ?? decideRefusingStandby(view) ?? decideStandbyLeaderReclone(view, decideClone);
  if (stopPlan !== null) return stopPlan;
  switch (postgres.kind) {
    case "absent":
      return decideAbsentData(view);
    case "stopped":
    case "foreign":
      return decideStart(view);
    case "starting":
      return decideRequestedRemedy(view) ?? decideStarting(view, postgres);
    case "unresponsive":
      return decideRequestedRemedy(view) ?? decideUnresponsive(view, postgres.detail);
    case "standby":
      return decideStandby(view, postgres);
    case "primary":
      return decidePrimary(view, postgres);
    default:
      return unreachable(postgres);
  }
}

const MISSING_FENCING_STATE_REMEDY =
  "if the data directory was moved, stop guacamole and 'guacamole supervise' here, move the new PGDATA.guacamole away, put the directory of that name from beside the old data directory in its place, and start guacamole. If it is lost, 'guacamole member reinit NAME' makes a new clone";

/**
 * Carries out a switchover, restart or clone that an operator has requested while the server is `starting` or
 * `unresponsive`. Returns null if nothing is requested, or if the request cannot be carried out now.
 */
function decideRequestedRemedy(view: MemberView): Plan | null {
  const { reign } = view.state;
  if (reign === null || reign.fence !== null || view.instance == null) return null;
  if (reign.primaryId === view.selfId) {
    const isActingPrimary = isAppointed(view) && !view.hasStandbySignal;
    return isActingPrimary ? (decideSwitchoverStop(view, reign) ?? decideRestartInPlace(view, reign)) : null;
  }
  if (isDueForRestart(view, "standby")) return stopUnresponsiveStandby();
  if (whyDataNeedsClone(view) !== CLONE_REASONS.requested) return null;
  const clone = decideClone(view, CLONE_REASONS.requested);
  return clone.actions.length > 0 || clone.reason === "leaving-cohort" || clone.reason === "clone-failed"
    ? clone
    : null;
}

/**
 * How long a standby must be unresponsive before it is restarted, unless the cluster's timeouts are longer.
 */
const HUNG_STANDBY_RESTART_MS_MIN = 10_000;

/** Stops a standby that hangs. A primary that hangs is left running, because the leader decides about it. */
function decideUnresponsive(view: MemberView, detail: string): Plan {
  const isAnotherMemberPrimary = view.state.reign !== null && view.state.reign.primaryId !== view.selfId;
  const { hostMs, serverMs } = failureTimeoutsOf(view.state.spec);
  const isHung = (view.unansweredMs ?? 0) >= Math.max(HUNG_STANDBY_RESTART_MS_MIN, hostMs, serverMs);
  // A delayed standby is not restarted. It may be waiting at a commit whose lock blocks new sessions, and
  // would do the same after a restart.
  if (!isAnotherMemberPrimary || !isHung || effectiveDelayOf(view) !== null || isNeededForCommits(view))
    return wait("not-answering", detail);
  return { ...act("not-answering", { kind: "stop", mode: "immediate" }), detail };
}

/**
 * Checks whether the Raft group was recovered without its primary, so that there is no server to follow or to
 * compare with.
 */
function isRecoveredWithoutPrimary(view: MemberView, reign: EpochState): boolean {
  return view.state.following == null && memberById(view.state, reign.primaryId) === undefined;
}

function decideAbsentData(view: MemberView): Plan {
  const { state, selfId } = view;
  const { initialization, reign } = state;
  if (initialization?.memberId === selfId && state.systemIdentifier === null) {
    return act("initdb", { kind: "initdb", clusterId: state.clusterId, options: initialization.options });
  }
  const mayCreateData = memberById(state, selfId)?.data !== "ready" && reign?.primaryId !== selfId;
  if (!mayCreateData && view.foundRestore != null) return wait("restored", view.foundRestore.problem);
  if (!mayCreateData) return wait("data-directory-missing");
  return decideClone(view, null);
}

/** After this many failed starts in a row, a standby whose data is damaged is cloned again. */
const FAILED_STARTS_MAX = 10;

function decideStart(view: MemberView): Plan {
  const { reign } = view.state;
  const cloneReason = whyDataNeedsClone(view);
  if (cloneReason !== null) return decideClone(view, cloneReason);
  if (reign === null) return wait("initdb-done");
  const isAwaitingOperator = awaitOperatorIfDataUnknown(view, reign) !== null;
  const resume = isAwaitingOperator ? null : decideOwnResume(view, reign);
  if (resume !== null) return resume;
  if (!isAwaitingOperator && mayHinderFailover(view, reign)) return wait("waiting-for-primary");
  const isFollower = reign.primaryId !== view.selfId && reign.fence === null;
  if (isFollower && !isAwaitingOperator && wouldWaitClosed(view, reign)) return wait("waiting-for-primary");
  const isBeyondRepair = view.isDamaged === true && view.failedStarts >= FAILED_STARTS_MAX;
  if (isBeyondRepair && isFollower && isPrimaryReadyAsCopySource(view, reign)) {
    const why = `${CLONE_REASONS.failedStarts} ${view.failedStarts} times while it started`;
    if (planToKeepData(view, reign, why) === null) return decideClone(view, why);
  }
  // If this server has already followed the present primary (after a clone, a rewind or a restart), it may
  // need that primary's WAL to become consistent. Otherwise the server starts without an upstream, so that
  // the end of its own WAL is known before it receives anything.
  const mayReceive =
    isFollower &&
    !isAwaitingOperator &&
    view.promises.walEpoch === reign.epoch &&
    !isRecoveredWithoutPrimary(view, reign);
  const isPledged = view.promises.pledgedEpoch >= reign.epoch;
  const shouldConnect = mayReceive && !isPledged && !mayRefetchDamage(view, reign);
  const settings = shouldConnect ? followingSettings(view, reign.primaryId) : standbySettings(view, null);
  if (view.mayBeHostCopy === true) return wait("meeting-others", null, "soon");
  const keptTimeline = keptTimelineOf(view);
  return act(
    "starting",
    {
      kind: "configure",
      ...epochFieldsOf(reign),
      settings: keptTimeline === null ? settings : { ...settings, keptTimeline },
    },
    { kind: "start", epoch: reign.epoch },
  );
}

/**
 * How long a standby may try to start if the present primary cannot supply the WAL that it needs to become
 * consistent.
 */
const CONSISTENCY_WAIT_MS_MAX = 60_000;

/**
 * Decides for a server that does not accept connections yet. A standby becomes consistent when it has
 * replayed up to a certain position. After a clone or a rewind that is the end of the source's WAL, and after
 * a crash it is the end of the standby's own WAL. If the position is in the present history, the primary has
 * the WAL. If the position belongs to an epoch that was lost, no server has that WAL, and the standby is
 * cloned.
 */
function decideStarting(view: MemberView, postgres: StartingStatus): Plan {
  const { detail, recovery, isWaitingForWal } = postgres;
  const { reign } = view.state;
  const keepWaiting = wait("starting", detail, "soon");
  // An operator has removed this standby's delay so that it can be promoted, and that takes a restart.
  if (recovery?.isLate === true && reign?.fence && effectiveDelayOf(view) === null)
    return restartStandby(view, reign);
  if (!view.hasStandbySignal || reign === null || reign.fence !== null) return keepWaiting;
  if (reign.primaryId === view.selfId || isRecoveredWithoutPrimary(view, reign)) return keepWaiting;
  if (awaitOperatorIfDataUnknown(view, reign) !== null || mayReplayLostWal(view)) return keepWaiting;
  // A clone that has yet to reach the end of its backup has no position that could be compared.
  if (recovery === undefined) return restartIfProgramReplaced(view, postgres) ?? keepWaiting;
  const relation = relateRecoveringServer(recovery, view.promises, reign);
  if (relation.kind === "behind") {
    const { walEpoch, pledgedEpoch } = view.promises;
    // The standby may still receive WAL from an earlier primary, and that WAL would be mistaken for the
    // present epoch's (see `disconnectFromFormerPrimary`).
    if (walEpoch !== reign.epoch && pledgedEpoch < walEpoch)
      return act("pledging", { kind: "pledge", epoch: walEpoch });
    // A server that waits for WAL stands somewhere before the position at which it would be consistent.
    const standsAt = { ...recovery.consistentAt, lsn: Math.max(0, recovery.consistentAt.lsn - 1) as Lsn };
    const divergence = whyDivergedBeyondGap(view, reign, standsAt);
    if (divergence !== null)
      return isWaitingForWal === true ? decideDamagedWal(view, reign, divergence) : keepWaiting;
    if (mayRefetchDamage(view, reign, recovery.consistentAt.lsn)) {
      const damage = isWaitingForWal === true ? whyNeverConsistent(view, recovery) : null;
      return damage === null ? keepWaiting : decideDamagedWal(view, reign, damage);
    }
    const settings = followingSettings(view, reign.primaryId);
    if (!receivesWal(settings) && mayHaveWalBeyondFork(view)) return keepWaiting;
    if (!isFollowing(view, reign, settings))
      return planFollowing(view, reign, settings, recovery.newestTimeline);
    const restart = restartIfProgramReplaced(view, postgres);
    if (restart !== null) return restart;
    // A delayed standby can get the WAL that it needs from the archive, even if the primary has removed that
    // WAL.
    if (effectiveDelayOf(view) !== null && (view.startingMs ?? 0) < CONSISTENCY_WAIT_MS_MAX)
      return keepWaiting;
    const missingWal = missingWalOf(view, reign);
    return missingWal === null ? keepWaiting : decideMissingWal(view, reign, missingWal);
  }
  const isOutsideHistory = relation.kind === "forked" || relation.kind === "alien";
  if (!isOutsideHistory) return keepWaiting;
  const { timeline, lsn } = recovery.consistentAt;
  // A server that only aims at an abandoned timeline keeps its upstream, from which it learns of the present one.
  const dataRelation = relateToHistory({ timeline, replayedLsn: lsn, promises: view.promises }, reign);
  const disconnectPlan = dataRelation.kind === "behind" ? null : disconnectDiverged(view, reign);
  if (disconnectPlan !== null) return disconnectPlan;
  if ((view.startingMs ?? 0) < CONSISTENCY_WAIT_MS_MAX) return keepWaiting;
  return decideClone(
    view,
    `${CLONE_REASONS.timelineGone} ${formatLsn(lsn)} of timeline ${timeline}, which no longer exists`,
  );
}

/**
 * Checks whether a former primary would only run closed for now, beside a successor that serves without it. Some
 * drivers do not go on from a closed server to their next host, so it starts once its rewind can follow at once.
 */
function wouldWaitClosed(view: MemberView, reign: EpochState): boolean {
  if (view.state.following != null || isRecoveredWithoutPrimary(view, reign)) return false;
  const isClosed = standbySettings(view, null).isClosed === true;
  return isClosed && !isPrimaryReadyAsCopySource(view, reign) && !mayCommitsWait(view);
}

/** How long a crashed primary delays its start in favour of its successor's promotion. */
const CRASH_RECOVERY_DELAY_MS = 500;

/**
 * Checks whether starting PostgreSQL now could slow down a failover. Crash recovery would compete with the
 * successor's promotion for disk and CPU. So a crashed primary starts a little later, as a standby that can
 * prove which commits it acknowledged. It starts at once if the cluster is waiting for it.
 */
function mayHinderFailover(
  { state, selfId, reignKnownMs, fenceKnownMs }: MemberView,
  reign: EpochState,
): boolean {
  if (reign.primaryId === selfId) {
    const wasPromoted = reign.lineage !== null;
    if (isRestartFirst(state.spec, reign) || shouldKeepPrimaryAfterUpgrade(state, reign)) return false;
    return wasPromoted && (fenceKnownMs === null || fenceKnownMs < CRASH_RECOVERY_DELAY_MS);
  }
  return reign.lineage === null && reign.appointedAt !== null && reignKnownMs < CRASH_RECOVERY_DELAY_MS;
}

/** Returns the reason why a clone must replace this member's data, or null if the data stays. */
function whyDataNeedsClone(view: MemberView): string | null {
  const { reign } = view.state;
  if (reign?.primaryId === view.selfId) return null;
  if (view.needsClone !== null) return view.needsClone;
  const isCloneRequested = isDataToBeReplaced(
    memberById(view.state, view.selfId),
    view.promises.dataId,
    view.hasAside,
  );
  // While an epoch is fenced, this data may be the only copy that remains, so a requested clone waits. Data
  // without a recorded epoch is exempt, because it cannot be compared with other members' data.
  const mayBeNeeded = reign != null && reign.fence !== null && view.promises.walEpoch > 0;
  if (isCloneRequested && !mayBeNeeded) return CLONE_REASONS.requested;
  // Untrusted data that no operator has chosen must be cloned, because it can have a different timeline with
  // the same number as the primary's.
  const isUntrustedAndNotChosen =
    reign != null && whyLocalDataUnknown(view) !== null && awaitOperatorIfDataUnknown(view, reign) === null;
  return isUntrustedAndNotChosen ? CLONE_REASONS.notAdopted : null;
}

/**
 * The reason codes of plans in which a standby is set up to follow its upstream, and only has to wait for
 * PostgreSQL.
 */
const FOLLOWING_REASONS: readonly Reason[] = ["configuring", "connecting", "streaming"];

function decideStandby(view: MemberView, postgres: StandbyStatus): Plan {
  const { reign } = view.state;
  if (reign === null) return wait("waiting-for-primary");
  if (reign.fence !== null) {
    // An operator has removed this standby's delay so that it can be promoted, and that takes a restart.
    const hasObsoleteDelay = postgres.late !== undefined && effectiveDelayOf(view) === null;
    if (hasObsoleteDelay && !isConfigured(view, standbySettings(view, null)))
      return restartStandby(view, reign);
    if (postgres.isReplayingOwnWal) return decideOwnWalReplay(postgres);
    if (mustReplayPossiblyZeroedWal(view, reign, postgres)) return decideOwnWalReplay(postgres);
    if (postgres.walReceiver !== null) return wait("pledging", "the WAL receiver is stopping", "urgent");
    return decideAwaitedReplay(view, postgres) ?? wait("pledged");
  }
  if (isRecoveredWithoutPrimary(view, reign)) return wait("primary-left-behind");
  const operatorWait = awaitOperatorIfDataUnknown(view, reign);
  // A standby with lost commits may have been told to follow before the loss was seen.
  if (operatorWait?.reason === "lost-commits-kept") return disconnect(view, reign) ?? operatorWait;
  if (operatorWait !== null) return operatorWait;
  if (reign.primaryId === view.selfId)
    return decidePromotion(view, reign, postgres, {
      settings: primarySettings(view),
      isReplayBlocked: isReplayBlocked(postgres),
      ...timelinesToSkip(view.state, reign),
    });
  const cloneReason = whyDataNeedsClone(view);
  if (cloneReason !== null) return decideClone(view, cloneReason);
  const isBelowSource = view.state.following != null && view.hasLimitsBelowPrimary === true;
  if (isDueForRestart(view, "standby") || isBelowSource) return restartStandby(view, reign);
  const plan = decideFollow(view, reign, postgres);
  const isSetUp = plan.actions.length === 0 && FOLLOWING_REASONS.includes(plan.reason);
  const ruleProof = plan.reason === "streaming" ? proveStandbyRule(view, postgres) : null;
  if (view.state.following != null)
    return ruleProof ?? withFastPollingDuringOffer(view, withWhyNoWalArrives(view, plan));
  if (!isSetUp) return plan;
  return (
    decideBlockedReplay(view, reign, postgres) ?? decideLowLimits(view, reign, postgres) ?? ruleProof ?? plan
  );
}
