/**
 * Decides the steps of a planned restart, which restarts one member after another. The decision is a pure
 * function of the cluster state and the observations. The server instances that were recorded with the
 * request show which members still have to restart, so a new leader can continue at any point.
 *
 * The order depends on the *standby limits* (`STANDBY_LIMITS`, such as `max_connections`). The WAL carries
 * the primary's values of these parameters, and a standby must not have lower ones. If the primary starts
 * with a higher value, every standby with a lower value stops its replay. If a standby is started with a
 * lower value than its WAL shows, it does not start at all. So the standbys restart first if a limit is
 * raised, and the primary restarts first, in place, if a limit is lowered (`roadmap/0011`).
 */

import type { MemberId } from "../../base/ids.ts";
import { childSwitchoverId } from "../../cluster/failover/apply-switchover.ts";
import { whyNotSynchronous } from "../../cluster/failover/non-synchronous-standbys.ts";
import { byPreference, preferenceOf } from "../../cluster/failover/preference.ts";
import { whyRisky } from "../../cluster/failover/risks.ts";
import { describeBlockingOperation, findBlockingOperation } from "../../cluster/history/admit.ts";
import { operationById } from "../../cluster/history/operations.ts";
import type { Member } from "../../cluster/member.ts";
import { restartStepRequest } from "../../cluster/members/apply-restart.ts";
import type { PlannedRestart, RestartStep, RestartTarget } from "../../cluster/members/restart.ts";
import type { MemberStatus, PrimaryStatus, SharedLimitValues } from "../../cluster/observation.ts";
import { adviseOneValue } from "../../cluster/parameters/low-limit.ts";
import { isStandbyLimit, STANDBY_LIMITS } from "../../cluster/parameters/parameter-rules.ts";
import { whyPreparedLimitCannotApply, whyRestartIsUseless } from "../../cluster/parameters/prepared-limit.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import { withLatestKnownPositions } from "../../cluster/replication/standby-progress.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { isWritable, streamingStandbysOf } from "../../cluster/safety/writable.ts";
import { unansweredOfferOf } from "../../cluster/site/link.ts";
import { followedEpochStateOf } from "../../cluster/site/source-epoch.ts";
import { wouldCommitsWait } from "../../cluster/spec/spec.ts";
import { inPlaceRestartStep, memberById, memberName, standbyNameOf } from "../../cluster/state.ts";
import {
  advanceOperation,
  type ClusterDecision,
  finishOperation,
  hold,
  propose,
} from "../cluster-decision.ts";
import {
  type ClusterView,
  dataMembersThatShouldRun,
  hasRecentContact,
  recentStatusOf,
  responsiveStandbyOf,
} from "../cluster-view.ts";
import { chooseTarget } from "../failover/choose-target.ts";
import {
  canRestartInPlace,
  lossesOfSwitchover,
  recentImpactFacts,
  restartLossCheckId,
} from "../failover/impact-checks.ts";
import { decideSwitchoverStart } from "../failover/start-switchover.ts";
import { judgePrimary } from "../failover/suspicion.ts";
import { REASONS, type Reason } from "../reasons.ts";
import { isReceivingWal } from "../replication/receives-wal.ts";
import { whyNotBackInStandbyCluster } from "../site/back-in-service.ts";
import { awaitStandbyClusterLimits } from "../site/decide-limits.ts";
import { msWithoutProgress } from "./operation-waits.ts";
import { NO_RESTART_OBSERVATION, timeoutStartsOf } from "./restart-observation.ts";
import { isWindowOpen, whyNotRestartUnattended } from "./unattended.ts";

/**
 * How long a primary that restarts in place may be down without progress. After that it counts as lost, and
 * the ordinary failover rules apply.
 */
export const IN_PLACE_RESTART_MS_MAX = 30_000;
/** The further time without reported progress that a restart in place gets for its checkpoint. */
const IN_PLACE_CHECKPOINT_MS_MAX = 120_000;
/** How long a primary that already counts as lost may take to start its planned restart. */
const UNHEALTHY_PRIMARY_WAIT_MS_MAX = 15_000;
/**
 * How long a problem must last to be taken seriously. A shorter one may be a server that is reconnecting, or
 * was busy for a moment.
 */
export const LASTING_PROBLEM_MS_MIN = 3_000;
/**
 * How long after the start of a step a member's refusal to restart is believed. A member reports a refusal at
 * once, but a status from before the step must not count.
 */
const REFUSAL_TRUSTED_AFTER_MS = 2_000;
/** How far a standby may lag and still count as caught up. */
const CAUGHT_UP_LAG_BYTES_MAX = 16 * 1024 * 1024;
/** A standby whose connection the primary reports as stuck for this long has not caught up. */
const STANDBY_STUCK_AFTER_MS = 400;
/**
 * How often one member may be restarted: once for the request, and once more for a parameter such as
 * `max_connections`, which a standby can lower only after the primary has.
 */
const RESTARTS_PER_MEMBER_MAX = 2;
const ONE_VALUE_ADVICE = "See 'guacamole config diff', and choose one value with 'guacamole config set'";

/**
 * Decides the next step of the planned restart.
 * @param otherwise is the leader's decision without the restart. Unless that shows a healthy cluster, the
 * next member waits.
 * @returns null if no restart is planned, or if `otherwise` should apply.
 */
