/**
 * Applies the commands of a planned restart: the request, the leader's steps, and an operator's pause,
 * resumption or cancellation.
 */

import type { MemberId } from "../../base/ids.ts";
import { type ApplyResult, accept, type ChangeOf, event, refuse } from "../applied.ts";
import type { Command, RefusalCode } from "../command.ts";
import { admitOperation, type RequestedOperation, refusalIfBlocked } from "../history/admit.ts";
import { line } from "../history/operation-lines.ts";
import { NEXT_STEP_PHASE } from "../history/operation-table.ts";
import { closeOperation, isRunning, logOperation } from "../history/operations.ts";
import type { EpochState } from "../safety/epoch-state.ts";
import { followedEpochStateOf } from "../site/source-epoch.ts";
import { type ClusterState, memberById, memberName } from "../state.ts";
import type { PlannedRestart, RestartTarget } from "./restart.ts";

/** Records the request for a restart. The leader decides in which order and when the members restart. */
export function planRestart(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"plan-restart">,
): ApplyResult {
  const reign = followedEpochStateOf(state);
  if (reign === null) return refuse(state, "not-initialized");
  const [first] = change.targets;
  const { operationId, strategy, isPendingOnly, mayStall, timeoutMs } = change;
  const targets = change.targets.map((target) => ({ ...target, restarts: 0 }));
  const restart = { operationId, strategy, isPendingOnly, mayStall, timeoutMs, targets, step: null };
  const names = targets.map(({ memberId }) => memberName(state, memberId)).join(", ");
  const started = admitOperation(state, command, {
    id: operationId,
    kind: "restart",
    memberId: first?.memberId ?? reign.primaryId,
    phase: "planned",
    line: line("restart.planned", { members: names }),
  });
  if (!started.ok) return started.error;
  if (first === undefined) return refuse(state, "member-unknown");
  const refusal = targets
    .map(({ memberId }) => whyNotRestartable(state, memberId))
    .find((why) => why !== null);
  if (refusal != null) return refuse(state, refusal);
  return accept(
    { ...started.value, restart },
    event(command, "restart.planned", { members: names, operation: operationId }),
  );
}

function whyNotRestartable(state: ClusterState, memberId: MemberId): RefusalCode | null {
  const member = memberById(state, memberId);
  if (member === undefined) return "member-unknown";
  if (member.kind !== "data") return "member-unsuitable";
  if (member.isLeaving) return "member-leaving";
  return member.stopped === undefined ? null : "member-stopped";
}

/**
 * Describes the restart's step for one member, so that it can be checked for conflicts with other operations.
 */
export function restartStepRequest({ operationId }: PlannedRestart, memberId: MemberId): RequestedOperation {
  return { kind: "restart", memberId, phase: NEXT_STEP_PHASE, partOf: operationId };
}

/**
 * Starts the step of one member. Once this is applied, the member stops the named server instance and starts
 * a new one.
 */
export function startRestartStep(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"begin-restart-step">,
): ApplyResult {
  const [reign, { restart }] = [followedEpochStateOf(state), state];
  if (restart?.operationId !== change.operationId) return refuse(state, "stale-operation");
  const isBlocked = restart.step !== null || restart.isPaused === true || restart.cancelledBy !== undefined;
  if (isBlocked) return refuse(state, "operation-running");
  const refusal = refusalIfBlocked(state, restartStepRequest(restart, change.memberId));
  if (refusal !== null) return refusal;
  if (reign === null || reign.epoch !== change.epoch || reign.fence !== null)
    return refuse(state, "stale-epoch");
  const { memberId, instance, method, epoch } = change;
  if (!restartMethodFitsRole(reign, memberId, method)) return refuse(state, "member-unsuitable");
  const name = memberName(state, memberId);
  const logLine = line("restart.member", { member: name, method });
  const loggedState = logOperation(state, command, restart.operationId, name, logLine);
  return accept(
    { ...loggedState, restart: { ...restart, step: { memberId, instance, method, epoch } } },
    event(command, "restart.member", { member: name, operation: restart.operationId, method }),
  );
}

/**
 * Checks whether the method fits the member's role: `in-place` for the primary, and `standby` for any other
 * member.
 */
function restartMethodFitsRole(
  { primaryId }: EpochState,
  memberId: MemberId,
  method: "standby" | "in-place",
): boolean {
  return (memberId === primaryId) === (method === "in-place");
}

/**
 * Finishes the current step, because the member is back, or because something else has made the step
 * obsolete.
 */
export function finishRestartStep(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"end-restart-step">,
): ApplyResult {
  const { restart } = state;
  const isCurrentStep =
    restart?.operationId === change.operationId && restart.step?.memberId === change.memberId;
  if (restart == null || !isCurrentStep) return refuse(state, "stale-operation");
  const name = memberName(state, change.memberId);
  const targets = restart.targets.map(
    (target): RestartTarget =>
      target.memberId === change.memberId ? { ...target, restarts: target.restarts + 1 } : target,
  );
  const phase = restart.isPaused ? "paused" : name;
  const loggedState = logOperation(state, command, restart.operationId, phase, change.message);
  const betweenSteps: PlannedRestart = { ...restart, targets, step: null };
  return accept(
    { ...loggedState, restart: betweenSteps },
    event(command, "restart.member-back", {
      member: name,
      operation: restart.operationId,
      detail: change.message,
    }),
  );
}

/**
 * Applies an operator's request to pause, resume or cancel a planned restart. A member that is already
 * restarting finishes its restart in any case.
 */
export function controlRestart(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"steer-restart">,
): ApplyResult {
  const { restart } = state;
  if (restart?.operationId !== change.operationId) {
    const isOtherOperation = isRunning(state, change.operationId);
    return refuse(state, isOtherOperation ? "not-steerable" : "stale-operation");
  }
  const { by } = command;
  const { operationId: operation } = change;
  switch (change.wish) {
    case "pause": {
      const loggedState = logOperation(state, command, operation, "paused", line("restart.paused", { by }));
      const paused = { ...loggedState, restart: { ...restart, isPaused: true } };
      return accept(paused, event(command, "restart.paused", { operation }));
    }
    case "resume": {
      const { isPaused: _isPaused, ...resumedRestart } = restart;
      const loggedState = logOperation(state, command, operation, "planned", line("restart.resumed", { by }));
      return accept(
        { ...loggedState, restart: resumedRestart },
        event(command, "restart.resumed", { operation }),
      );
    }
    default: {
      const waitsFor = restart.step === null ? null : memberName(state, restart.step.memberId);
      const logLine = line("restart.cancelled", { by, waitsFor });
      const cancelEvent = event(command, "restart.cancelled", { operation, waitsFor });
      if (restart.step === null) {
        const closed = closeOperation(state, command, operation, "failed", logLine);
        return accept({ ...closed, restart: null }, cancelEvent);
      }
      const loggedState = logOperation(state, command, operation, "ending", logLine);
      return accept({ ...loggedState, restart: { ...restart, cancelledBy: by } }, cancelEvent);
    }
  }
}
