/**
 * Applies the commands of a switchover: scheduling one, cancelling the schedule, starting the switchover, and
 * aborting it. A scheduled switchover is carried out by `begin-switchover`, like any other.
 */

import type { Epoch, MemberId } from "../../base/ids.ts";
import { type ApplyResult, accept, type ChangeOf, event, refuse } from "../applied.ts";
import type { Command } from "../command.ts";
import { admitOperation, type RequestedOperation } from "../history/admit.ts";
import { line } from "../history/operation-lines.ts";
import { beginOperation, closeOperation, isRunning, logOperation } from "../history/operations.ts";
import { type ClusterState, memberById, memberName, type ScheduledSwitchover } from "../state.ts";
import { FAILBACK_AUTHOR, withFailback } from "./placement.ts";

/**
 * Schedules a switchover. Only one can be scheduled at a time. Its conditions are checked when it is due, so
 * only impossible requests are refused now.
 */
export function scheduleSwitchover(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"schedule-switchover">,
): ApplyResult {
  const { reign, pauses = [] } = state;
  const { scheduleId, primaryId, targetId, dueAtMs } = change;
  if (reign === null) return refuse(state, "not-initialized");
  if (state.scheduledSwitchover != null) return refuse(state, "scheduled-already");
  if (reign.primaryId !== primaryId) return refuse(state, "stale-epoch");
  if (pauses.length > 0) return refuse(state, "paused");
  if (dueAtMs <= command.atMs) return refuse(state, "time-passed");
  if (targetId !== null) {
    const target = memberById(state, targetId);
    if (target === undefined) return refuse(state, "member-unknown");
    if (target.id === primaryId || target.kind !== "data") return refuse(state, "member-unsuitable");
    if (target.isLeaving) return refuse(state, "member-leaving");
  }
  const { by, atMs } = command;
  const scheduledSwitchover = { id: scheduleId, primaryId, targetId, dueAtMs, by, atMs };
  const { from, to } = namesOf(state, scheduledSwitchover);
  return accept(
    { ...state, scheduledSwitchover },
    event(command, "switchover.scheduled", { from, to, dueAtMs, operation: scheduleId }),
  );
}

/**
 * Schedules an immediate failback to the preferred zone. The failback is recorded before it starts, so that
 * no leader retries it immediately, whatever its outcome.
 */
export function planFailback(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"plan-return">,
): ApplyResult {
  const { scheduleId, primaryId, targetId, generation, lastId } = change;
  if (generation !== state.generation) return refuse(state, "stale-generation");
  if (lastId !== (state.zoneReturn?.operationId ?? null)) return refuse(state, "stale-operation");
  const planned = scheduleSwitchover(
    state,
    { ...command, by: FAILBACK_AUTHOR },
    { kind: "schedule-switchover", scheduleId, primaryId, targetId, dueAtMs: command.atMs + 1 },
  );
  if (!planned.outcome.ok || planned.state === null) return planned;
  const zoneReturn = withFailback(state.zoneReturn, scheduleId, command.atMs);
  return { ...planned, state: { ...planned.state, zoneReturn } };
}

/**
 * Removes the scheduled switchover, so that the primary stays. If the change has a reason, the switchover was
 * impossible, and is recorded as a failed operation.
 */
export function cancelSwitchover(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"cancel-switchover">,
): ApplyResult {
  const scheduled = state.scheduledSwitchover;
  if (scheduled == null || scheduled.id !== change.scheduleId) return refuse(state, "not-scheduled");
  const { from, to } = namesOf(state, scheduled);
  const withoutSchedule: ClusterState = { ...state, scheduledSwitchover: null };
  const fields = { from, to, dueAtMs: scheduled.dueAtMs, operation: scheduled.id };
  const { reason } = change;
  if (reason === null) return accept(withoutSchedule, event(command, "switchover.unscheduled", fields));
  return accept(
    recordAsFailed(withoutSchedule, command, scheduled, reason),
    event(command, "switchover.not-done", { ...fields, reason }),
  );
}

function recordAsFailed(
  state: ClusterState,
  command: Command,
  scheduled: ScheduledSwitchover,
  reason: string,
): ClusterState {
  const withOperation = beginOperation(
    state,
    { ...command, by: scheduled.by },
    {
      id: scheduled.id,
      kind: "switchover",
      memberId: scheduled.targetId ?? scheduled.primaryId,
      ...(state.reign === null
        ? {}
        : { handsOver: { primaryId: scheduled.primaryId, epoch: state.reign.epoch } }),
      phase: "scheduled",
      line: line("switchover.due", namesOf(state, scheduled)),
    },
  );
  return closeOperation(
    withOperation,
    command,
    scheduled.id,
    "failed",
    line("switchover.not-done", { reason }),
  );
}

function namesOf(
  state: ClusterState,
  { primaryId, targetId }: ScheduledSwitchover,
): { readonly from: string; readonly to: string | null } {
  return {
    from: memberName(state, primaryId),
    to: targetId === null ? null : memberName(state, targetId),
  };
}

/** Returns the id of the switchover that a stop or a restart operation starts in this epoch. */
export function childSwitchoverId(operationId: string, epoch: Epoch): string {
  return `${operationId}-switchover-${epoch}`;
}

/**
 * Describes a switchover for the check against conflicting operations. A switchover that a stop or a restart
 * starts is part of that operation, and inherits its claims.
 */
