/**
 * Applies the commands that record the use of maintenance windows. No schedule is evaluated here, because
 * members may have different time zone databases, and must still compute the same state.
 */
import { type ApplyResult, accept, type ChangeOf, refuse } from "../applied.ts";
import type { Command } from "../command.ts";
import type { ClusterSpec } from "../spec/spec.ts";
import type { ClusterState } from "../state.ts";
import { planRestart } from "./apply-restart.ts";
import { WINDOW_AUTHOR, windowRecordAfterChange } from "./window.ts";

/**
 * Starts the restart of a maintenance window. Each window starts at most one restart, whichever leader
 * proposes it.
 */
export function startWindowRestart(
  state: ClusterState,
  command: Command,
  { startMs, ...plan }: ChangeOf<"begin-window-restart">,
): ApplyResult {
  const { windows } = state;
  if (windows === undefined || startMs <= windows.afterMs) return refuse(state, "time-passed");
  const change = { ...plan, kind: "plan-restart", isPendingOnly: true, mayStall: false } as const;
  const planned = planRestart(state, { ...command, by: WINDOW_AUTHOR }, change);
  if (!planned.outcome.ok || planned.state?.restart == null) return planned;
  return {
    ...planned,
    state: {
      ...planned.state,
      restart: { ...planned.state.restart, isOfWindow: true },
      windows: { ...windows, afterMs: startMs, operationId: plan.operationId },
    },
  };
}

/**
 * Replaces the leader's record of a pending restart, unless the command refers to another generation of the
 * spec.
 */
export function recordPendingRestart(
  state: ClusterState,
  _: Command,
  change: ChangeOf<"note-window">,
): ApplyResult {
  if (state.windows === undefined || change.generation !== state.generation)
    return refuse(state, "stale-generation");
  const { pending: _pending, ...rest } = state.windows;
  return accept({ ...state, windows: change.pending === null ? rest : { ...rest, pending: change.pending } });
}

/** Returns the state with its record of maintenance windows adjusted to a new spec. */
export function withWindowRecordFor(state: ClusterState, spec: ClusterSpec, atMs: number): ClusterState {
  const { windows: before, ...rest } = state;
  const windows = windowRecordAfterChange(before, state.spec.maintenance, spec.maintenance, atMs);
  return windows === undefined ? rest : { ...state, windows };
}