export function decideRestart(view: ClusterView, otherwise: ClusterDecision): ClusterDecision | null {
  const { restart } = view.state;
  const reign = restart == null ? null : followedEpochStateOf(view.state);
  if (restart == null || reign === null) return null;
  if (restart.step !== null) return decideRunningStep(view, reign, restart, restart.step, otherwise);
  if (restart.cancelledBy !== undefined)
    return finishRestart(restart, "failed", `${restart.cancelledBy} cancelled the restart`);
  if (view.state.switchover !== null) return null;
  const problem = whyNotRestartNow(view, reign, otherwise);
  const windowDecision =
    restart.isOfWindow === true ? decideByMaintenanceWindow(view, reign, restart, problem) : "go-on";
  if (windowDecision !== "go-on") return windowDecision;
  if (restart.isPaused === true) return null;
  if (problem === null) return decideNextRestartStep(view, reign, restart);
  if (otherwise.kind !== "hold") return null;
  if (areAllTargetsRestarted(view, reign, restart)) return concludeRestart(view, reign, restart);
  const passedMs = msWithoutProgress(view, restart.operationId);
  // A restart that the maintenance window started leaves an unhealthy member alone, because only an operator
  // can judge whether restarting it helps.
  const mayRemedy = passedMs >= LASTING_PROBLEM_MS_MIN && restart.isOfWindow !== true;
  const remedy = mayRemedy ? decideUnhealthyRestart(view, reign, restart, otherwise) : null;
  if (remedy !== null) return remedy;
  if (passedMs < restart.timeoutMs) return reportWaiting(view, restart, problem, otherwise);
  return finishRestart(
    restart,
    "failed",
    `the cluster did not become healthy within ${Math.round(passedMs / 1000)} s: ${problem.replace(/\.$/, "")}. No further member was restarted. Repair it (see 'guacamole status'), then restart again`,
  );
}

/**
 * Returns why an unattended restart of these members should wait, or null. Each restarted member must
 * reconnect to the primary, and the primary switches over, so the risks of both the primary and its successor
 * are checked.
 *
 * @param id is the id of the restart's switchover, once the restart is running.
 */
export function whyRestartIsRisky(
  view: ClusterView,
  reign: EpochState,
  memberIds: readonly MemberId[],
  id = "",
): string | null {
  const needsSwitchover =
    view.state.following == null &&
    memberIds.includes(reign.primaryId) &&
    !wouldLowerStandbyLimit(view, reign);
  const target = needsSwitchover ? chooseTarget(view, reign, { id, occasion: "optional" }).target : null;
  return whyRisky(view, reign.primaryId) ?? (target === null ? null : whyRisky(view, target.id));
}

/**
 * Applies the rules of the maintenance window between two steps of a restart that the window started.
 * @returns `go-on` if the ordinary rules decide. After the window has closed, that is returned only where
 * they restart no further member.
 */
function decideByMaintenanceWindow(
  view: ClusterView,
  reign: EpochState,
  restart: PlannedRestart,
  problem: string | null,
): ClusterDecision | null | "go-on" {
  const { operationId, isPaused, targets } = restart;
  const dueTargets = targets.filter((target) => needsRestart(view, reign, restart, target));
  if (dueTargets.length === 0 && isPaused !== true) return "go-on";
  const dueIds = dueTargets.map(({ memberId }) => memberId);
  const obstacle =
    whyNotRestartUnattended(view, operationId) ??
    whyRestartIsRisky(view, reign, dueIds, childSwitchoverId(operationId, reign.epoch));
  if (isWindowOpen(view))
    return obstacle === null || problem !== null || isPaused === true
      ? "go-on"
      : reportWaiting(view, restart, obstacle);
  // After the restart's switchover, the old primary counts as the member that is still restarting, so it is
  // waited for.
  const hasSwitched = view.state.operations.some(({ id }) => id.startsWith(`${operationId}-switchover-`));
  if (hasSwitched && problem !== null && isPaused !== true) return "go-on";
  if (dueTargets.length === 0) return concludeRestart(view, reign, restart);
  const names = dueTargets.map(({ memberId }) => memberName(view.state, memberId)).join(", ");
  const why = isPaused === true ? "an operator had paused the restart" : (obstacle ?? problem);
  const reasonSuffix = why === null ? "" : ` (${why.replace(/\.$/, "")})`;
  return finishRestart(
    restart,
    "failed",
    `the maintenance window ended before the turn of ${names}${reasonSuffix}`,
  );
}

/**
 * Logs once that the restart is waiting. Afterwards it returns a hold that shows what the restart waits for,
 * unless the leader has a more urgent reason.
 */
function reportWaiting(
  view: ClusterView,
  { operationId }: PlannedRestart,
  why: string,
  otherwise: ClusterDecision | null = null,
): ClusterDecision | null {
  const operation = operationById(view.state, operationId);
  const isSteady = otherwise === null || otherwise.reason === "steady";
  // Nothing is proposed at first, so that a failover has the Raft log to itself.
  if (!isSteady && msWithoutProgress(view, operationId) < LASTING_PROBLEM_MS_MIN) return null;
  if (operation === undefined || operation.phase === "waiting")
    return isSteady ? hold("restart-waiting", why) : null;
  const message = `waiting until the cluster is healthy: ${why}`;
  return advanceOperation(operationId, "waiting", message);
}

