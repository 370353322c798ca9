/**
 * Decides whether a pending restart starts in the maintenance window, and records why it has not
 * (`roadmap/0011`).
 *
 * Windows follow the leader's wall clock, because operators define them in wall-clock time. Only a window
 * that is open now is used. A window that passed without a leader, or that the clock jumped over, is not made
 * up for.
 */

import type { Member } from "../../cluster/member.ts";
import { RESTART_TIMEOUT_MS } from "../../cluster/members/restart.ts";
import { whyCommitsWouldStall } from "../../cluster/members/restart-stall.ts";
import {
  lastWindowStart,
  type MaintenanceSpec,
  openWindowStart,
  type PendingRestart,
  type WindowRecord,
} from "../../cluster/members/window.ts";
import { STANDBY_LIMITS } from "../../cluster/parameters/parameter-rules.ts";
import { whyRestartIsUseless } from "../../cluster/parameters/prepared-limit.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { followedEpochStateOf } from "../../cluster/site/source-epoch.ts";
import { type ClusterDecision, propose } from "../cluster-decision.ts";
import { type ClusterView, dataMembersThatShouldRun, recentStatusOf } from "../cluster-view.ts";
import { limitRisksOf } from "../failover/limit-risks.ts";
import type { Reason } from "../reasons.ts";
import {
  acknowledgingStandbyIds,
  LASTING_PROBLEM_MS_MIN,
  whyNotRestartNow,
  whyRestartIsRisky,
} from "./decide-restart.ts";
import { whyNotRestartUnattended } from "./unattended.ts";

/**
 * How long the leader waits after it first sees a pending restart. Members report it at different times, and
 * the order of the restarts depends on all their reports.
 */
export const PENDING_REPORT_WAIT_MS = 3_000;
/**
 * The shortest time between two records of an obstacle, so that one that comes and goes does not fill the
 * Raft log.
 */
export const OBSTACLE_RECORD_INTERVAL_MS = 5_000;
const REASON_LENGTH_MAX = 1_000;

/**
 * Starts a restart in the maintenance window, or updates the record of the pending restart.
 * @param otherwise is the leader's decision without the window.
 * @returns null if there is nothing to start or to record. The result is never a hold, so the leader stays
 * idle while a restart waits for its window.
 */
export function decideWindow(view: ClusterView, otherwise: ClusterDecision): ClusterDecision | null {
  const { spec, windows, restart } = view.state;
  const { maintenance } = spec;
  if (maintenance?.restartPending !== true || windows === undefined) return null;
  const reign = followedEpochStateOf(view.state);
  if (reign === null) return null;
  // Nothing is proposed at the start of a failover, so that the failover has the Raft log to itself.
  const isFailingOver = view.fenceSinceMs !== null && view.nowMs - view.fenceSinceMs < LASTING_PROBLEM_MS_MIN;
  if (isFailingOver || otherwise.kind !== "hold" || restart?.isOfWindow === true) return null;
  const { pending } = windows;
  const isPending = dataMembersThatShouldRun(view.state).some((member) => hasPendingRestart(view, member));
  if (pending === undefined)
    return isPending
      ? proposePendingRestartRecord(view, { sinceMs: view.nowWallMs }, "window-awaited")
      : null;
  if (!isPending && haveAllReportedParameters(view))
    return proposePendingRestartRecord(view, null, "window-needless");
  return (
    decideMissedWindow(view, maintenance, windows, pending) ??
    decideInOpenWindow(view, reign, otherwise, openWindowStart(maintenance, view.nowWallMs), pending)
  );
}

function hasPendingRestart({ observations }: ClusterView, { id }: Member): boolean {
  return (observations.get(id)?.status.pendingRestart ?? []).length > 0;
}

/**
 * Checks whether every data member that should run has reported its parameters. A server that has not been
 * probed yet shows no pending restart, even if it has one.
 */
function haveAllReportedParameters(view: ClusterView): boolean {
  return dataMembersThatShouldRun(view.state).every(({ id }) => {
    const status = recentStatusOf(view, id);
    return status?.limits !== undefined && status.isPendingRestartPartial !== true;
  });
}

function proposePendingRestartRecord(
  { state }: ClusterView,
  pending: PendingRestart | null,
  reason: Reason,
): ClusterDecision {
  return propose({ kind: "note-window", generation: state.generation, pending }, reason);
}

function decideInOpenWindow(
  view: ClusterView,
  reign: EpochState,
  otherwise: ClusterDecision,
  startMs: number | null,
  pending: PendingRestart,
): ClusterDecision | null {
  const { state, nowWallMs } = view;
  // The absolute difference is used, because the clock may have been set back since `atMs`.
  const isRecent = (atMs: number, withinMs: number) => Math.abs(nowWallMs - atMs) < withinMs;
  if (startMs === null || startMs <= (state.windows?.afterMs ?? startMs)) return null;
  if (isRecent(pending.sinceMs, PENDING_REPORT_WAIT_MS)) return null;
  // For one heartbeat timeout after an election, a member that is gone, such as the former leader, still
  // counts as responsive.
  if (view.nowMs - view.leadingSinceMs < state.spec.timing.suspectMs) return null;
  const why = whyRestartMustWait(view, reign, otherwise)?.replace(/\.$/, "");
  if (why === undefined) return proposeWindowRestart(view, startMs);
  const { waited } = pending;
  if (
    waited?.startMs === startMs &&
    (waited.why === why || isRecent(waited.atMs, OBSTACLE_RECORD_INTERVAL_MS))
  )
    return null;
  return proposePendingRestartRecord(
    view,
    { ...pending, waited: { startMs, why, atMs: nowWallMs } },
    "window-waiting",
  );
}

