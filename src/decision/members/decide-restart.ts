/**
 * Decides about a planned restart, one member after another. A pure function of the cluster state and the observations: the server
 * instance at the time of the request shows which members still have to restart, so the leader can change.
 *
 * The order: the WAL carries limits that a standby must not have less of than its primary. If a primary starts with more, every standby
 * with less stops its replay. If a standby starts with less than its WAL says, it does not start at all. So standbys come first if a
 * limit is raised, and the primary comes first, in place, if one is lowered (`roadmap/0011`).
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

/** After this time without an advance the primary counts as lost, and the ordinary rules apply. */
export const IN_PLACE_MS_MAX = 30_000;
/** How long a primary that counts as lost may take to begin its restart. */
const SICK_PRIMARY_MS_MAX = 15_000;
/** Trouble that lasts so long is not a server that reconnects, or was busy for a moment. */
export const SICK_MS_MIN = 3_000;
/** A member that cannot restart reports it at once, but an earlier report does not count. */
const REFUSAL_MS_MIN = 2_000;
/** How much a standby may lack and still count as caught up. */
const CAUGHT_UP_BYTES = 16 * 1024 * 1024;
const STUCK_MS = 400;
/** Once for the request, and once more for a limit that could be lowered only after the primary's. */
const RESTARTS_MAX = 2;

/**
 * @param otherwise the leader's decision without the restart. If that is a hold, the next member waits.
 * @returns null if no restart is planned, or if `otherwise` is the better answer.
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
  // Whether a restart helps a sick member is for a person to say.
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
 * Why a restart of these members waits if nobody watches it: each one connects to the primary anew, and the primary hands over.
 *
 * @param id that of its switchover, once the restart runs.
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

/** Between two members of a restart that the maintenance window began. `go-on`: the ordinary rules decide, and restart nobody after its end. */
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
  // After its switchover the old primary is the member in progress.
  const hasSwitched = view.state.operations.some(({ id }) => id.startsWith(`${operationId}-switchover-`));
  if (hasSwitched && trouble !== null && isPaused !== true) return "go-on";
  if (due.length === 0) return conclude(view, reign, restart);
  const names = due.map(({ memberId }) => memberName(view.state, memberId)).join(", ");
  const why = isPaused === true ? "an operator had paused the restart" : (obstacle ?? trouble);
  const held = why === null ? "" : ` (${why.replace(/\.$/, "")})`;
  return end(restart, "failed", `the maintenance window ended before the turn of ${names}${held}`);
}

