/**
 * Classifies a member's plans, and decides whether a new plan may overtake the one that is being carried out.
 */

import type { MemberStatus } from "../cluster/observation.ts";
import { followedEpochStateOf } from "../cluster/site/source-epoch.ts";
import type { ClusterState } from "../cluster/state.ts";
import type { WatchedWork } from "../cluster/status/progress-report.ts";
import type { Action, Plan } from "../decision/plan.ts";

/**
 * In a switchover, the epoch is fenced while the old primary still archives its last WAL and its processes
 * exit. They get this long before the pledge overtakes the clean stop, because writes may be waiting for that
 * pledge.
 */
const SHUTDOWN_GRACE_MS = 300;

/**
 * Returns a string that is equal for plans with the same actions, so that a repeated plan can be recognized.
 */
export function planFingerprintOf({ actions }: Plan): string {
  return actions.length === 0 ? "" : JSON.stringify(actions);
}

export function stopsServer(action: Action): boolean {
  return action.kind === "stop" || (action.kind === "restart-in-place" && action.fromLsn === undefined);
}

/**
 * Checks whether `plan` may start while `running` is still being carried out.
 *
 * A pledge, the stop of a superseded server, and the cancellation of a clone from a backup never wait behind
 * long work: the supervisor aborts that work. No plan with another reason waits behind a checkpoint or the
 * draining of the poolers, which only prepare a stop, or behind a streaming standby's checkpoint.
 */
export function mayOvertake(
  plan: Plan,
  running: Plan,
  currentAction: Action["kind"] | null,
  waitedMs: number,
): boolean {
  const isPreparingStop =
    (currentAction === "checkpoint" || currentAction === "drain-poolers") &&
    running.actions[0]?.kind === "checkpoint";
  const isStandbyCheckpoint = currentAction === "checkpoint" && running.reason === "streaming";
  if (isPreparingStop || isStandbyCheckpoint) return plan.reason !== running.reason;
  if (running.reason === "handing-over" && waitedMs < SHUTDOWN_GRACE_MS) return false;
  const isFencingPlan = plan.reason === "pledging" || plan.reason === "superseded";
  return (isFencingPlan || plan.reason === "giving-up-backup") && running.reason !== plan.reason;
}

/**
 * PostgreSQL's progress is watched only once a plan has had its reason for this long, so that an ordinary
 * failover does not pay for the watching.
 */
const WATCH_PROGRESS_AFTER_MS = 1_000;

/**
 * Returns the long work of PostgreSQL whose progress the supervisor should report, or null if there is none.
 * @param waitedMs for how long the plan has had its current reason.
 */
export function workToWatch(
  lastStatus: Pick<MemberStatus, "postgres" | "reason"> | null,
  currentAction: Action["kind"] | null,
  waitedMs: number,
): WatchedWork | null {
  if (lastStatus === null || waitedMs < WATCH_PROGRESS_AFTER_MS) return null;
  if (currentAction === "checkpoint") return "checkpoint";
  const { postgres, reason } = lastStatus;
  const isPromoting =
    reason === "promoting" || (postgres.kind === "standby" && postgres.isPromoting === true);
  const isRecovering =
    postgres.kind === "standby"
      ? isPromoting || (postgres.isReplayingOwnWal === true && postgres.late === undefined)
      : postgres.kind === "starting" || postgres.kind === "unresponsive";
  return isRecovering ? "recovery" : null;
}

/**
 * Returns a string that identifies the step of a failover that the cluster is at. The string changes with
 * each fence and each new epoch.
 */
export function failoverStepOf(state: ClusterState | undefined): string {
  const reign = state === undefined ? null : followedEpochStateOf(state);
  return `${reign?.epoch} ${reign?.fence === null}`;
}

/**
 * Checks whether writes are waiting for this plan: a pledge, a promotion, or the configuration to follow the
 * new primary.
 */
export function isFailoverStep({ reason, actions }: Plan): boolean {
  return actions.length > 0 && (reason === "pledging" || reason === "promoting" || reason === "configuring");
}
