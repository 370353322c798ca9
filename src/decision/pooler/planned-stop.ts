/**
 * Decides how the poolers are drained before a server is stopped on purpose, and what happens if transactions
 * block the drain.
 */

import type { MemberId } from "../../base/ids.ts";
import type { Change } from "../../cluster/command.ts";
import type { PooledTransaction } from "../../cluster/pooler/pooler.ts";
import { poolerOf } from "../../cluster/pooler/pooler-spec.ts";
import { type ClusterState, inPlaceStep } from "../../cluster/state.ts";
import { isWritable } from "../../cluster/status/writable.ts";
import type { MemberView } from "../member-view.ts";
import type { Action } from "../plan.ts";

/**
 * How long a standby waits for its readers before it stops. That wait blocks no other client, so readers get
 * as long as PostgreSQL gives them by default at a conflict with WAL replay.
 */
const READERS_MS_MAX = 30_000;
const NAMED_MAX = 3;

/**
 * Returns an id for the switchover, or the restart in place, for which the current primary stops. Returns
 * null if no such stop is under way.
 */
export function plannedStopOf(state: ClusterState): string | null {
  const { reign, switchover, restart } = state;
  if (reign === null || reign.fence !== null) return null;
  if (switchover?.epoch === reign.epoch) return switchover.operationId;
  const step = inPlaceStep(state);
  return step === null ? null : `${restart?.operationId} ${step.instance}`;
}

/**
 * Returns the action that drains the poolers before this member's server stops, or no action in a cluster
 * without poolers. A primary that cannot commit does not give its stop up for a running transaction, because
 * the stop may be the remedy.
 */
export function drainFirst({
  state,
  selfId,
  postgres,
  observations,
}: Pick<MemberView, "state" | "selfId" | "postgres" | "observations">): readonly Action[] {
  if (![...observations.values()].some(({ status }) => status.pooler !== undefined)) return [];
  const stopId = state.reign?.primaryId === selfId ? plannedStopOf(state) : null;
  if (stopId === null) return [{ kind: "drain-poolers", withinMs: READERS_MS_MAX, mayGiveUp: false }];
  const mayGiveUp = state.switchover?.interrupts !== true && isWritable(state, selfId, postgres);
  return [{ kind: "drain-poolers", withinMs: poolerOf(state.spec).pauseTimeoutMs, stopId, mayGiveUp }];
}

/**
 * A transaction that blocks a planned stop. `pooler` is the name of the member through whose pooler the
 * transaction runs.
 */
export interface HoldUp extends PooledTransaction {
  readonly pooler: string;
}

/** Lists the first few of the transactions, for a message to the user. */
export function describeHoldUps(holdUps: readonly HoldUp[]): string {
  const named = holdUps.slice(0, NAMED_MAX).map(({ pid, role, database, client, application, pooler }) => {
    const from = [application, client === "" ? "" : `from ${client}`, `through ${pooler}`];
    return `pid ${pid} (${role} on ${database}, ${from.filter((each) => each !== "").join(" ")})`;
  });
  const more = holdUps.length - named.length;
  return `${named.join(", ")}${more > 0 ? ` and ${more} more` : ""}`;
}

/**
 * Returns the change that fails the operation whose stop these transactions have blocked, or null if that
 * stop is already over.
 */
export function giveUpStop(state: ClusterState, stopId: string, holdUps: readonly HoldUp[]): Change | null {
  if (plannedStopOf(state) !== stopId) return null;
  const seconds = poolerOf(state.spec).pauseTimeoutMs / 1_000;
  const which = holdUps.length === 1 ? "a transaction" : "transactions";
  const why =
    `${which} did not end within ${seconds} s of the poolers' pause: ${describeHoldUps(holdUps)}. ` +
    "The primary was not stopped, and the poolers have resumed. Try again later, end it with pg_terminate_backend(pid), " +
    "wait longer ('guacamole pooler set --pause-timeout'), or let it fail ('guacamole switchover --interrupt')";
  const { switchover, restart } = state;
  if (switchover !== null)
    return { kind: "abort-switchover", operationId: switchover.operationId, reason: why };
  return restart == null
    ? null
    : { kind: "finish-operation", operationId: restart.operationId, status: "failed", message: why };
}

/**
 * Returns the change that adds `message` to the log of the operation that stops this member's server, or null
 * if no such operation runs.
 */
export function noteOfStop(state: ClusterState, selfId: MemberId, message: string): Change | null {
  const id = state.switchover?.operationId ?? state.restart?.operationId;
  const running = state.operations.filter(({ status }) => status === "running");
  const operation =
    running.find((each) => each.id === id) ??
    running.find(({ kind, memberId }) => kind === "stop" && memberId === selfId);
  if (operation === undefined) return null;
  return { kind: "progress-operation", operationId: operation.id, phase: operation.phase, message };
}
