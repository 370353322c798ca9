/** How a server that is stopped on purpose has the poolers leave it first. */

import type { MemberId } from "../../base/ids.ts";
import type { Change } from "../../cluster/command.ts";
import type { PooledTransaction } from "../../cluster/pooler/pooler.ts";
import { poolerOf } from "../../cluster/pooler/pooler-spec.ts";
import { type ClusterState, inPlaceStep } from "../../cluster/state.ts";
import { isWritable } from "../../cluster/status/writable.ts";
import type { MemberView } from "../member-view.ts";
import type { Action } from "../plan.ts";

/** Readers of a standby hold nobody up, so they get as long as PostgreSQL gives them at a conflict with replay. */
const READERS_MS_MAX = 30_000;
const NAMED_MAX = 3;

/** Names the switchover, or the restart in place, for which the present primary stops. Null: there is none. */
export function plannedStopOf(state: ClusterState): string | null {
  const { reign, switchover, restart } = state;
  if (reign === null || reign.fence !== null) return null;
  if (switchover?.epoch === reign.epoch) return switchover.operationId;
  const step = inPlaceStep(state);
  return step === null ? null : `${restart?.operationId} ${step.instance}`;
}

/** Nothing in a cluster without poolers. A primary that cannot commit waits for no transaction: its stop may be the remedy. */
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

/** A transaction, with the member whose pooler it runs through. */
export interface HoldUp extends PooledTransaction {
  readonly pooler: string;
}

/** The first few, for people. */
export function describeHoldUps(holdUps: readonly HoldUp[]): string {
  const named = holdUps.slice(0, NAMED_MAX).map(({ pid, role, database, client, application, pooler }) => {
    const from = [application, client === "" ? "" : `from ${client}`, `through ${pooler}`];
    return `pid ${pid} (${role} on ${database}, ${from.filter((each) => each !== "").join(" ")})`;
  });
  const more = holdUps.length - named.length;
  return `${named.join(", ")}${more > 0 ? ` and ${more} more` : ""}`;
}

/** Ends the operation whose stop these transactions have held up. Null: it is over already. */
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

/** A line for the log of the operation that stops this member's server. Null: there is none. */
export function noteOfStop(state: ClusterState, selfId: MemberId, message: string): Change | null {
  const id = state.switchover?.operationId ?? state.restart?.operationId;
  const running = state.operations.filter(({ status }) => status === "running");
  const operation =
    running.find((each) => each.id === id) ??
    running.find(({ kind, memberId }) => kind === "stop" && memberId === selfId);
  if (operation === undefined) return null;
  return { kind: "progress-operation", operationId: operation.id, phase: operation.phase, message };
}