function finishRestart(
  { operationId }: PlannedRestart,
  status: "succeeded" | "failed",
  message: string,
): ClusterDecision {
  return finishOperation(operationId, status, message, "restart-ended");
}

// ---- what is under way ------------------------------------------------------------------------------------------------

function decideRunningStep(
  view: ClusterView,
  reign: EpochState,
  restart: PlannedRestart,
  step: RestartStep,
  otherwise: ClusterDecision,
): ClusterDecision | null {
  const { memberId, instance, method } = step;
  const name = memberName(view.state, memberId);
  const finishStep = (message: string) =>
    propose(
      { kind: "end-restart-step", operationId: restart.operationId, memberId, message },
      "restart-member-back",
    );
  const member = memberById(view.state, memberId);
  if (member === undefined || member.isLeaving)
    return finishStep(`${name} is being removed, so the restart continues without it`);
  // A cancelled restart does not wait for an unresponsive standby, because the step would block a switchover
  // until its timeout.
  if (restart.cancelledBy !== undefined && method === "standby" && !hasRecentContact(view, memberId))
    return finishRestart(
      restart,
      "failed",
      `${restart.cancelledBy} cancelled the restart, and ${name} does not answer`,
    );
  const status = view.observations.get(memberId)?.status;
  const isNewInstance = status?.instance !== undefined && status.instance !== instance;
  const isPrimary = reign.primaryId === memberId;
  const hasPrimaryChanged = method === "in-place" ? !isPrimary || reign.epoch !== step.epoch : isPrimary;
  if (hasPrimaryChanged && reign.fence === null)
    return finishStep(`the primary changed during the restart of ${name}`);
  const pendingCondition = isNewInstance
    ? whyNotBackInService(view, reign, member)
    : whyNotRestartedYet(status);
  // If the server reports a start problem after its restart, the operation fails, so that no other member is
  // restarted into the same problem. For a primary, the operation first waits until its standbys are back.
  const startProblem = status?.instance === instance ? undefined : status?.startProblem;
  if (startProblem !== undefined && (method === "standby" || pendingCondition === null))
    return finishRestart(
      restart,
      "failed",
      `${name} does not start with the configured parameters: ${startProblem}. No other member was restarted. Do what 'guacamole status' advises, then restart again`,
    );
  if (pendingCondition === null) return finishStep(`${name} is back`);
  const giveUpReason = whyStepIsAbandoned(view, restart, step, pendingCondition);
  if (giveUpReason !== null)
    return finishRestart(
      restart,
      "failed",
      `${name} did not come back after its restart: ${giveUpReason}. The members before it were restarted. Repair it (see 'guacamole status' and its PostgreSQL log), then restart the remaining members`,
    );
  return otherwise.reason === "steady" || otherwise.reason === "quorum-lost"
    ? hold("restart-under-way", `${name} ${pendingCondition}`)
    : null;
}

function whyNotRestartedYet(status: MemberStatus | undefined): string {
  const kind = status?.postgres.kind;
  const isUp = kind === "primary" || kind === "standby" || kind === "unresponsive";
  return isUp ? "has not stopped yet" : "is not running again";
}

/**
 * Returns why the step is given up: it took too long, or the member reports that it cannot restart. Null if
 * the member may still come back.
 */
function whyStepIsAbandoned(
  view: ClusterView,
  { timeoutMs }: PlannedRestart,
  { memberId, method }: RestartStep,
  pendingCondition: string,
): string | null {
  const {
    sinceMs,
    downSinceMs,
    advancedAtMs = sinceMs,
  } = view.restartSeen ?? { ...NO_RESTART_OBSERVATION, sinceMs: view.nowMs };
  const status = view.observations.get(memberId)?.status;
  const detailSuffix = status?.detail == null ? "" : ` (${status.detail})`;
  const passedMs = view.nowMs - Math.max(sinceMs, advancedAtMs);
  if (method === "in-place") {
    const isRefused = status?.detail?.startsWith("restart-in-place:") === true && downSinceMs === null;
    if (isRefused && view.nowMs - sinceMs >= REFUSAL_TRUSTED_AFTER_MS)
      return status?.detail ?? pendingCondition;
    const maxMs = IN_PLACE_CHECKPOINT_MS_MAX + Math.max(IN_PLACE_RESTART_MS_MAX, timeoutMs);
    return passedMs < maxMs
      ? null
      : `after ${Math.round(passedMs / 1000)} s it ${pendingCondition}${detailSuffix}`;
  }
  return passedMs < timeoutMs
    ? null
    : `after ${Math.round(passedMs / 1000)} s it ${pendingCondition}${detailSuffix}`;
}

/**
 * Delays the failover of a primary that counts as lost during its planned restart in place.
 * @param isDown is true if its server is not running as primary. Otherwise the server is unhealthy, which may
 * be why it is being restarted.
 * @returns null if the restart does not explain the loss or has timed out, so that the ordinary rules apply.
 */
