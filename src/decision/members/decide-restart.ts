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
import { ownSwitchoverId } from "../../cluster/failover/apply-switchover.ts";
import { whyOutside } from "../../cluster/failover/outside-cohort.ts";
import { byPreference, preferenceOf } from "../../cluster/failover/preference.ts";
import { whyRisky } from "../../cluster/failover/risks.ts";
import { holderOf, holderRuns } from "../../cluster/history/admit.ts";
import { operationById } from "../../cluster/history/operations.ts";
import type { Member } from "../../cluster/member.ts";
import { wantedStep } from "../../cluster/members/apply-restart.ts";
import type { PlannedRestart, RestartStep, RestartTarget } from "../../cluster/members/restart.ts";
import type { MemberStatus, PrimaryStatus, ServerLimits } from "../../cluster/observation.ts";
import { isStandbyLimit, STANDBY_LIMITS } from "../../cluster/parameters/parameter-rules.ts";
import { whyInVain, whyNotAtNextStart } from "../../cluster/parameters/values-in-force.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import { asFarAsKnown } from "../../cluster/replication/standby-progress.ts";
import { reignFollowedBy } from "../../cluster/site/followed-reign.ts";
import { openOffer } from "../../cluster/site/link.ts";
import { inPlaceStep, memberById, memberName, type Reign, standbyNameOf } from "../../cluster/state.ts";
import { isWritable, streamingOf } from "../../cluster/status/writable.ts";
import { type ClusterDecision, finish, hold, progress, propose } from "../cluster-decision.ts";
import {
  type ClusterView,
  heardStandby,
  isHeard,
  runningDataMembers,
  statusIfHeard,
} from "../cluster-view.ts";
import { chooseTarget } from "../failover/choose-target.ts";
import { handOver } from "../failover/hand-over.ts";
import { canStayInPlace, lookedFacts, lossesOfSwitchover, restartKey } from "../failover/price-look.ts";
import { judgePrimary } from "../failover/suspicion.ts";
import { REASONS, type Reason } from "../reasons.ts";
import { isReceivingWal } from "../replication/receives-wal.ts";
import { whyNotFollowing } from "../site/back-in-service.ts";
import { awaitFollowingSite } from "../site/decide-limits.ts";
import { UNWATCHED_CHECKPOINT_MS } from "./planned-stops.ts";
import { fromLastAdvance, NO_RESTART_SEEN } from "./restart-seen.ts";
import { isWindowOpen, whyNotUnattended } from "./unattended.ts";
import { waitedMs } from "./waits-seen.ts";

/**
 * How long a primary that restarts in place may be down without progress. After that it counts as lost, and
 * the ordinary failover rules apply.
 */
export const IN_PLACE_MS_MAX = 30_000;
/** How long a primary that already counts as lost may take to start its planned restart. */
const SICK_PRIMARY_MS_MAX = 15_000;
/**
 * How long a problem must last to be taken seriously. A shorter one may be a server that is reconnecting, or
 * was busy for a moment.
 */
export const SICK_MS_MIN = 3_000;
/**
 * How long after the start of a step a member's refusal to restart is believed. A member reports a refusal at
 * once, but a status from before the step must not count.
 */
const REFUSAL_MS_MIN = 2_000;
/** How far a standby may lag and still count as caught up. */
const CAUGHT_UP_BYTES = 16 * 1024 * 1024;
/** A standby whose connection the primary reports as stuck for this long has not caught up. */
const STUCK_MS = 400;
/**
 * How often one member may be restarted: once for the request, and once more for a standby limit that could
 * be lowered only after the primary's.
 */
const RESTARTS_MAX = 2;

/**
 * Decides the next step of the planned restart.
 * @param otherwise is the leader's decision without the restart. Unless that shows a healthy cluster, the
 * next member waits.
 * @returns null if no restart is planned, or if `otherwise` should apply.
 */
