/** Applies the commands with which members report the progress and the end of an operation. */

import type { ApplyResult, ChangeOf } from "../applied.ts";
import { accept, event, refuse, withMember } from "../applied.ts";
import type { Command } from "../command.ts";
import { withDataState } from "../members/apply-members.ts";
import { withStoppedFlagCleared } from "../members/apply-stop.ts";
import { type ClusterState, memberById } from "../state.ts";
import { closeOperation, isRunning, logOperation } from "./operations.ts";

/** Sets the next phase of an operation, and adds a line to its log. */
export function progressOperation(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"progress-operation">,
): ApplyResult {
  // A cancelled operation keeps its phase until it finishes.
  const isCancelled = state.operations.some(
    ({ id, cancelledBy }) => id === change.operationId && cancelledBy !== undefined,
  );
  if (isCancelled || !isRunning(state, change.operationId)) return refuse(state, "stale-operation");
  return accept(logOperation(state, command, change.operationId, change.phase, change.message));
}

/**
 * Finishes an operation as succeeded or failed, and clears the parts of the cluster state that belonged to
 * it.
 */
export function finishOperation(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"finish-operation">,
): ApplyResult {
  const operation = state.operations.find(({ id }) => id === change.operationId);
  if (operation?.status !== "running") return refuse(state, "stale-operation");
  const closed = closeOperation(state, command, change.operationId, change.status, change.message);
  // A failed initialization that created no data can be repeated. One that has created PostgreSQL's data
  // cannot, because a second one would replace that data (invariant F7 in `roadmap/0002-failover.md`).
  const mayInitializeAgain =
    operation.kind === "initialize" && change.status === "failed" && state.systemIdentifier === null;
  const hasStopFailed = operation.kind === "stop" && change.status === "failed";
  const afterStop = hasStopFailed ? withStoppedFlagCleared(closed, operation.memberId) : closed;
  const memberKeepingData = change.keepsData === true ? memberById(afterStop, operation.memberId) : undefined;
  const finished = {
    ...(memberKeepingData?.data === "replace"
      ? withMember(afterStop, withDataState(memberKeepingData, "ready"))
      : afterStop),
    ...(afterStop.restart?.operationId === change.operationId ? { restart: null } : {}),
    ...(afterStop.upgrade?.operationId === change.operationId ? { upgrade: null } : {}),
  };
  return accept(
    mayInitializeAgain ? { ...finished, initialization: null } : finished,
    event(command, `operation.${change.status}`, {
      operation: change.operationId,
      kind: operation.kind,
      detail: change.message,
    }),
  );
}