export function awaitInPlaceRestart(
  view: ClusterView,
  step: RestartStep,
  isDown: boolean,
): ClusterDecision | null {
  const status = view.observations.get(step.memberId)?.status;
  const { sinceMs, downSinceMs } = timeoutStartsOf(view.restartSeen ?? NO_RESTART_OBSERVATION);
  if (!isDown) {
    const isReachable =
      hasRecentContact(view, step.memberId) && view.observations.get(step.memberId)?.isConnected === true;
    const isRestartPending = isReachable && status?.instance === step.instance;
    return isRestartPending && view.nowMs < sinceMs + UNHEALTHY_PRIMARY_WAIT_MS_MAX
      ? hold(
          "primary-started-again",
          memberName(view.state, step.memberId),
          sinceMs + UNHEALTHY_PRIMARY_WAIT_MS_MAX,
        )
      : null;
  }
  const untilMs = (downSinceMs ?? view.nowMs) + IN_PLACE_RESTART_MS_MAX;
  const isStarting = status?.work?.kind === "start" || status?.postgres.kind === "starting";
  if (!isStarting || view.nowMs >= untilMs) return null;
  return hold("primary-started-again", memberName(view.state, step.memberId), untilMs);
}

/**
 * Holds while the primary is back from a restart in place and its standbys are reconnecting, so that the
 * number of synchronous standbys (`k`) is not reduced meanwhile.
 */
export function awaitStandbysAfterRestart(
  view: ClusterView,
  reign: EpochState,
  primary: PrimaryStatus,
): ClusterDecision | null {
  const { downSinceMs } = timeoutStartsOf(view.restartSeen ?? NO_RESTART_OBSERVATION);
  const isAwaitingStandbys =
    inPlaceRestartStep(view.state) !== null && !isWritable(view.state, reign.primaryId, primary);
  if (!isAwaitingStandbys || downSinceMs === null || view.nowMs >= downSinceMs + IN_PLACE_RESTART_MS_MAX)
    return null;
  const name = memberName(view.state, reign.primaryId);
  return hold(
    "primary-started-again",
    `${name} runs, and its standbys reconnect`,
    downSinceMs + IN_PLACE_RESTART_MS_MAX,
  );
}

/**
 * Fails the restart because the primary did not come back in place. The ordinary failover rules then apply.
 */
export function failInPlaceRestart(
  restart: PlannedRestart,
  name: string,
  status: MemberStatus | undefined,
): ClusterDecision {
  const detailSuffix = status?.detail == null ? "" : ` (${status.detail})`;
  return finishRestart(
    restart,
    "failed",
    `${name} did not come back after its restart in place: its PostgreSQL is ${status?.postgres.kind ?? "not reachable"}${detailSuffix}. A failover follows; afterwards, restart the other members`,
  );
}

// ---- whether another may be begun -------------------------------------------------------------------------------------

/**
 * Returns why no further member may be stopped now. Null if the cluster is healthy, apart from the standby
 * `exceptId`.
 */
export function whyNotRestartNow(
  view: ClusterView,
  reign: EpochState,
  otherwise: ClusterDecision,
  exceptId: MemberId | null = null,
): string | null {
  const { state } = view;
  if (otherwise.kind !== "hold") return "another change is being committed";
  const problem =
    state.following == null
      ? whyNotServing(view, reign, otherwise.reason)
      : whyPromotionBlocksRestart(view, reign);
  if (problem !== null) return problem;
  for (const member of dataMembersThatShouldRun(state)) {
    if (member.id === reign.primaryId || member.id === exceptId) continue;
    const why = whyNotBackInService(view, reign, member);
    if (why !== null) return `${member.name} ${why}`;
  }
  return null;
}

/**
 * Returns a reason to wait if this standby cluster is being promoted, or else null. No commit waits for a
 * member of a standby cluster, so an unreachable source does not delay the restart.
 */
function whyPromotionBlocksRestart({ state: { link } }: ClusterView, { fence }: EpochState): string | null {
  return fence !== null || (link != null && unansweredOfferOf(link) !== null)
    ? "this site is becoming the primary site"
    : null;
}

function whyNotServing(view: ClusterView, reign: EpochState, reason: Reason): string | null {
  const { state } = view;
  if (reason !== "steady") return REASONS[reason];
  if (reign.fence !== null || reign.lineage === null) return "the primary is changing";
  if (reign.pendingCohort !== null || reign.inheritedRules.length > 0)
    return "the synchronous standbys are changing";
  const primary = view.observations.get(reign.primaryId)?.status;
  if (primary?.postgres.kind !== "primary" || !isWritable(state, reign.primaryId, primary.postgres))
    return "the primary does not accept writes";
  if (primary.limits === undefined)
    return `${memberName(state, reign.primaryId)} has not reported its parameters yet`;
  return null;
}

/**
 * Returns why a member is not fully back in service, as the rest of a sentence that starts with its name.
 * Null if it is back.
 */