/**
 * Returns why the restart must wait, or null if it may start. The checks include those of `guacamole restart
 * --pending-only`.
 */
function whyRestartMustWait(view: ClusterView, reign: EpochState, otherwise: ClusterDecision): string | null {
  const { state, observations } = view;
  const obstacle = whyNotRestartUnattended(view, null) ?? whyNotRestartNow(view, reign, otherwise);
  if (obstacle !== null) return obstacle;
  if (state.restart != null) return "another restart is running";
  const members = dataMembersThatShouldRun(state);
  const downMember = members.find(({ id }) => observations.get(id)?.status.instance === undefined);
  if (downMember !== undefined) return `PostgreSQL on ${downMember.name} does not run`;
  const pendingMembers = members.filter((member) => hasPendingRestart(view, member));
  const risk = whyRestartIsRisky(
    view,
    reign,
    pendingMembers.map(({ id }) => id),
  );
  if (risk !== null) return risk;
  const limitRisk = whyLimitsForbidRestart(view, reign, pendingMembers);
  if (limitRisk !== null) return limitRisk;
  const standbys = { acknowledging: acknowledgingStandbyIds(view, reign), isReached: () => true };
  const stall = pendingMembers
    .map((member) => whyCommitsWouldStall(state, reign, member, standbys))
    .find((why) => why !== null);
  const servers = pendingMembers.map(({ id }) => observations.get(id)?.status);
  return stall ?? whyRestartIsUseless(observations.get(reign.primaryId)?.status, servers);
}

/**
 * Returns what the primary's restart would do to a limit on which the members' own files disagree. A person
 * is told that before a restart, but nobody watches a window.
 */
function whyLimitsForbidRestart(
  view: ClusterView,
  reign: EpochState,
  pending: readonly Member[],
): string | null {
  const primary = pending.find(({ id }) => id === reign.primaryId);
  const limits = dataMembersThatShouldRun(view.state).map(
    ({ id }) => view.observations.get(id)?.status.limits,
  );
  const isDisputed = STANDBY_LIMITS.some(
    (name) => new Set(limits.map((each) => each?.[name].wanted)).size > 1,
  );
  if (primary === undefined || !isDisputed) return null;
  const [risk] = limitRisksOf(
    view,
    reign,
    primary,
    pending.map(({ id }) => id),
  );
  return risk === undefined ? null : `${primary.name} ${risk}`;
}

function proposeWindowRestart(view: ClusterView, startMs: number): ClusterDecision {
  const targets = dataMembersThatShouldRun(view.state).flatMap(({ id: memberId }) => {
    const instance = view.observations.get(memberId)?.status.instance;
    return instance === undefined ? [] : [{ memberId, instance }];
  });
  return propose(
    {
      kind: "begin-window-restart",
      startMs,
      operationId: `window-${startMs}-${view.state.generation}`,
      strategy: "auto",
      timeoutMs: RESTART_TIMEOUT_MS,
      targets,
    },
    "window-open",
  );
}

/** Records the last window that has closed while the restart was pending. */
function decideMissedWindow(
  view: ClusterView,
  spec: MaintenanceSpec,
  windows: WindowRecord,
  pending: PendingRestart,
): ClusterDecision | null {
  const afterMs = Math.max(pending.sinceMs - spec.durationMs, pending.missed?.startMs ?? 0);
  const startMs = lastWindowStart(spec, afterMs, view.nowWallMs - spec.durationMs);
  const why = startMs === null ? null : whyWindowMissed(view, windows, pending, startMs);
  if (startMs === null || why === null) return null;
  const missed = { startMs, why: why.slice(0, REASON_LENGTH_MAX).toWellFormed() };
  return proposePendingRestartRecord(view, { ...pending, missed }, "window-missed");
}

/**
 * Returns why the restart did not take place in the window that opened at `startMs`. Null if that window does
 * not count as missed, because the restart became pending too late.
 */
function whyWindowMissed(
  { state }: ClusterView,
  { afterMs, operationId }: WindowRecord,
  { sinceMs, waited }: PendingRestart,
  startMs: number,
): string | null {
  if (startMs < afterMs) return null;
  const operation = state.operations.find(({ id }) => id === operationId);
  // With a slow member, the restart of an earlier window may have lasted into this window.
  const hasLastedIntoWindow = (operation?.finishedAtMs ?? 0) > startMs && waited?.startMs !== startMs;
  if (operationId !== undefined && (startMs === afterMs || hasLastedIntoWindow)) {
    const becamePendingLater =
      operation?.status === "succeeded" || (operation?.finishedAtMs ?? sinceMs) < sinceMs;
    if (becamePendingLater) return null;
    const lastLine = operation?.log.at(-1);
    const outcome = lastLine?.code === "restart.cancelled" ? "an operator cancelled it" : lastLine?.message;
    return `its restart, operation ${operationId}, did not finish${outcome === undefined ? "" : `: ${outcome}`}`;
  }
  if (waited?.startMs === startMs) return waited.why;
  return sinceMs + PENDING_REPORT_WAIT_MS <= startMs
    ? "there was no working Raft leader during the window: the members had no majority, or the Raft leader's clock jumped"
    : null;
}
