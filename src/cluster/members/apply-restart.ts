/**
 * Applies the commands of a planned restart: the request, the leader's steps, and an operator's pause,
 * resumption or cancellation.
 */

import type { MemberId } from "../../base/ids.ts";
import { type Applied, accept, type ChangeOf, event, refuse } from "../applied.ts";
import type { Command, RefusalCode } from "../command.ts";
import { admit, refusalOf, type Wanted } from "../history/admit.ts";
import { line } from "../history/operation-lines.ts";
import { NEXT_STEP } from "../history/operation-table.ts";
import { closeOperation, isRunning, logOperation } from "../history/operations.ts";
import { reignFollowedBy } from "../site/followed-reign.ts";
import { type ClusterState, memberById, memberName, type Reign } from "../state.ts";
import type { PlannedRestart, RestartTarget } from "./restart.ts";

/** Records the request for a restart. The leader decides in which order and when the members restart. */
export function planRestart(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"plan-restart">,
): Applied {
  const reign = reignFollowedBy(state);
  if (reign === null) return refuse(state, "not-initialized");
  const [first] = change.targets;
  const { operationId, strategy, isPendingOnly, mayStall, timeoutMs } = change;
  const targets = change.targets.map((target) => ({ ...target, restarts: 0 }));
  const restart = { operationId, strategy, isPendingOnly, mayStall, timeoutMs, targets, step: null };
  const names = targets.map(({ memberId }) => memberName(state, memberId)).join(", ");
  const begun = admit(state, command, {
    id: operationId,
    kind: "restart",
    memberId: first?.memberId ?? reign.primaryId,
    phase: "planned",
    line: line("restart.planned", { members: names }),
  });
  if (!begun.ok) return begun.error;
  if (first === undefined) return refuse(state, "member-unknown");
  const refusal = targets.map(({ memberId }) => whyNot(state, memberId)).find((why) => why !== null);
  if (refusal != null) return refuse(state, refusal);
  return accept(
    { ...begun.value, restart },
    event(command, "restart.planned", { members: names, operation: operationId }),
  );
}

function whyNot(state: ClusterState, memberId: MemberId): RefusalCode | null {
  const member = memberById(state, memberId);
  if (member === undefined) return "member-unknown";
  if (member.kind !== "data") return "member-unsuitable";
  if (member.isLeaving) return "member-leaving";
  return member.stopped === undefined ? null : "member-stopped";
}

/**
 * Describes the restart's step for one member, so that it can be checked for conflicts with other operations.
 */
export function wantedStep({ operationId }: PlannedRestart, memberId: MemberId): Wanted {
  return { kind: "restart", memberId, phase: NEXT_STEP, partOf: operationId };
}

/**
 * Starts the step of one member. Once this is applied, the member stops the named server instance and starts
 * a new one.
 */
export function beginRestartStep(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"begin-restart-step">,
): Applied {
  const [reign, { restart }] = [reignFollowedBy(state), state];
  if (restart?.operationId !== change.operationId) return refuse(state, "stale-operation");
  const isHeld = restart.step !== null || restart.isPaused === true || restart.cancelledBy !== undefined;
  if (isHeld) return refuse(state, "operation-running");
  const refusal = refusalOf(state, wantedStep(restart, change.memberId));
  if (refusal !== null) return refusal;
  if (reign === null || reign.epoch !== change.epoch || reign.fence !== null)
    return refuse(state, "stale-epoch");
  const { memberId, instance, method, epoch } = change;
  if (!isOf(reign, memberId, method)) return refuse(state, "member-unsuitable");
  const name = memberName(state, memberId);
  const said = line("restart.member", { member: name, method });
  const told = logOperation(state, command, restart.operationId, name, said);
  return accept(
    { ...told, restart: { ...restart, step: { memberId, instance, method, epoch } } },
    event(command, "restart.member", { member: name, operation: restart.operationId, method }),
  );
}

/**
 * Checks whether the method fits the member's role: `in-place` for the primary, and `standby` for any other
 * member.
 */
function isOf({ primaryId }: Reign, memberId: MemberId, method: "standby" | "in-place"): boolean {
  return (memberId === primaryId) === (method === "in-place");
}

/**
 * Finishes the current step, because the member is back, or because something else has made the step
 * obsolete.
 */
export function endRestartStep(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"end-restart-step">,
): Applied {
  const { restart } = state;
  const isThis = restart?.operationId === change.operationId && restart.step?.memberId === change.memberId;
  if (restart == null || !isThis) return refuse(state, "stale-operation");
  const name = memberName(state, change.memberId);
  const targets = restart.targets.map(
    (target): RestartTarget =>
      target.memberId === change.memberId ? { ...target, restarts: target.restarts + 1 } : target,
  );
  const phase = restart.isPaused ? "paused" : name;
  const told = logOperation(state, command, restart.operationId, phase, change.message);
  const ended: PlannedRestart = { ...restart, targets, step: null };
  return accept(
    { ...told, restart: ended },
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
export function steerRestart(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"steer-restart">,
): Applied {
  const { restart } = state;
  if (restart?.operationId !== change.operationId) {
    const isOther = isRunning(state, change.operationId);
    return refuse(state, isOther ? "not-steerable" : "stale-operation");
  }
  const { by } = command;
  const { operationId: operation } = change;
  switch (change.wish) {
    case "pause": {
      const told = logOperation(state, command, operation, "paused", line("restart.paused", { by }));
      const paused = { ...told, restart: { ...restart, isPaused: true } };
      return accept(paused, event(command, "restart.paused", { operation }));
    }
    case "resume": {
      const { isPaused: _isPaused, ...going } = restart;
      const told = logOperation(state, command, operation, "planned", line("restart.resumed", { by }));
      return accept({ ...told, restart: going }, event(command, "restart.resumed", { operation }));
    }
    default: {
      const waitsFor = restart.step === null ? null : memberName(state, restart.step.memberId);
      const said = line("restart.cancelled", { by, waitsFor });
      const cancelled = event(command, "restart.cancelled", { operation, waitsFor });
      if (restart.step === null) {
        const closed = closeOperation(state, command, operation, "failed", said);
        return accept({ ...closed, restart: null }, cancelled);
      }
      const told = logOperation(state, command, operation, "ending", said);
      return accept({ ...told, restart: { ...restart, cancelledBy: by } }, cancelled);
    }
  }
}