function whyNotBackInService(view: ClusterView, reign: EpochState, member: Member): string | null {
  const { state } = view;
  const status = recentStatusOf(view, member.id);
  if (status === undefined) return "does not answer";
  if (state.following != null)
    return (
      whyNotBackInStandbyCluster(view, state.following, member) ??
      (status.limits === undefined ? "has not reported its parameters yet" : null)
    );
  if (member.id === reign.primaryId) {
    const { postgres } = status;
    const isServing = postgres.kind === "primary" && isWritable(state, member.id, postgres);
    if (!isServing) return "does not accept writes yet";
    return status.limits === undefined ? "has not reported its parameters yet" : null;
  }
  const primary = view.observations.get(reign.primaryId)?.status.postgres;
  const standby = responsiveStandbyOf(view, member.id);
  if (standby === null) return "is not running as a standby";
  if (primary?.kind !== "primary") return "has no primary to follow";
  if (delayOf(state.spec, member.name) !== null)
    return isReceivingWal(view, reign, primary, member) ? null : "does not follow the new primary yet";
  if (!isReceivingWal(view, reign, primary, member) || standby.walReceiver?.status !== "streaming")
    return "is not streaming";
  if (status.promises.walEpoch !== reign.epoch || member.data !== "ready")
    return "does not follow the new primary yet";
  const connection = primary.standbys.find(({ name }) => name === standbyNameOf(state, member.id));
  // A cascading standby has no connection to the primary, so its own position is used.
  const flushedLsn = connection === undefined ? standby.receivedLsn : (connection.flushedLsn ?? 0);
  if (
    primary.writtenLsn - flushedLsn > CAUGHT_UP_LAG_BYTES_MAX ||
    (connection?.stuckMs ?? 0) >= STANDBY_STUCK_AFTER_MS
  )
    return "has not caught up";
  const { replayedLsn } = withLatestKnownPositions(view, member.id, standby);
  if (primary.writtenLsn - replayedLsn > CAUGHT_UP_LAG_BYTES_MAX) return "has not replayed all its WAL";
  const shouldBeSynchronous =
    reign.cohort.isLeased !== true && whyNotSynchronous(state, reign.primaryId, member) === null;
  if (shouldBeSynchronous && !reign.cohort.standbyIds.includes(member.id))
    return "is not a synchronous standby yet";
  return status.limits === undefined ? "has not reported its parameters yet" : null;
}

// ---- a sick member ----------------------------------------------------------------------------------------------------

/**
 * Restarts a member although the cluster is unhealthy, if that member is due for a restart and is the cause
 * of the problem, because the restart may cure it. Returns null if there is no such member.
 */
function decideUnhealthyRestart(
  view: ClusterView,
  reign: EpochState,
  restart: PlannedRestart,
  otherwise: ClusterDecision,
): ClusterDecision | null {
  const isStandbyCluster = view.state.following != null;
  const isPrimarySettled = isStandbyCluster
    ? whyPromotionBlocksRestart(view, reign) === null
    : reign.fence === null && reign.lineage !== null && hasRecentContact(view, reign.primaryId);
  if (!isPrimarySettled) return null;
  const dueTargets = restart.targets.filter((target) => {
    const status = recentStatusOf(view, target.memberId);
    const isFree =
      status?.work === null &&
      findBlockingOperation(view.state, restartStepRequest(restart, target.memberId)) === null;
    return status?.instance !== undefined && isFree && needsRestart(view, reign, restart, target);
  });
  const judgement = isStandbyCluster ? ({ kind: "healthy" } as const) : judgePrimary(view, reign);
  const status = view.observations.get(reign.primaryId)?.status;
  // Stalled commits do not count against the primary, because the standbys can cause them too.
  const isFailing = judgement.kind !== "healthy" && judgement.reason !== "commits-stalled";
  if (dueTargets.some(({ memberId }) => memberId === reign.primaryId) && status !== undefined) {
    const isStuck = restart.targets.length === 1 && !isWritable(view.state, reign.primaryId, status.postgres);
    const isUnhealthy =
      (isFailing && judgement.reason !== "primary-silent") || isStuck || status.limits === undefined;
    if (isUnhealthy && whyStandbyLimitTooLow(view, reign) === null)
      return restartPrimary(view, reign, restart, true);
  }
  const unhealthyTargets = inRestartOrder(view, dueTargets).filter(({ memberId }) => {
    const member = memberById(view.state, memberId);
    // A running standby is not restarted while the primary is failing: it cannot stream then anyway, and the
    // failover needs it.
    const mayBeNeeded =
      memberId === reign.primaryId || (isFailing && responsiveStandbyOf(view, memberId) !== null);
    // Paused replay is not a fault, and a restart would resume it. So such a standby is restarted only if the
    // request names no other member.
    const isPaused = responsiveStandbyOf(view, memberId)?.isPaused === true && restart.targets.length > 1;
    return (
      member !== undefined && !mayBeNeeded && !isPaused && whyNotBackInService(view, reign, member) !== null
    );
  });
  const dispensableTarget = unhealthyTargets.find(
    ({ memberId }) => !wouldCommitsStallWithout(view, reign, memberId),
  );
  if (dispensableTarget !== undefined)
    return proposeStep(view, restart, dispensableTarget.memberId, "standby", reign);
  const [neededTarget] = unhealthyTargets;
  return neededTarget !== undefined &&
    whyNotRestartNow(view, reign, otherwise, neededTarget.memberId) === null
    ? restartStandby(view, reign, restart, neededTarget)
    : null;
}

// ---- who is next ------------------------------------------------------------------------------------------------------

