/**
 * Decides how the poolers are drained before a server is stopped on purpose, and what happens if transactions
 * block the drain.
 */

import { formatFirstNames } from "../../base/first-names.ts";
import type { MemberId } from "../../base/ids.ts";
import type { Change } from "../../cluster/command.ts";
import type { PooledTransaction } from "../../cluster/pooler/pooler.ts";
import { poolerOf } from "../../cluster/pooler/pooler-spec.ts";
import { isWritable } from "../../cluster/safety/writable.ts";
import { type ClusterState, inPlaceRestartStep } from "../../cluster/state.ts";
import type { MemberView } from "../member-view.ts";
import type { Action } from "../plan.ts";

/**
 * How long a standby waits for its read-only clients before it stops. That wait blocks no other client, so
 * these clients get as long as PostgreSQL gives them by default at a conflict with WAL replay.
 */
const READER_DRAIN_MS_MAX = 30_000;
const TRANSACTIONS_LISTED_MAX = 3;

/**
 * Returns an id for the switchover, or the restart in place, for which the current primary stops. Returns
 * null if no such stop is under way.
 */
export function plannedStopOf(state: ClusterState): string | null {
  const { reign, switchover, restart } = state;
  if (reign === null || reign.fence !== null) return null;
  if (switchover?.epoch === reign.epoch) return switchover.operationId;
  const step = inPlaceRestartStep(state);
  return step === null ? null : `${restart?.operationId} ${step.instance}`;
}

/**
 * Returns the action that drains the poolers before this member's server stops, or no action in a cluster
 * without poolers. If the primary cannot commit, a running transaction does not cancel the stop, because the
 * stop may be the remedy.
 */
export function planPoolerDrain({
  state,
  selfId,
  postgres,
  observations,
}: Pick<MemberView, "state" | "selfId" | "postgres" | "observations">): readonly Action[] {
  if (![...observations.values()].some(({ status }) => status.pooler !== undefined)) return [];
  const stopId = state.reign?.primaryId === selfId ? plannedStopOf(state) : null;
  if (stopId === null) return [{ kind: "drain-poolers", withinMs: READER_DRAIN_MS_MAX, mayGiveUp: false }];
  const mayGiveUp = state.switchover?.interrupts !== true && isWritable(state, selfId, postgres);
  return [{ kind: "drain-poolers", withinMs: poolerOf(state.spec).pauseTimeoutMs, stopId, mayGiveUp }];
}

/**
 * A transaction that blocks a planned stop. `pooler` is the name of the member through whose pooler the
 * transaction runs.
 */
export interface BlockingTransaction extends PooledTransaction {
  readonly pooler: string;
}

/** Lists the first few of the transactions, for a message to the user. */
export function describeBlockers(blockers: readonly BlockingTransaction[]): string {
  const descriptions = blockers.map(({ pid, role, database, client, application, pooler }) => {
    const originParts = [application, client === "" ? "" : `from ${client}`, `through ${pooler}`];
    return `pid ${pid} (${role} on ${database}, ${originParts.filter((each) => each !== "").join(" ")})`;
  });
  return formatFirstNames(descriptions, TRANSACTIONS_LISTED_MAX);
}

/**
 * Returns the state change that fails the switchover or restart whose server stop these transactions have
 * blocked. Returns null if that stop is already over.
 */
export function abortBlockedStop(
  state: ClusterState,
  stopId: string,
  blockers: readonly BlockingTransaction[],
): Change | null {
  if (plannedStopOf(state) !== stopId) return null;
  const seconds = poolerOf(state.spec).pauseTimeoutMs / 1_000;
  const subject = blockers.length === 1 ? "a transaction" : "transactions";
  const why =
    `${subject} did not end within ${seconds} s of the poolers' pause: ${describeBlockers(blockers)}. ` +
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
export function stopLogChangeOf(state: ClusterState, selfId: MemberId, message: string): Change | null {
  const id = state.switchover?.operationId ?? state.restart?.operationId;
  const running = state.operations.filter(({ status }) => status === "running");
  const operation =
    running.find((each) => each.id === id) ??
    running.find(({ kind, memberId }) => kind === "stop" && memberId === selfId);
  if (operation === undefined) return null;
  return { kind: "progress-operation", operationId: operation.id, phase: operation.phase, message };
}