export function switchoverRequestOf(
  id: string,
  targetId: MemberId,
): RequestedOperation & { phase: "stopping" } {
  return {
    kind: "switchover",
    memberId: targetId,
    phase: "stopping",
    partOf: /^(.+)-switchover-\d+$/.exec(id)?.[1],
  };
}

/** Starts a switchover. The primary then shuts down cleanly, so that the target can be promoted. */
export function beginSwitchover(
  state: ClusterState,
  proposedCommand: Command,
  change: ChangeOf<"begin-switchover">,
): ApplyResult {
  const { reign } = state;
  const scheduled = change.scheduleId === undefined ? null : (state.scheduledSwitchover ?? null);
  // Several leaders may propose the same scheduled switchover. The first command removes the schedule, so the
  // others are refused.
  if (change.scheduleId !== undefined && scheduled?.id !== change.scheduleId)
    return refuse(state, "not-scheduled");
  const command = scheduled === null ? proposedCommand : { ...proposedCommand, by: scheduled.by };
  const target = memberById(state, change.targetId);
  if (reign === null) return refuse(state, "not-initialized");
  if (target === undefined) return refuse(state, "member-unknown");
  if (reign.epoch !== change.epoch || reign.fence !== null) return refuse(state, "stale-epoch");
  const from = memberName(state, reign.primaryId);
  const admitted = admitOperation(state, command, {
    ...switchoverRequestOf(change.operationId, target.id),
    id: change.operationId,
    handsOver: { primaryId: reign.primaryId, epoch: reign.epoch },
    line: line("switchover.begun", { from, to: target.name }),
  });
  if (!admitted.ok) return admitted.error;
  // Until its promotion is recorded, the primary would be treated as still being promoted, so a switchover
  // cannot start yet.
  if (reign.lineage === null) return refuse(state, "stale-epoch");
  if (target.id === reign.primaryId || target.kind !== "data") return refuse(state, "member-unsuitable");
  if (target.isLeaving) return refuse(state, "member-leaving");
  if (target.stopped !== undefined) return refuse(state, "member-stopped");
  // Only synchronous standbys are sure to have every commit. The target must be in the pending set too,
  // because a standby that is about to leave the set would not be chosen.
  const rules = reign.pendingCohort === null ? [reign.cohort] : [reign.cohort, reign.pendingCohort];
  // Under a lease no standby acknowledges commits, so any target qualifies: the primary stops first, and a
  // standby that has its shutdown checkpoint has every commit.
  const isTargetSynchronous = rules.every(
    (rule) => rule.isLeased === true || rule.standbyIds.includes(target.id),
  );
  if (!isTargetSynchronous && change.isOutside !== true) return refuse(state, "member-unsuitable");
  const { operationId, epoch, targetId, interrupts } = change;
  const switchover = { operationId, epoch, targetId, ...(interrupts === undefined ? {} : { interrupts }) };
  return accept(
    { ...admitted.value, switchover, ...(scheduled === null ? {} : { scheduledSwitchover: null }) },
    event(command, "switchover.begun", {
      from,
      to: target.name,
      operation: change.operationId,
      isScheduled: scheduled !== null,
    }),
  );
}

/**
 * Aborts the switchover. The primary stays, or, if the epoch is fenced already, the best standby is promoted.
 */
export function abortSwitchover(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"abort-switchover">,
): ApplyResult {
  if (state.switchover?.operationId !== change.operationId) return refuse(state, "stale-operation");
  if (state.link?.own.offer != null) return refuse(state, "site-ceded");
  const isMajorUpgrade = state.upgrade?.operationId === change.operationId;
  // After the fence, a major upgrade may have linked data files, so it cannot be aborted this way. An upgrade
  // that was cancelled before the fence has linked none, and must be abortable, because its primary may never
  // stop.
  const mayBeLinked = state.upgrade?.phase !== "stopping" && state.reign?.fence != null;
  if (isMajorUpgrade && mayBeLinked) return refuse(state, "stale-operation");
  const closed = closeOperation(state, command, change.operationId, "failed", change.reason);
  return accept(
    { ...closed, switchover: null, ...(isMajorUpgrade ? { upgrade: null } : {}) },
    event(command, "switchover.aborted", { operation: change.operationId, reason: change.reason }),
  );
}

/**
 * Removes the switchover from the state at an appointment. If the target was appointed, the operation
 * continues until the new primary accepts writes. If another member was appointed, the operation fails.
 */
export function endSwitchover(state: ClusterState, command: Command, appointedId: MemberId): ClusterState {
  const { switchover } = state;
  if (switchover === null) return state;
  const withoutSwitchover = { ...state, switchover: null };
  const { operationId, targetId } = switchover;
  const member = memberName(state, appointedId);
  if (state.upgrade?.operationId === operationId) return withoutSwitchover;
  if (switchover.toSite !== undefined)
    return isRunning(state, operationId)
      ? closeOperation(
          withoutSwitchover,
          command,
          operationId,
          "failed",
          line("handover.not-offered", { member }),
        )
      : withoutSwitchover;
  return appointedId === targetId
    ? logOperation(
        withoutSwitchover,
        command,
        operationId,
        "promoting",
        line("switchover.appointed", { member }),
      )
    : closeOperation(
        withoutSwitchover,
        command,
        operationId,
        "failed",
        line("switchover.other-appointed", { member }),
      );
}