function decideNextRestartStep(
  view: ClusterView,
  reign: EpochState,
  restart: PlannedRestart,
): ClusterDecision | null {
  const dueTargets = restart.targets.filter((target) => needsRestart(view, reign, restart, target));
  const statusOf = (id: MemberId) => view.observations.get(id)?.status;
  const servers = restart.targets.map(({ memberId }) => statusOf(memberId));
  const whyPointless =
    restart.isPendingOnly && dueTargets.length > 0
      ? whyRestartIsUseless(statusOf(reign.primaryId), servers)
      : null;
  if (whyPointless !== null)
    return finishRestart(restart, "failed", `${whyPointless}. No further member was restarted`);
  const standbys = dueTargets.filter(({ memberId }) => memberId !== reign.primaryId);
  const primary = dueTargets.find(({ memberId }) => memberId === reign.primaryId);
  const limitProblem = primary === undefined ? null : whyStandbyLimitTooLow(view, reign);
  if (primary !== undefined && limitProblem === null && wouldLowerStandbyLimit(view, reign))
    return awaitStandbyClusterLimits(view, restart) ?? restartPrimary(view, reign, restart);
  const next = inRestartOrder(view, standbys)[0];
  if (next !== undefined) return restartStandby(view, reign, restart, next);
  if (primary === undefined) return concludeRestart(view, reign, restart);
  if (limitProblem !== null) return finishRestart(restart, "failed", limitProblem);
  return awaitStandbyClusterLimits(view, restart) ?? restartPrimary(view, reign, restart);
}

function limitsOf(view: ClusterView, id: MemberId): SharedLimitValues | null {
  return view.observations.get(id)?.status.limits ?? null;
}

/**
 * Checks whether the member still has to restart: it runs the same server instance as at the time of the
 * request, or a restart would apply a pending parameter.
 */
function needsRestart(
  view: ClusterView,
  reign: EpochState,
  { isPendingOnly }: PlannedRestart,
  { memberId, instance, restarts }: RestartTarget,
): boolean {
  const member = memberById(view.state, memberId);
  const status = view.observations.get(memberId)?.status;
  if (member === undefined || member.isLeaving || status === undefined) return false;
  if (status.instance === instance && !isPendingOnly) return true;
  const pending = restarts === 0 ? (status.pendingRestart ?? []) : pendingStandbyLimitsOf(status);
  // A standby cluster needs no second restart, because none of its restarts lowers the standby limits of its
  // source.
  const restartsMax = view.state.following == null ? RESTARTS_PER_MEMBER_MAX : 1;
  return (
    restarts < restartsMax &&
    wouldRestartApplyParameter(view, reign, memberId, { ...status, pendingRestart: pending })
  );
}

/**
 * Returns those of a member's pending parameters that must not be lower on a standby than on the primary
 * (`STANDBY_LIMITS`, such as `max_connections`). Only they can still be pending after the member's restart,
 * because of the primary's higher value.
 */
function pendingStandbyLimitsOf({ pendingRestart = [] }: MemberStatus): readonly string[] {
  return pendingRestart.filter(isStandbyLimit);
}

/**
 * Checks whether a restart would apply a pending parameter. On a standby, a parameter of `STANDBY_LIMITS`,
 * such as `max_connections`, cannot fall below the value with which the primary runs.
 */
function wouldRestartApplyParameter(
  view: ClusterView,
  reign: EpochState,
  id: MemberId,
  status: MemberStatus,
): boolean {
  const { pendingRestart = [], limits } = status;
  const others = pendingRestart.filter((name) => !isStandbyLimit(name));
  if (others.length > 0 || limits === undefined) return others.length > 0;
  const primaryLimits = limitsOf(view, reign.primaryId);
  return STANDBY_LIMITS.some((name) => {
    const { running, wanted } = limits[name];
    if (!pendingRestart.includes(name) || wanted === running) return false;
    const floor = id === reign.primaryId ? 0 : (primaryLimits?.[name].running ?? 0);
    return wanted > running || Math.max(wanted, floor) < running;
  });
}

/**
 * Checks whether a restart of the primary would lower a parameter such as `max_connections`, which must not
 * be lower on a standby than on the primary (`STANDBY_LIMITS`).
 */
export function wouldLowerStandbyLimit(view: ClusterView, reign: EpochState): boolean {
  const limits = limitsOf(view, reign.primaryId);
  return limits !== null && STANDBY_LIMITS.some((name) => limits[name].wanted < limits[name].running);
}

/**
 * Returns a message about a standby whose replay would stop if the primary started with its new value of a
 * parameter such as `max_connections` (`STANDBY_LIMITS`). Null if there is no such standby.
 */
function whyStandbyLimitTooLow(view: ClusterView, reign: EpochState): string | null {
  const primaryLimits = limitsOf(view, reign.primaryId);
  for (const { id, name } of dataMembersThatShouldRun(view.state)) {
    const limits = limitsOf(view, id);
    if (id === reign.primaryId || limits === null || primaryLimits === null) continue;
    const lowerLimit = STANDBY_LIMITS.find((limit) => limits[limit].running < primaryLimits[limit].wanted);
    if (lowerLimit === undefined) continue;
    const { wanted } = primaryLimits[lowerLimit];
    const wouldRestartRaise =
      Math.max(limits[lowerLimit].wanted, primaryLimits[lowerLimit].running) >= wanted;
    const advice = wouldRestartRaise ? `Restart ${name} first` : adviseOneValue(lowerLimit, wanted);
    return `${name} runs with ${lowerLimit} = ${limits[lowerLimit].running}, and ${memberName(view.state, reign.primaryId)} would start with ${wanted}: ${name} would stop replaying WAL. ${advice}`;
  }
  return null;
}