/** Reports the waiting once. The leader's reason says what it waits for, unless it has a more pressing one. */
function tellWaiting(
  view: ClusterView,
  { operationId }: PlannedRestart,
  why: string,
  otherwise: ClusterDecision | null = null,
): ClusterDecision | null {
  const operation = operationById(view.state, operationId);
  const isSteady = otherwise === null || otherwise.reason === "steady";
  // A failover has the log to itself.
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
  // The step would hold back a switchover until its timeout.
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
  // Reported by a start after the restart: no other member is restarted into the same problem. A primary's standbys must be back first.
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

/** It took too long, or the member reports that it cannot restart. Null: it may still come back. */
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
 * The primary counts as lost during its planned restart. Null: that is not the restart's doing, or it is over, and the ordinary rules apply.
 *
 * @param isDown its server does not run as primary. Otherwise it is sick, which may be why it is restarted.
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

/** The primary is back after a restart in place, and its standbys are about to stream. Meanwhile k is not reduced. */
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

/** The primary did not come back in place, so the ordinary rules apply to its epoch. */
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

/** Why no further member may be stopped now. Null: the cluster is healthy, but for the standby `exceptId`. */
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

/** In a cluster that follows no commit waits for a member, so a source that is away holds nothing up. */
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

/** Why a member is not completely back, as the end of a sentence. Null: it is. */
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
  // The primary does not see a standby that follows another one.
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

/** The cluster is not healthy, and a member that is to be restarted is the reason: its restart may be the remedy. Null: none is. */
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
  // Commits also stall because of the standbys.
  const isFailing = judgement.kind !== "healthy" && judgement.reason !== "commits-stalled";
  if (due.some(({ memberId }) => memberId === reign.primaryId) && status !== undefined) {
    const isStuck = restart.targets.length === 1 && !isWritable(view.state, reign.primaryId, status.postgres);
    const isSick =
      (isFailing && judgement.reason !== "primary-silent") || isStuck || status.limits === undefined;
    if (isSick && standbyWithLess(view, reign) === null) return restartPrimary(view, reign, restart, true);
  }
  const sick = inOrder(view, due).filter(({ memberId }) => {
    const member = memberById(view.state, memberId);
    // No standby streams from a primary that is failing, and the failover needs them.
    const mayBeNeeded = memberId === reign.primaryId || (isFailing && heardStandby(view, memberId) !== null);
    // A pause is no sickness, and a restart ends it: that needs a request for this member alone.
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

/** Whether the member still has to restart: the same instance runs as at the request, or a restart would apply a pending parameter. */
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
  // No restart here lowers the limits of a source.
  const restartsMax = view.state.following == null ? RESTARTS_MAX : 1;
  return restarts < restartsMax && wouldHelp(view, reign, memberId, { ...status, pendingRestart: pending });
}

/** After its restart only these can still be pending, because of the primary's value. */
function limitsIn({ pendingRestart = [] }: MemberStatus): readonly string[] {
  return pendingRestart.filter(isStandbyLimit);
}

/** Whether a restart would apply a pending parameter. A shared limit cannot become less than the primary's. */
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

/** Whether a restart of the primary would lower a shared limit. */
export function shrinks(view: ClusterView, reign: Reign): boolean {
  const limits = limitsOf(view, reign.primaryId);
  return limits !== null && STANDBY_LIMITS.some((name) => limits[name].wanted < limits[name].running);
}

/** A standby whose replay would stop when the primary starts with its new limits. Null: there is none. */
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

/** The most likely successor comes last. So does the head, whose restart interrupts the stream of all others. */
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

/** Commits go on now, and would not without this standby. */
function wouldStall(view: ClusterView, reign: Reign, id: MemberId): boolean {
  const ids = acknowledging(view, reign);
  return ids.includes(id) && ids.length === reign.cohort.k;
}

/** The standbys of the cohort that stream from the primary. */
export function acknowledging(view: ClusterView, reign: Reign): readonly MemberId[] {
  const primary = view.observations.get(reign.primaryId)?.status.postgres;
  return primary?.kind === "primary" ? streamingOf(view.state, reign.cohort, primary) : [];
}

/**
 * By a switchover if another member can take over: it already runs with the new values, and clients notice only the switchover. In
 * place if a limit is lowered (every standby still has the higher value), if nobody can take over, or if that would lose rows or slots.
 *
 * @param isSick its price may never be known, so only a known loss keeps it in place.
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
  // Nobody has read the price of a window's restart: it fails rather than lose something.
  if (strategy === "auto" && (restart.isOfWindow === true || canStayInPlace(view, reign))) {
    const facts = lookedFacts(view, restartKey(view));
    if (facts === null) return hold("restart-pricing");
    const losses = lossesOfSwitchover(view, target.id, facts, !isSick);
    if (losses.length > 0) return stayInPlace(view, reign, restart, losses);
  }
  const giveUp = (refusal: string) => end(restart, "failed", refusal);
  return handOver(view, reign, { id, targetId: target.id, reason: "restart-by-switchover" }, giveUp);
}

/** The operation's log says once why there is no switchover. */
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

/** Every member of the restart has had its turn, and is back. The health of others is none of its business then. */
function isComplete(view: ClusterView, reign: Reign, restart: PlannedRestart): boolean {
  return restart.targets.every((target) => {
    const member = memberById(view.state, target.memberId);
    if (member === undefined || member.isLeaving) return true;
    return !isDue(view, reign, restart, target) && whyNotBack(view, reign, member) === null;
  });
}

/** Those whose server is another one than at the request. */
function whoWasRestarted(view: ClusterView, { targets }: PlannedRestart): string {
  const names = targets
    .filter(
      ({ memberId, instance }) => (view.observations.get(memberId)?.status.instance ?? instance) !== instance,
    )
    .map(({ memberId }) => memberName(view.state, memberId));
  return `PostgreSQL has been restarted on ${names.join(", ") || "no member"}`;
}

/** Nobody is left to restart. That is a success only if no value waits any more. */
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
