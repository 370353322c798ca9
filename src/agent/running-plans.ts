/** How a plan relates to the one that is being carried out. */

import type { MemberStatus } from "../cluster/observation.ts";
import { reignFollowedBy } from "../cluster/site/followed-reign.ts";
import type { ClusterState } from "../cluster/state.ts";
import type { WatchedWork } from "../cluster/status/headway.ts";
import type { Action, Plan } from "../decision/plan.ts";

/**
 * A switchover is fenced while the old primary still archives its last WAL and its processes end. They get this long; writes may wait for
 * its pledge.
 */
const LAST_PROCESSES_MS = 300;

/** What is carried out again if it is decided again. */
export function keyOf({ actions }: Plan): string {
  return actions.length === 0 ? "" : JSON.stringify(actions);
}

export function endsServer(action: Action): boolean {
  return action.kind === "stop" || (action.kind === "restart-in-place" && action.fromLsn === undefined);
}

/**
 * A promise, or the end of a clone, never waits behind long work (the supervisor ends that work), and nothing waits behind a checkpoint
 * or the poolers, which only prepare a stop.
 */
export function mayOvertake(
  plan: Plan,
  running: Plan,
  acting: Action["kind"] | null,
  waitedMs: number,
): boolean {
  const isPreparing =
    (acting === "checkpoint" || acting === "drain-poolers") && running.actions[0]?.kind === "checkpoint";
  if (isPreparing) return plan.reason !== running.reason;
  if (running.reason === "handing-over" && waitedMs < LAST_PROCESSES_MS) return false;
  const isPromise = plan.reason === "pledging" || plan.reason === "superseded";
  return (isPromise || plan.reason === "giving-up-backup") && running.reason !== plan.reason;
}

/** Work that is through sooner is not watched, so an ordinary failover pays nothing for that. */
const LONG_MS = 1_000;

/** Null: PostgreSQL is at no long work. @param waitedMs for how long the plan has had its reason. */
export function workToWatch(
  last: Pick<MemberStatus, "postgres"> | null,
  acting: Action["kind"] | null,
  waitedMs: number,
): WatchedWork | null {
  if (last === null || waitedMs < LONG_MS) return null;
  if (acting === "checkpoint") return "checkpoint";
  const { postgres } = last;
  const isRecovering =
    postgres.kind === "standby"
      ? postgres.isPromoting === true || (postgres.isReplayingOwnWal === true && postgres.late === undefined)
      : postgres.kind === "starting" || postgres.kind === "unresponsive";
  return isRecovering ? "recovery" : null;
}

/** Names the step of a failover that the cluster is at. */
export function stepOf(state: ClusterState | undefined): string {
  const reign = state === undefined ? null : reignFollowedBy(state);
  return `${reign?.epoch} ${reign?.fence === null}`;
}

/** Writes wait for it: a pledge, a promotion, or following the new primary. */
export function isFailoverStep({ reason, actions }: Plan): boolean {
  return actions.length > 0 && (reason === "pledging" || reason === "promoting" || reason === "configuring");
}
