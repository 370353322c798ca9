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
import { whyStall } from "../../cluster/members/restart-stall.ts";
import {
  lastStart,
  type MaintenanceSpec,
  openStart,
  type PendingRestart,
  type WindowRecord,
} from "../../cluster/members/window.ts";
import { whyInVain } from "../../cluster/parameters/values-in-force.ts";
import { reignFollowedBy } from "../../cluster/site/followed-reign.ts";
import type { Reign } from "../../cluster/state.ts";
import { type ClusterDecision, propose } from "../cluster-decision.ts";
import { type ClusterView, runningDataMembers, statusIfHeard } from "../cluster-view.ts";
import type { Reason } from "../reasons.ts";
import { acknowledging, SICK_MS_MIN, whyNotNow, whyRestartIsRisky } from "./decide-restart.ts";
import { whyNotUnattended } from "./unattended.ts";

/**
 * How long the leader waits after it first sees a pending restart. Members report it at different times, and
 * the order of the restarts depends on all their reports.
 */
export const SPREAD_MS = 3_000;
/**
 * The shortest time between two records of an obstacle, so that one that comes and goes does not fill the
 * Raft log.
 */
export const NOTES_APART_MS = 5_000;
const WHY_MAX = 1_000;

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
  const reign = reignFollowedBy(view.state);
  if (reign === null) return null;
  // Nothing is proposed at the start of a failover, so that the failover has the Raft log to itself.
  const isFailingOver = view.fenceSinceMs !== null && view.nowMs - view.fenceSinceMs < SICK_MS_MIN;
  if (isFailingOver || otherwise.kind !== "hold" || restart?.isOfWindow === true) return null;
  const { pending } = windows;
  const isPending = runningDataMembers(view.state).some((member) => waits(view, member));
  if (pending === undefined)
    return isPending ? note(view, { sinceMs: view.nowWallMs }, "window-awaited") : null;
  if (!isPending && haveAllReported(view)) return note(view, null, "window-needless");
  return (
    decideMissed(view, maintenance, windows, pending) ??
    decideOpen(view, reign, otherwise, openStart(maintenance, view.nowWallMs), pending)
  );
}

function waits({ observations }: ClusterView, { id }: Member): boolean {
  return (observations.get(id)?.status.pendingRestart ?? []).length > 0;
}

/**
 * Checks whether every member has reported its parameters. A server that has not been probed yet shows no
 * pending restart, even if it has one.
 */
function haveAllReported(view: ClusterView): boolean {
  return runningDataMembers(view.state).every(({ id }) => statusIfHeard(view, id)?.limits !== undefined);
}

function note({ state }: ClusterView, pending: PendingRestart | null, reason: Reason): ClusterDecision {
  return propose({ kind: "note-window", generation: state.generation, pending }, reason);
}

function decideOpen(
  view: ClusterView,
  reign: Reign,
  otherwise: ClusterDecision,
  startMs: number | null,
  pending: PendingRestart,
): ClusterDecision | null {
  const { state, nowWallMs } = view;
  // The absolute difference is used, because the clock may have been set back since `atMs`.
  const isRecent = (atMs: number, withinMs: number) => Math.abs(nowWallMs - atMs) < withinMs;
  if (startMs === null || startMs <= (state.windows?.afterMs ?? startMs)) return null;
  if (isRecent(pending.sinceMs, SPREAD_MS)) return null;
  // For one heartbeat timeout after an election, a member that is gone, such as the former leader, still
  // counts as responsive.
  if (view.nowMs - view.leadingSinceMs < state.spec.timing.suspectMs) return null;
  const why = whyWait(view, reign, otherwise)?.replace(/\.$/, "");
  if (why === undefined) return begin(view, startMs);
  const { waited } = pending;
  if (waited?.startMs === startMs && (waited.why === why || isRecent(waited.atMs, NOTES_APART_MS)))
    return null;
  return note(view, { ...pending, waited: { startMs, why, atMs: nowWallMs } }, "window-waiting");
}

/**
 * Returns why the restart must wait, or null if it may start. The checks include those of `guacamole restart
 * --pending-only`.
 */
function whyWait(view: ClusterView, reign: Reign, otherwise: ClusterDecision): string | null {
  const { state, observations } = view;
  const obstacle = whyNotUnattended(view, null) ?? whyNotNow(view, reign, otherwise);
  if (obstacle !== null) return obstacle;
  if (state.restart != null) return "another restart is running";
  const members = runningDataMembers(state);
  const down = members.find(({ id }) => observations.get(id)?.status.instance === undefined);
  if (down !== undefined) return `PostgreSQL on ${down.name} does not run`;
  const waiting = members.filter((member) => waits(view, member));
  const risk = whyRestartIsRisky(
    view,
    reign,
    waiting.map(({ id }) => id),
  );
  if (risk !== null) return risk;
  const standbys = { acknowledging: acknowledging(view, reign), isReached: () => true };
  const stall = waiting.map((member) => whyStall(state, reign, member, standbys)).find((why) => why !== null);
  const servers = waiting.map(({ id }) => observations.get(id)?.status);
  return stall ?? whyInVain(observations.get(reign.primaryId)?.status, servers);
}

function begin(view: ClusterView, startMs: number): ClusterDecision {
  const targets = runningDataMembers(view.state).flatMap(({ id: memberId }) => {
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
function decideMissed(
  view: ClusterView,
  spec: MaintenanceSpec,
  windows: WindowRecord,
  pending: PendingRestart,
): ClusterDecision | null {
  const afterMs = Math.max(pending.sinceMs - spec.durationMs, pending.missed?.startMs ?? 0);
  const startMs = lastStart(spec, afterMs, view.nowWallMs - spec.durationMs);
  const why = startMs === null ? null : whyMissed(view, windows, pending, startMs);
  if (startMs === null || why === null) return null;
  const missed = { startMs, why: why.slice(0, WHY_MAX).toWellFormed() };
  return note(view, { ...pending, missed }, "window-missed");
}

/**
 * Returns why the restart did not take place in the window that opened at `startMs`. Null if that window does
 * not count as missed, because the restart became pending too late.
 */
function whyMissed(
  { state }: ClusterView,
  { afterMs, operationId }: WindowRecord,
  { sinceMs, waited }: PendingRestart,
  startMs: number,
): string | null {
  if (startMs < afterMs) return null;
  const operation = state.operations.find(({ id }) => id === operationId);
  // With a slow member, the restart of an earlier window may have lasted into this window.
  const hasLasted = (operation?.finishedAtMs ?? 0) > startMs && waited?.startMs !== startMs;
  if (operationId !== undefined && (startMs === afterMs || hasLasted)) {
    const isLater = operation?.status === "succeeded" || (operation?.finishedAtMs ?? sinceMs) < sinceMs;
    if (isLater) return null;
    const last = operation?.log.at(-1);
    const how = last?.code === "restart.cancelled" ? "an operator cancelled it" : last?.message;
    return `its restart, operation ${operationId}, did not finish${how === undefined ? "" : `: ${how}`}`;
  }
  if (waited?.startMs === startMs) return waited.why;
  return sinceMs + SPREAD_MS <= startMs
    ? "there was no working Raft leader during the window: the members had no majority, or the Raft leader's clock jumped"
    : null;
}
