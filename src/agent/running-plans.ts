/** How a plan relates to the one that is being carried out. */

import type { PostgresStatus } from "../cluster/observation.ts";
import type { ClusterState } from "../cluster/state.ts";
import type { Action, Plan } from "../decision/plan.ts";

/** What is carried out again if it is decided again. */
export function keyOf({ actions }: Plan): string {
  return actions.length === 0 ? "" : JSON.stringify(actions);
}

export function endsServer({ kind }: Action): boolean {
  return kind === "stop" || kind === "restart-in-place";
}

/**
 * A promise never waits behind long work (the supervisor ends that work), and nothing waits behind a checkpoint that only
 * prepares what comes after it.
 */
export function mayOvertake(plan: Plan, running: Plan, acting: Action["kind"] | null): boolean {
  const isPreparing = acting === "checkpoint" && running.actions[0]?.kind === "checkpoint";
  if (isPreparing) return plan.reason !== running.reason;
  // Its stop has a limit, and a pledge follows. Until then PostgreSQL archives its last WAL.
  if (running.reason === "handing-over") return false;
  const isPromise = plan.reason === "pledging" || plan.reason === "superseded";
  return isPromise && running.reason !== plan.reason;
}

/** Names the step of a failover that the cluster is at. */
export function stepOf(state: ClusterState | undefined): string {
  return `${state?.reign?.epoch} ${state?.reign?.fence === null}`;
}

/** Writes wait for it: a pledge, a promotion, or following the new primary. */
export function isFailoverStep({ reason, actions }: Plan): boolean {
  return actions.length > 0 && (reason === "pledging" || reason === "promoting" || reason === "configuring");
}

/** A switchover goes on once the primary shuts down and its streams have ended. That is long before its last process is gone. */
export function isStreamOpen(postgres: PostgresStatus): boolean {
  return postgres.kind === "primary" || (postgres.kind === "standby" && postgres.walReceiver !== null);
}
