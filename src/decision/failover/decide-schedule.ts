/**
 * Decides on a scheduled switchover. Nothing happens before it is due. Then it is either started once or
 * cancelled once. It first waits briefly for an obstacle that may disappear by itself. If its target has a
 * risk (`risks.ts`), it waits for as long as it is allowed to be late.
 *
 * The due time is compared with the leader's wall clock, because people schedule by such a clock. If that
 * clock is wrong, the switchover is early or late by the same amount. The command that starts the switchover
 * also removes the schedule, so two leaders cannot both start it.
 */

import { FAILBACK_AUTHOR } from "../../cluster/failover/placement.ts";
import { whyRisky } from "../../cluster/failover/risks.ts";
import { isWritable } from "../../cluster/safety/writable.ts";
import { type ClusterState, memberById, memberName, type ScheduledSwitchover } from "../../cluster/state.ts";
import { type ClusterDecision, hold, propose } from "../cluster-decision.ts";
import type { ClusterView } from "../cluster-view.ts";
import { REASONS } from "../reasons.ts";
import { chooseTarget, type TargetRequest, whyExcluded } from "./choose-target.ts";
import { decideSwitchoverStart } from "./start-switchover.ts";

/**
 * A switchover that is later than this is cancelled. One that was planned for the night must not happen
 * during working hours.
 */
export const SWITCHOVER_OVERDUE_MS_MAX = 5 * 60_000;
/**
 * How long a due switchover waits for an obstacle that may disappear by itself, such as replication that has
 * just broken, or a new leader that has few statuses yet.
 */
export const OBSTACLE_WAIT_MS = 10_000;

/**
 * Starts, holds or cancels the scheduled switchover.
 * @param otherwise the decision that the leader would make without the schedule. If it is a hold because of a
 * problem, the switchover waits.
 * @returns null if no switchover is due, or if `otherwise` is the better answer.
 */
export function decideSchedule(view: ClusterView, otherwise: ClusterDecision): ClusterDecision | null {
  const { scheduledSwitchover: scheduled, reign } = view.state;
  if (scheduled == null || reign === null || view.nowWallMs < scheduled.dueAtMs) return null;
  const lateMs = view.nowWallMs - scheduled.dueAtMs;
  const permanentObstacle = whyPermanentlyImpossible(view.state, scheduled, lateMs);
  if (permanentObstacle !== null) return cancelSchedule(scheduled, permanentObstacle);
  const mayWait = lateMs < OBSTACLE_WAIT_MS || view.nowMs - view.leadingSinceMs < OBSTACLE_WAIT_MS;
  const obstacle = whyNoSwitchover(view, otherwise);
  if (obstacle !== null && !mayWait) return cancelSchedule(scheduled, obstacle);
  if (obstacle !== null) return otherwise.reason === "steady" ? hold("switchover-due", obstacle) : null;
  const { target, why } = chooseTarget(view, reign, targetRequestOf(view.state, scheduled));
  if (target === null) return mayWait ? hold("switchover-due", why) : cancelSchedule(scheduled, why);
  const risk = whyRisky(view, target.id);
  // The switchover is cancelled shortly before `SWITCHOVER_OVERDUE_MS_MAX`, so that the recorded reason is the risk and not
  // the lateness.
  if (risk !== null)
    return lateMs < SWITCHOVER_OVERDUE_MS_MAX - OBSTACLE_WAIT_MS
      ? hold("switchover-due", risk)
      : cancelSchedule(scheduled, risk);
  const switchover = { id: scheduled.id, targetId: target.id, reason: "switchover-scheduled" } as const;
  return decideSwitchoverStart(view, reign, switchover, (refusal) => cancelSchedule(scheduled, refusal));
}

function targetRequestOf(
  { members }: ClusterState,
  { id, targetId, by }: ScheduledSwitchover,
): TargetRequest {
  if (targetId === null) return { id, occasion: "optional" };
  const among = members.filter((member) => member.id === targetId);
  return { id, occasion: by === FAILBACK_AUTHOR ? "return" : "named", among };
}

function cancelSchedule({ id }: ScheduledSwitchover, reason: string): ClusterDecision {
  return propose({ kind: "cancel-switchover", scheduleId: id, reason }, "switchover-given-up");
}

/**
 * Returns the reason why the switchover is impossible however long it waits, or null if it may be possible.
 */
function whyPermanentlyImpossible(
  state: ClusterState,
  { primaryId, targetId }: ScheduledSwitchover,
  lateMs: number,
): string | null {
  const { reign, pauses = [] } = state;
  if (lateMs > SWITCHOVER_OVERDUE_MS_MAX)
    return `it is ${Math.round(lateMs / 1_000)} s late: no Raft leader could start it in time`;
  if (reign !== null && reign.primaryId !== primaryId)
    return `${memberName(state, reign.primaryId)} is now the primary, not ${memberName(state, primaryId)}`;
  if (pauses.length > 0)
    return `automatic failover is paused (${pauses.map(({ reason }) => reason).join("; ")})`;
  if (targetId === null) return null;
  const target = memberById(state, targetId);
  if (target === undefined) return `${memberName(state, targetId)} is no longer a member`;
  const objection = whyExcluded(state, target, "named");
  return objection === null ? null : `${target.name} ${objection}`;
}

/** Returns the reason why no switchover is possible in the present state, or null if one is possible. */
export function whyNoSwitchover(
  { state, observations }: ClusterView,
  otherwise: ClusterDecision,
): string | null {
  const { reign } = state;
  if (
    otherwise.kind === "hold" &&
    otherwise.reason !== "steady" &&
    otherwise.reason !== "removal-would-block"
  )
    return `${REASONS[otherwise.reason]}${otherwise.detail === null ? "" : ` (${otherwise.detail})`}`;
  const primary = reign === null ? undefined : observations.get(reign.primaryId)?.status.postgres;
  const isPrimaryWritable =
    reign !== null && primary?.kind === "primary" && isWritable(state, reign.primaryId, primary);
  return isPrimaryWritable ? null : "the primary does not accept writes";
}