/**
 * Sorts the members into the order of their restarts. The most likely successor comes last. In a standby
 * cluster the standby leader does, because its restart interrupts the streams of all others.
 */
function inRestartOrder(view: ClusterView, targets: readonly RestartTarget[]): readonly RestartTarget[] {
  const standbyLeaderRank = ({ memberId }: RestartTarget) =>
    Number(memberId === view.state.following?.headId);
  return targets
    .flatMap((target) => {
      const member = memberById(view.state, target.memberId);
      return member === undefined ? [] : [{ target, name: member.name, ...preferenceOf(view, member) }];
    })
    .toSorted(
      (a, b) =>
        standbyLeaderRank(a.target) - standbyLeaderRank(b.target) ||
        byPreference(b, a) ||
        a.name.localeCompare(b.name, "en"),
    )
    .map(({ target }) => target);
}

function restartStandby(
  view: ClusterView,
  reign: EpochState,
  restart: PlannedRestart,
  { memberId }: RestartTarget,
): ClusterDecision | null {
  const name = memberName(view.state, memberId);
  const remaining = acknowledgingStandbyIds(view, reign).filter((id) => id !== memberId).length;
  const isNeeded = wouldCommitsStallWithout(view, reign, memberId);
  if (isNeeded && wouldCommitsWait(view.state.spec, reign.cohort.k, remaining) && !restart.mayStall)
    return finishRestart(
      restart,
      "failed",
      `a commit needs ${reign.cohort.k} standbys, and without ${name} there are ${remaining}: commits would wait. Add a standby, or allow it ('--allow-stall')`,
    );
  return proposeStep(view, restart, memberId, "standby", reign);
}

/** Checks whether commits succeed now, but would stall without this standby. */
function wouldCommitsStallWithout(view: ClusterView, reign: EpochState, id: MemberId): boolean {
  const ids = acknowledgingStandbyIds(view, reign);
  return ids.includes(id) && ids.length === reign.cohort.k;
}

/** Returns the synchronous standbys that are streaming from the primary. */
export function acknowledgingStandbyIds(view: ClusterView, reign: EpochState): readonly MemberId[] {
  const primary = view.observations.get(reign.primaryId)?.status.postgres;
  return primary?.kind === "primary" ? streamingStandbysOf(view.state, reign.cohort, primary) : [];
}

/**
 * Restarts the primary, by a switchover if another member can take over: that member already runs with the
 * new values, and clients notice only the switchover. The strategy `auto` restarts in place instead if a
 * parameter of `STANDBY_LIMITS` such as `max_connections` is lowered (every standby still has the higher
 * value), if no member can take over, or if a switchover would lose rows or slots.
 *
 * @param isUnhealthy is true if the primary is unhealthy. What a switchover would lose may then never become
 * known, so only a known loss prevents the switchover.
 */
function restartPrimary(
  view: ClusterView,
  reign: EpochState,
  restart: PlannedRestart,
  isUnhealthy = false,
): ClusterDecision | null {
  const { strategy, operationId } = restart;
  const { primaryId, epoch } = reign;
  if (strategy === "in-place" || (strategy === "auto" && wouldLowerStandbyLimit(view, reign)))
    return proposeStep(view, restart, primaryId, "in-place", reign);
  const id = childSwitchoverId(operationId, epoch);
  const earlierSwitchover = operationById(view.state, id);
  if (earlierSwitchover !== undefined)
    return finishRestart(
      restart,
      "failed",
      `the switchover did not succeed: ${earlierSwitchover.log.at(-1)?.message ?? earlierSwitchover.phase}`,
    );
  const { target, why } = chooseTarget(view, reign, {
    id,
    occasion: strategy === "auto" ? "optional" : "needed",
  });
  if (target === null)
    return strategy === "auto"
      ? proposeStep(view, restart, primaryId, "in-place", reign)
      : finishRestart(restart, "failed", `no standby can take over: ${why}`);
  // No operator has reviewed the impact of a restart that the maintenance window started, so such a restart
  // fails rather than lose rows or slots.
  if (strategy === "auto" && (restart.isOfWindow === true || canRestartInPlace(view, reign))) {
    const facts = recentImpactFacts(view, restartLossCheckId(view));
    if (facts === null) return hold("restart-pricing");
    const losses = lossesOfSwitchover(view, target.id, facts, !isUnhealthy);
    if (losses.length > 0) return restartWithoutSwitchover(view, reign, restart, losses);
  }
  const giveUp = (refusal: string) => finishRestart(restart, "failed", refusal);
  return decideSwitchoverStart(
    view,
    reign,
    { id, targetId: target.id, reason: "restart-by-switchover" },
    giveUp,
  );
}