export function decideRestart(view: ClusterView, otherwise: ClusterDecision): ClusterDecision | null {
  const { restart } = view.state;
  const reign = restart == null ? null : reignFollowedBy(view.state);
  if (restart == null || reign === null) return null;
  if (restart.step !== null) return decideStep(view, reign, restart, restart.step, otherwise);
  if (restart.cancelledBy !== undefined)
    return end(restart, "failed", `${restart.cancelledBy} cancelled the restart`);
  if (view.state.switchover !== null) return null;
  const trouble = whyNotNow(view, reign, otherwise);
  const ofWindow = restart.isOfWindow === true ? decideInWindow(view, reign, restart, trouble) : "go-on";
  if (ofWindow !== "go-on") return ofWindow;
  if (restart.isPaused === true) return null;
  if (trouble === null) return decideNext(view, reign, restart);
  if (otherwise.kind !== "hold") return null;
  if (isComplete(view, reign, restart)) return conclude(view, reign, restart);
  const passedMs = waitedMs(view, restart.operationId);
  // A restart that the maintenance window started leaves an unhealthy member alone, because only an operator
  // can judge whether restarting it helps.
  const mayRemedy = passedMs >= SICK_MS_MIN && restart.isOfWindow !== true;
  const remedy = mayRemedy ? decideRemedy(view, reign, restart, otherwise) : null;
  if (remedy !== null) return remedy;
  if (passedMs < restart.timeoutMs) return tellWaiting(view, restart, trouble, otherwise);
  return end(
    restart,
    "failed",
    `the cluster did not become healthy within ${Math.round(passedMs / 1000)} s: ${trouble.replace(/\.$/, "")}. No further member was restarted. Repair it (see 'guacamole status'), then restart again`,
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
  reign: Reign,
  memberIds: readonly MemberId[],
  id = "",
): string | null {
  const moves = view.state.following == null && memberIds.includes(reign.primaryId) && !shrinks(view, reign);
  const target = moves ? chooseTarget(view, reign, { id, occasion: "optional" }).target : null;
  return whyRisky(view, reign.primaryId) ?? (target === null ? null : whyRisky(view, target.id));
}

/**
 * Applies the rules of the maintenance window between two steps of a restart that the window started.
 * @returns `go-on` if the ordinary rules decide. After the window has closed, that is returned only where
 * they restart no further member.
 */
function decideInWindow(
  view: ClusterView,
  reign: Reign,
  restart: PlannedRestart,
  trouble: string | null,
): ClusterDecision | null | "go-on" {
  const { operationId, isPaused, targets } = restart;
  const due = targets.filter((target) => isDue(view, reign, restart, target));
  if (due.length === 0 && isPaused !== true) return "go-on";
  const dueIds = due.map(({ memberId }) => memberId);
  const obstacle =
    whyNotUnattended(view, operationId) ??
    whyRestartIsRisky(view, reign, dueIds, ownSwitchoverId(operationId, reign.epoch));
  if (isWindowOpen(view))
    return obstacle === null || trouble !== null || isPaused === true
      ? "go-on"
      : tellWaiting(view, restart, obstacle);
  // After the restart's switchover, the old primary counts as the member that is still restarting, so it is
  // waited for.
  const hasSwitched = view.state.operations.some(({ id }) => id.startsWith(`${operationId}-switchover-`));
  if (hasSwitched && trouble !== null && isPaused !== true) return "go-on";
  if (due.length === 0) return conclude(view, reign, restart);
  const names = due.map(({ memberId }) => memberName(view.state, memberId)).join(", ");
  const why = isPaused === true ? "an operator had paused the restart" : (obstacle ?? trouble);
  const held = why === null ? "" : ` (${why.replace(/\.$/, "")})`;
  return end(restart, "failed", `the maintenance window ended before the turn of ${names}${held}`);
}

/**
 * Logs once that the restart is waiting. Afterwards it returns a hold that shows what the restart waits for,
 * unless the leader has a more urgent reason.
 */
function tellWaiting(
  view: ClusterView,
  { operationId }: PlannedRestart,
  why: string,
  otherwise: ClusterDecision | null = null,
): ClusterDecision | null {
  const operation = operationById(view.state, operationId);
  const isSteady = otherwise === null || otherwise.reason === "steady";
  // Nothing is proposed at first, so that a failover has the Raft log to itself.
  if (!isSteady && waitedMs(view, operationId) < SICK_MS_MIN) return null;
  if (operation === undefined || operation.phase === "waiting")
    return isSteady ? hold("restart-waiting", why) : null;
  const message = `waiting until the cluster is healthy: ${why}`;
  return progress(operationId, "waiting", message);
}

function end(
  { operationId }: PlannedRestart,
  status: "succeeded" | "failed",
  message: string,
): ClusterDecision {
  return finish(operationId, status, message, "restart-ended");
}

// ---- what is under way ------------------------------------------------------------------------------------------------

function decideStep(
  view: ClusterView,
  reign: Reign,
  restart: PlannedRestart,
  step: RestartStep,
  otherwise: ClusterDecision,
): ClusterDecision | null {
  const { memberId, instance, method } = step;
  const name = memberName(view.state, memberId);
  const done = (message: string) =>
    propose(
      { kind: "end-restart-step", operationId: restart.operationId, memberId, message },
      "restart-member-back",
    );
  const member = memberById(view.state, memberId);
  if (member === undefined || member.isLeaving)
    return done(`${name} is being removed, so the restart continues without it`);
  // A cancelled restart does not wait for an unresponsive standby, because the step would block a switchover
  // until its timeout.
  if (restart.cancelledBy !== undefined && method === "standby" && !isHeard(view, memberId))
    return end(
      restart,
      "failed",
      `${restart.cancelledBy} cancelled the restart, and ${name} does not answer`,
    );
  const status = view.observations.get(memberId)?.status;
  const isAnother = status?.instance !== undefined && status.instance !== instance;
  const isPrimary = reign.primaryId === memberId;
  const isOver = method === "in-place" ? !isPrimary || reign.epoch !== step.epoch : isPrimary;
  if (isOver && reign.fence === null) return done(`the primary changed during the restart of ${name}`);
  const missing = isAnother ? whyNotBack(view, reign, member) : notEnded(status);
  // If the server reports a start problem after its restart, the operation fails, so that no other member is
  // restarted into the same problem. For a primary, the operation first waits until its standbys are back.
  const startProblem = status?.instance === instance ? undefined : status?.startProblem;
  if (startProblem !== undefined && (method === "standby" || missing === null))
    return end(
      restart,
      "failed",
      `${name} does not start with the configured parameters: ${startProblem}. No other member was restarted. Do what 'guacamole status' advises, then restart again`,
    );
  if (missing === null) return done(`${name} is back`);
  const tooLong = whyGivenUp(view, restart, step, missing);
  if (tooLong !== null)
    return end(
      restart,
      "failed",
      `${name} did not come back after its restart: ${tooLong}. The members before it were restarted. Repair it (see 'guacamole status' and its PostgreSQL log), then restart the remaining members`,
    );
  return otherwise.reason === "steady" || otherwise.reason === "quorum-lost"
    ? hold("restart-under-way", `${name} ${missing}`)
    : null;
}

function notEnded(status: MemberStatus | undefined): string {
  const kind = status?.postgres.kind;
  const isUp = kind === "primary" || kind === "standby" || kind === "unresponsive";
  return isUp ? "has not stopped yet" : "is not running again";
}

/**
 * Returns why the step is given up: it took too long, or the member reports that it cannot restart. Null if
 * the member may still come back.
 */
function whyGivenUp(
  view: ClusterView,
  { timeoutMs }: PlannedRestart,
  { memberId, method }: RestartStep,
  missing: string,
): string | null {
  const {
    sinceMs,
    downSinceMs,
    advancedAtMs = sinceMs,
  } = view.restartSeen ?? { ...NO_RESTART_SEEN, sinceMs: view.nowMs };
  const status = view.observations.get(memberId)?.status;
  const said = status?.detail == null ? "" : ` (${status.detail})`;
  const passedMs = view.nowMs - Math.max(sinceMs, advancedAtMs);
  if (method === "in-place") {
    const isRefused = status?.detail?.startsWith("restart-in-place:") === true && downSinceMs === null;
    if (isRefused && view.nowMs - sinceMs >= REFUSAL_MS_MIN) return status?.detail ?? missing;
    const maxMs = UNWATCHED_CHECKPOINT_MS.primary + Math.max(IN_PLACE_MS_MAX, timeoutMs);
    return passedMs < maxMs ? null : `after ${Math.round(passedMs / 1000)} s it ${missing}${said}`;
  }
  return passedMs < timeoutMs ? null : `after ${Math.round(passedMs / 1000)} s it ${missing}${said}`;
}

/**
 * Delays the failover of a primary that counts as lost during its planned restart in place.
 * @param isDown is true if its server is not running as primary. Otherwise the server is unhealthy, which may
 * be why it is being restarted.
 * @returns null if the restart does not explain the loss or has timed out, so that the ordinary rules apply.
 */
export function awaitInPlace(view: ClusterView, step: RestartStep, isDown: boolean): ClusterDecision | null {
  const status = view.observations.get(step.memberId)?.status;
  const { sinceMs, downSinceMs } = fromLastAdvance(view.restartSeen ?? NO_RESTART_SEEN);
  if (!isDown) {
    const isThere =
      isHeard(view, step.memberId) && view.observations.get(step.memberId)?.isConnected === true;
    const isDue = isThere && status?.instance === step.instance;
    return isDue && view.nowMs < sinceMs + SICK_PRIMARY_MS_MAX
      ? hold("primary-started-again", memberName(view.state, step.memberId), sinceMs + SICK_PRIMARY_MS_MAX)
      : null;
  }
  const untilMs = (downSinceMs ?? view.nowMs) + IN_PLACE_MS_MAX;
  const isAtIt = status?.work?.kind === "start" || status?.postgres.kind === "starting";
  if (!isAtIt || view.nowMs >= untilMs) return null;
  return hold("primary-started-again", memberName(view.state, step.memberId), untilMs);
}

/**
 * Holds while the primary is back from a restart in place and its standbys are reconnecting, so that the
 * number of synchronous standbys (`k`) is not reduced meanwhile.
 */
export function awaitStreams(
  view: ClusterView,
  reign: Reign,
  primary: PrimaryStatus,
): ClusterDecision | null {
  const { downSinceMs } = fromLastAdvance(view.restartSeen ?? NO_RESTART_SEEN);
  const isAwaited = inPlaceStep(view.state) !== null && !isWritable(view.state, reign.primaryId, primary);
  if (!isAwaited || downSinceMs === null || view.nowMs >= downSinceMs + IN_PLACE_MS_MAX) return null;
  const name = memberName(view.state, reign.primaryId);
  return hold(
    "primary-started-again",
    `${name} runs, and its standbys reconnect`,
    downSinceMs + IN_PLACE_MS_MAX,
  );
}

/**
 * Fails the restart because the primary did not come back in place. The ordinary failover rules then apply.
 */
export function giveUpInPlace(
  restart: PlannedRestart,
  name: string,
  status: MemberStatus | undefined,
): ClusterDecision {
  const said = status?.detail == null ? "" : ` (${status.detail})`;
  return end(
    restart,
    "failed",
    `${name} did not come back after its restart in place: its PostgreSQL is ${status?.postgres.kind ?? "not reachable"}${said}. A failover follows; afterwards, restart the other members`,
  );
}

// ---- whether another may be begun -------------------------------------------------------------------------------------

/**
 * Returns why no further member may be stopped now. Null if the cluster is healthy, apart from the standby
 * `exceptId`.
 */
export function whyNotNow(
  view: ClusterView,
  reign: Reign,
  otherwise: ClusterDecision,
  exceptId: MemberId | null = null,
): string | null {
  const { state } = view;
  if (otherwise.kind !== "hold") return "another change is being committed";
  const trouble =
    state.following == null ? whyNotServing(view, reign, otherwise.reason) : whyTakingOver(view, reign);
  if (trouble !== null) return trouble;
  for (const member of runningDataMembers(state)) {
    if (member.id === reign.primaryId || member.id === exceptId) continue;
    const why = whyNotBack(view, reign, member);
    if (why !== null) return `${member.name} ${why}`;
  }
  return null;
}

/**
 * Returns a reason to wait if this standby cluster is being promoted, or else null. No commit waits for a
 * member of a standby cluster, so an unreachable source does not delay the restart.
 */
function whyTakingOver({ state: { link } }: ClusterView, { fence }: Reign): string | null {
  return fence !== null || (link != null && openOffer(link) !== null)
    ? "this site is becoming the primary site"
    : null;
}

function whyNotServing(view: ClusterView, reign: Reign, reason: Reason): string | null {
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
function whyNotBack(view: ClusterView, reign: Reign, member: Member): string | null {
  const { state } = view;
  const status = statusIfHeard(view, member.id);
  if (status === undefined) return "does not answer";
  if (state.following != null)
    return (
      whyNotFollowing(view, state.following, member) ??
      (status.limits === undefined ? "has not reported its parameters yet" : null)
    );
  if (member.id === reign.primaryId) {
    const { postgres } = status;
    const serves = postgres.kind === "primary" && isWritable(state, member.id, postgres);
    if (!serves) return "does not accept writes yet";
    return status.limits === undefined ? "has not reported its parameters yet" : null;
  }
  const primary = view.observations.get(reign.primaryId)?.status.postgres;
  const standby = heardStandby(view, member.id);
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
  if (primary.writtenLsn - flushedLsn > CAUGHT_UP_BYTES || (connection?.stuckMs ?? 0) >= STUCK_MS)
    return "has not caught up";
  const { replayedLsn } = asFarAsKnown(view, member.id, standby);
  if (primary.writtenLsn - replayedLsn > CAUGHT_UP_BYTES) return "has not replayed all its WAL";
  const isAwaited = reign.cohort.isLeased !== true && whyOutside(state, reign.primaryId, member) === null;
  if (isAwaited && !reign.cohort.standbyIds.includes(member.id)) return "is not a synchronous standby yet";
  return status.limits === undefined ? "has not reported its parameters yet" : null;
}

// ---- a sick member ----------------------------------------------------------------------------------------------------

/**
 * Restarts a member although the cluster is unhealthy, if that member is due for a restart and is the cause
 * of the problem, because the restart may cure it. Returns null if there is no such member.
 */
function decideRemedy(
  view: ClusterView,
  reign: Reign,
  restart: PlannedRestart,
  otherwise: ClusterDecision,
): ClusterDecision | null {
  const isFollowing = view.state.following != null;
  const isCalm = isFollowing
    ? whyTakingOver(view, reign) === null
    : reign.fence === null && reign.lineage !== null && isHeard(view, reign.primaryId);
  if (!isCalm) return null;
  const due = restart.targets.filter((target) => {
    const status = statusIfHeard(view, target.memberId);
    const isFree =
      status?.work === null && holderOf(view.state, wantedStep(restart, target.memberId)) === null;
    return status?.instance !== undefined && isFree && isDue(view, reign, restart, target);
  });
  const judgement = isFollowing ? ({ kind: "healthy" } as const) : judgePrimary(view, reign);
  const status = view.observations.get(reign.primaryId)?.status;
  // Stalled commits do not count against the primary, because the standbys can cause them too.
  const isFailing = judgement.kind !== "healthy" && judgement.reason !== "commits-stalled";
  if (due.some(({ memberId }) => memberId === reign.primaryId) && status !== undefined) {
    const isStuck = restart.targets.length === 1 && !isWritable(view.state, reign.primaryId, status.postgres);
    const isSick =
      (isFailing && judgement.reason !== "primary-silent") || isStuck || status.limits === undefined;
    if (isSick && standbyWithLess(view, reign) === null) return restartPrimary(view, reign, restart, true);
  }
  const sick = inOrder(view, due).filter(({ memberId }) => {
    const member = memberById(view.state, memberId);
    // A running standby is not restarted while the primary is failing: it cannot stream then anyway, and the
    // failover needs it.
    const mayBeNeeded = memberId === reign.primaryId || (isFailing && heardStandby(view, memberId) !== null);
    // Paused replay is not a fault, and a restart would resume it. So such a standby is restarted only if the
    // request names no other member.
    const isPaused = heardStandby(view, memberId)?.isPaused === true && restart.targets.length > 1;
    return member !== undefined && !mayBeNeeded && !isPaused && whyNotBack(view, reign, member) !== null;
  });
  const spared = sick.find(({ memberId }) => !wouldStall(view, reign, memberId));
  if (spared !== undefined) return begin(view, restart, spared.memberId, "standby", reign);
  const [needed] = sick;
  return needed !== undefined && whyNotNow(view, reign, otherwise, needed.memberId) === null
    ? restartStandby(view, reign, restart, needed)
    : null;
}

// ---- who is next ------------------------------------------------------------------------------------------------------

function decideNext(view: ClusterView, reign: Reign, restart: PlannedRestart): ClusterDecision | null {
  const due = restart.targets.filter((target) => isDue(view, reign, restart, target));
  const statusOf = (id: MemberId) => view.observations.get(id)?.status;
  const servers = restart.targets.map(({ memberId }) => statusOf(memberId));
  const inVain =
    restart.isPendingOnly && due.length > 0 ? whyInVain(statusOf(reign.primaryId), servers) : null;
  if (inVain !== null) return end(restart, "failed", `${inVain}. No further member was restarted`);
  const standbys = due.filter(({ memberId }) => memberId !== reign.primaryId);
  const primary = due.find(({ memberId }) => memberId === reign.primaryId);
  const held = primary === undefined ? null : standbyWithLess(view, reign);
  if (primary !== undefined && held === null && shrinks(view, reign))
    return awaitFollowingSite(view, restart) ?? restartPrimary(view, reign, restart);
  const next = inOrder(view, standbys)[0];
  if (next !== undefined) return restartStandby(view, reign, restart, next);
  if (primary === undefined) return conclude(view, reign, restart);
  if (held !== null) return end(restart, "failed", held);
  return awaitFollowingSite(view, restart) ?? restartPrimary(view, reign, restart);
}

function limitsOf(view: ClusterView, id: MemberId): ServerLimits | null {
  return view.observations.get(id)?.status.limits ?? null;
}

/**
 * Checks whether the member still has to restart: it runs the same server instance as at the time of the
 * request, or a restart would apply a pending parameter.
 */
function isDue(
  view: ClusterView,
  reign: Reign,
  { isPendingOnly }: PlannedRestart,
  { memberId, instance, restarts }: RestartTarget,
): boolean {
  const member = memberById(view.state, memberId);
  const status = view.observations.get(memberId)?.status;
  if (member === undefined || member.isLeaving || status === undefined) return false;
  if (status.instance === instance && !isPendingOnly) return true;
  const pending = restarts === 0 ? (status.pendingRestart ?? []) : limitsIn(status);
  // A standby cluster needs no second restart, because none of its restarts lowers the standby limits of its
  // source.
  const restartsMax = view.state.following == null ? RESTARTS_MAX : 1;
  return restarts < restartsMax && wouldHelp(view, reign, memberId, { ...status, pendingRestart: pending });
}

/**
 * Returns the standby limits among a member's pending parameters. Only they can still be pending after its
 * restart, because of the primary's higher value.
 */
function limitsIn({ pendingRestart = [] }: MemberStatus): readonly string[] {
  return pendingRestart.filter(isStandbyLimit);
}

/**
 * Checks whether a restart would apply a pending parameter. On a standby, a standby limit cannot fall below
 * the value with which the primary runs.
 */
function wouldHelp(view: ClusterView, reign: Reign, id: MemberId, status: MemberStatus): boolean {
  const { pendingRestart = [], limits } = status;
  const others = pendingRestart.filter((name) => !isStandbyLimit(name));
  if (others.length > 0 || limits === undefined) return others.length > 0;
  const ofPrimary = limitsOf(view, reign.primaryId);
  return STANDBY_LIMITS.some((name) => {
    const { running, wanted } = limits[name];
    if (!pendingRestart.includes(name) || wanted === running) return false;
    const floor = id === reign.primaryId ? 0 : (ofPrimary?.[name].running ?? 0);
    return wanted > running || Math.max(wanted, floor) < running;
  });
}

/** Checks whether a restart of the primary would lower a standby limit, such as `max_connections`. */
export function shrinks(view: ClusterView, reign: Reign): boolean {
  const limits = limitsOf(view, reign.primaryId);
  return limits !== null && STANDBY_LIMITS.some((name) => limits[name].wanted < limits[name].running);
}

/**
 * Returns a message about a standby whose replay would stop if the primary started with its new standby
 * limits. Null if there is no such standby.
 */
function standbyWithLess(view: ClusterView, reign: Reign): string | null {
  const wanted = limitsOf(view, reign.primaryId);
  for (const { id, name } of runningDataMembers(view.state)) {
    const limits = limitsOf(view, id);
    if (id === reign.primaryId || limits === null || wanted === null) continue;
    const less = STANDBY_LIMITS.find((limit) => limits[limit].running < wanted[limit].wanted);
    if (less !== undefined)
      return `${name} runs with ${less} = ${limits[less].running}, and ${memberName(view.state, reign.primaryId)} would start with ${wanted[less].wanted}: ${name} would stop replaying WAL. Restart ${name} first`;
  }
  return null;
}

/**
 * Sorts the members into the order of their restarts. The most likely successor comes last. In a standby
 * cluster the standby leader does, because its restart interrupts the streams of all others.
 */
function inOrder(view: ClusterView, targets: readonly RestartTarget[]): readonly RestartTarget[] {
  const isHead = ({ memberId }: RestartTarget) => Number(memberId === view.state.following?.headId);
  return targets
    .flatMap((target) => {
      const member = memberById(view.state, target.memberId);
      return member === undefined ? [] : [{ target, name: member.name, ...preferenceOf(view, member) }];
    })
    .toSorted(
      (a, b) =>
        isHead(a.target) - isHead(b.target) || byPreference(b, a) || a.name.localeCompare(b.name, "en"),
    )
    .map(({ target }) => target);
}

function restartStandby(
  view: ClusterView,
  reign: Reign,
  restart: PlannedRestart,
  { memberId }: RestartTarget,
): ClusterDecision | null {
  const name = memberName(view.state, memberId);
  const left = acknowledging(view, reign).filter((id) => id !== memberId).length;
  if (wouldStall(view, reign, memberId) && !restart.mayStall)
    return end(
      restart,
      "failed",
      `a commit needs ${reign.cohort.k} standbys, and without ${name} there are ${left}: commits would wait. Add a standby, or allow it ('--allow-stall')`,
    );
  return begin(view, restart, memberId, "standby", reign);
}

/** Checks whether commits succeed now, but would stall without this standby. */
function wouldStall(view: ClusterView, reign: Reign, id: MemberId): boolean {
  const ids = acknowledging(view, reign);
  return ids.includes(id) && ids.length === reign.cohort.k;
}

/** Returns the synchronous standbys that are streaming from the primary. */
export function acknowledging(view: ClusterView, reign: Reign): readonly MemberId[] {
  const primary = view.observations.get(reign.primaryId)?.status.postgres;
  return primary?.kind === "primary" ? streamingOf(view.state, reign.cohort, primary) : [];
}

/**
 * Restarts the primary, by a switchover if another member can take over: that member already runs with the
 * new values, and clients notice only the switchover. The strategy `auto` restarts in place instead if a
 * standby limit is lowered (every standby still has the higher value), if no member can take over, or if a
 * switchover would lose rows or slots.
 *
 * @param isSick is true if the primary is unhealthy. The impact of a switchover may then never become known,
 * so only a known loss prevents the switchover.
 */
function restartPrimary(
  view: ClusterView,
  reign: Reign,
  restart: PlannedRestart,
  isSick = false,
): ClusterDecision | null {
  const { strategy, operationId } = restart;
  const { primaryId, epoch } = reign;
  if (strategy === "in-place" || (strategy === "auto" && shrinks(view, reign)))
    return begin(view, restart, primaryId, "in-place", reign);
  const id = ownSwitchoverId(operationId, epoch);
  const before = operationById(view.state, id);
  if (before !== undefined)
    return end(
      restart,
      "failed",
      `the switchover did not succeed: ${before.log.at(-1)?.message ?? before.phase}`,
    );
  const { target, why } = chooseTarget(view, reign, {
    id,
    occasion: strategy === "auto" ? "optional" : "needed",
  });
  if (target === null)
    return strategy === "auto"
      ? begin(view, restart, primaryId, "in-place", reign)
      : end(restart, "failed", `no standby can take over: ${why}`);
  // No operator has reviewed the impact of a restart that the maintenance window started, so such a restart
  // fails rather than lose rows or slots.
  if (strategy === "auto" && (restart.isOfWindow === true || canStayInPlace(view, reign))) {
    const facts = lookedFacts(view, restartKey(view));
    if (facts === null) return hold("restart-pricing");
    const losses = lossesOfSwitchover(view, target.id, facts, !isSick);
    if (losses.length > 0) return stayInPlace(view, reign, restart, losses);
  }
  const giveUp = (refusal: string) => end(restart, "failed", refusal);
  return handOver(view, reign, { id, targetId: target.id, reason: "restart-by-switchover" }, giveUp);
}

/** Restarts the primary in place, after logging once in the operation why there is no switchover. */
function stayInPlace(
  view: ClusterView,
  reign: Reign,
  restart: PlannedRestart,
  losses: readonly string[],
): ClusterDecision | null {
  const name = memberName(view.state, reign.primaryId);
  const lead = `${name} stays primary, so that nothing is lost.`;
  return operationById(view.state, restart.operationId)?.log.some(({ message }) => message?.startsWith(lead))
    ? begin(view, restart, reign.primaryId, "in-place", reign)
    : progress(restart.operationId, name, [lead, ...losses].join(" "));
}

function begin(
  view: ClusterView,
  restart: PlannedRestart,
  memberId: MemberId,
  method: RestartStep["method"],
  { epoch }: Reign,
): ClusterDecision | null {
  const instance = view.observations.get(memberId)?.status.instance;
  const { operationId } = restart;
  const holder = holderOf(view.state, wantedStep(restart, memberId));
  if (holder !== null) return tellWaiting(view, restart, holderRuns(holder));
  if (instance === undefined)
    return tellWaiting(view, restart, `${memberName(view.state, memberId)} has no running PostgreSQL`);
  return propose(
    { kind: "begin-restart-step", operationId, memberId, instance, method, epoch },
    "restart-member",
  );
}

/**
 * Checks whether every member of the restart has been restarted and is back. The health of the other members
 * does not matter then.
 */
function isComplete(view: ClusterView, reign: Reign, restart: PlannedRestart): boolean {
  return restart.targets.every((target) => {
    const member = memberById(view.state, target.memberId);
    if (member === undefined || member.isLeaving) return true;
    return !isDue(view, reign, restart, target) && whyNotBack(view, reign, member) === null;
  });
}

/** Returns a sentence that names the members whose server instance has changed since the request. */
function whoWasRestarted(view: ClusterView, { targets }: PlannedRestart): string {
  const names = targets
    .filter(
      ({ memberId, instance }) => (view.observations.get(memberId)?.status.instance ?? instance) !== instance,
    )
    .map(({ memberId }) => memberName(view.state, memberId));
  return `PostgreSQL has been restarted on ${names.join(", ") || "no member"}`;
}

/**
 * Finishes the operation when no member is left to restart. It succeeds only if no parameter is still
 * pending.
 */
function conclude(view: ClusterView, reign: Reign, restart: PlannedRestart): ClusterDecision {
  const waiting = restart.targets.flatMap(({ memberId }) => {
    const names = view.observations.get(memberId)?.status.pendingRestart ?? [];
    return names.length === 0 ? [] : [`${memberName(view.state, memberId)} (${names.join(", ")})`];
  });
  if (waiting.length === 0) return end(restart, "succeeded", whoWasRestarted(view, restart));
  const why =
    whyNotAtNextStart(view.observations.get(reign.primaryId)?.status) ??
    "A server keeps a higher value while the primary has one, or while slots, subscriptions or prepared transactions need it";
  return end(
    restart,
    "failed",
    `the restarts are done, but these values are not in effect: ${waiting.join("; ")}. ${why}. See 'guacamole config diff'`,
  );
}