/** Restarts the primary in place, after logging once in the operation why there is no switchover. */
function restartWithoutSwitchover(
  view: ClusterView,
  reign: EpochState,
  restart: PlannedRestart,
  losses: readonly string[],
): ClusterDecision | null {
  const name = memberName(view.state, reign.primaryId);
  const logPrefix = `${name} stays primary, so that nothing is lost.`;
  return operationById(view.state, restart.operationId)?.log.some(({ message }) =>
    message?.startsWith(logPrefix),
  )
    ? proposeStep(view, restart, reign.primaryId, "in-place", reign)
    : advanceOperation(restart.operationId, name, [logPrefix, ...losses].join(" "));
}

function proposeStep(
  view: ClusterView,
  restart: PlannedRestart,
  memberId: MemberId,
  method: RestartStep["method"],
  { epoch }: EpochState,
): ClusterDecision | null {
  const instance = view.observations.get(memberId)?.status.instance;
  const { operationId } = restart;
  const holder = findBlockingOperation(view.state, restartStepRequest(restart, memberId));
  if (holder !== null) return reportWaiting(view, restart, describeBlockingOperation(holder));
  if (instance === undefined)
    return reportWaiting(view, restart, `${memberName(view.state, memberId)} has no running PostgreSQL`);
  return propose(
    { kind: "begin-restart-step", operationId, memberId, instance, method, epoch },
    "restart-member",
  );
}

/**
 * Checks whether every member of the restart has been restarted and is back. The health of the other members
 * does not matter then.
 */
function areAllTargetsRestarted(view: ClusterView, reign: EpochState, restart: PlannedRestart): boolean {
  return restart.targets.every((target) => {
    const member = memberById(view.state, target.memberId);
    if (member === undefined || member.isLeaving) return true;
    return !needsRestart(view, reign, restart, target) && whyNotBackInService(view, reign, member) === null;
  });
}

/** Returns a sentence that names the members whose server instance has changed since the request. */
function describeRestartedMembers(view: ClusterView, { targets }: PlannedRestart): string {
  const names = targets
    .filter(
      ({ memberId, instance }) => (view.observations.get(memberId)?.status.instance ?? instance) !== instance,
    )
    .map(({ memberId }) => memberName(view.state, memberId));
  return `PostgreSQL has been restarted on ${names.join(", ") || "no member"}`;
}

/**
 * Checks whether a parameter is pending on a standby only because the standby runs with the primary's higher
 * value of it, as it must.
 */
function isHeldByPrimary(view: ClusterView, reign: EpochState, id: MemberId, name: string): boolean {
  if (id === reign.primaryId || !isStandbyLimit(name)) return false;
  const [own, primary] = [limitsOf(view, id)?.[name], limitsOf(view, reign.primaryId)?.[name]];
  return own !== undefined && own.wanted < own.running && own.running === primary?.running;
}

/**
 * Finishes the operation when no member is left to restart. It succeeds only if no parameter is still
 * pending, apart from limits that a standby keeps for the primary, unless those were the aim of the restart.
 */
function concludeRestart(view: ClusterView, reign: EpochState, restart: PlannedRestart): ClusterDecision {
  // A server that refuses sessions may be unable to report that its restart is pending.
  const skipped = restart.targets.flatMap(({ memberId, instance }) => {
    const status = view.observations.get(memberId)?.status;
    const isSkipped =
      status?.instance === instance &&
      (status.checks?.refusal !== undefined || status.isPendingRestartPartial === true);
    return isSkipped ? [memberName(view.state, memberId)] : [];
  });
  if (restart.isPendingOnly && skipped.length > 0)
    return finishRestart(
      restart,
      "failed",
      `${describeRestartedMembers(view, restart)}, but not on ${skipped.join(", ")}, where it refuses new sessions and cannot say whether a restart is pending. To restart it there, run ${skipped.map((name) => `'guacamole member restart ${name}'`).join(" and ")}`,
    );
  const stillPending = restart.targets.flatMap(({ memberId }) => {
    const names = view.observations.get(memberId)?.status.pendingRestart ?? [];
    return names.length === 0 ? [] : [`${memberName(view.state, memberId)} (${names.join(", ")})`];
  });
  if (stillPending.length === 0)
    return finishRestart(restart, "succeeded", describeRestartedMembers(view, restart));
  const isOnlyHeld = restart.targets.every(({ memberId }) =>
    (view.observations.get(memberId)?.status.pendingRestart ?? []).every((name) =>
      isHeldByPrimary(view, reign, memberId, name),
    ),
  );
  if (isOnlyHeld && !restart.isPendingOnly)
    return finishRestart(
      restart,
      "succeeded",
      `${describeRestartedMembers(view, restart)}. The primary's higher value stays in effect on ${stillPending.join("; ")}. ${ONE_VALUE_ADVICE}`,
    );
  const why =
    whyPreparedLimitCannotApply(view.observations.get(reign.primaryId)?.status) ??
    "A server keeps a higher value while the primary has one, or while slots, subscriptions or prepared transactions need it";
  return finishRestart(
    restart,
    "failed",
    `the restarts are done, but these values are not in effect: ${stillPending.join("; ")}. ${why}. ${isOnlyHeld ? ONE_VALUE_ADVICE : "See 'guacamole config diff'"}`,
  );
}
