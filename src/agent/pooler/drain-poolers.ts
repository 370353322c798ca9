/**
 * Executes the action `drain-poolers`: before this member's PostgreSQL stops, every pooler stops using it.
 *
 * For a primary, the poolers pause and their running transactions are waited for. For a standby, they route
 * readers to another server. If transactions outlast two pauses and the action allows it, the operation is
 * failed instead of the transactions.
 */

import type { MemberId } from "../../base/ids.ts";
import { messageOf } from "../../base/message-of.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { within } from "../../base/within.ts";
import type { CallHost } from "../../cluster/host-calls.ts";
import { DRAIN_POOLER, type DrainRequest, RESUME_POOLER } from "../../cluster/pooler/calls.ts";
import { DRAIN_MS_MIN } from "../../cluster/pooler/pooler.ts";
import { memberName } from "../../cluster/state.ts";
import type { Action } from "../../decision/plan.ts";
import {
  abortBlockedStop,
  type BlockingTransaction,
  describeBlockers,
  plannedStopOf,
  stopLogChangeOf,
} from "../../decision/pooler/planned-stop.ts";
import { propose, type ThisMember } from "../this-member.ts";

export type DrainAction = Extract<Action, { readonly kind: "drain-poolers" }>;

export interface DrainDependencies extends Omit<ThisMember, "status"> {
  readonly ask: CallHost;
  /** Returns those of `pids` that have no open transaction on this member's PostgreSQL. */
  readonly idleAmong: (pids: readonly number[]) => Promise<readonly number[]>;
}

/** The server connections that are still assigned to clients of one pooler. */
interface AssignedConnections {
  readonly running: readonly BlockingTransaction[];
  /**
   * The connections for which PostgreSQL shows no transaction. Up to 1.25.2, PgBouncer never takes a
   * connection back from a client after a failed `COPY`.
   */
  readonly idle: readonly BlockingTransaction[];
}

/**
 * There are few attempts, because each attempt makes all clients wait. Between two attempts, the clients that
 * had to wait catch up.
 */
const DRAIN_ATTEMPTS = 2;
const RETRY_DELAY_MS = 1_000;
/**
 * The extra time that a pooler gets for its answer. It is short, because all other poolers stay paused while
 * one does not answer.
 */
const ANSWER_MARGIN_MS = 1_000;
/**
 * The interval at which PostgreSQL is asked which sessions are idle. A query that was on its way to the
 * server when the pause started has arrived by then.
 */
const IDLE_CHECK_INTERVAL_MS = 500;
const PROPOSAL_TIMEOUT_MS = 5_000;

/**
 * Drains all poolers. Resolves when the server may stop, or when the operation has been aborted. The caller
 * need not distinguish the two, because the plan is decided again before the stop.
 *
 * @throws {Error} if the operation could not be aborted.
 */
export async function drainPoolers(
  parts: DrainDependencies,
  { stopId, withinMs, mayGiveUp, isQuiet }: DrainAction,
): Promise<void> {
  const { selfId, consensus, ask, newId, clock, log } = parts;
  for (let attempt = 1; stopId === undefined || plannedStopOf(consensus.state) === stopId; attempt += 1) {
    const id = newId();
    const pause = stopId === undefined ? {} : { pause: { stopId, id, logIndex: consensus.appliedIndex } };
    const poolers = poolersOf(parts);
    const request = { memberId: selfId, withinMs, ...pause };
    const answers = await Promise.all(poolers.map((each) => drainOnePooler(parts, each, request)));
    const blockers = answers.flatMap((each) => (each.ok ? each.value.running : []));
    if (blockers.length === 0 || stopId === undefined || !mayGiveUp) {
      const problems = answers.flatMap((each) => (each.ok ? [] : [each.error]));
      if (blockers.length > 0) problems.push(`the stop interrupts ${describeBlockers(blockers)}`);
      const idle = answers.flatMap((each) => (each.ok ? each.value.idle : []));
      if (idle.length > 0)
        problems.push(
          `the stop disconnects ${describeBlockers(idle)}: no transaction is open, but PgBouncer keeps the server connection, as after a failed COPY`,
        );
      if (problems.length > 0 && isQuiet !== true) reportProblem(parts, problems.join("; "));
      return;
    }
    log.warn("pooler.held-up", { by: describeBlockers(blockers), attempt });
    await Promise.all(poolers.map((each) => ask(each, RESUME_POOLER, { id })));
    if (attempt === DRAIN_ATTEMPTS) return abortOperation(parts, stopId, blockers);
    await clock.sleep(RETRY_DELAY_MS);
  }
}

function poolersOf({ consensus }: DrainDependencies): readonly MemberId[] {
  return [...consensus.observations]
    .filter(([, { status }]) => status.pooler !== undefined && status.pooler.state !== "down")
    .map(([id]) => id);
}

/** Waits until no transaction runs through one pooler, or until the request's time is over. */
async function drainOnePooler(
  parts: DrainDependencies,
  poolerId: MemberId,
  request: DrainRequest,
): Promise<Result<AssignedConnections, string>> {
  const { clock, log } = parts;
  const untilMs = clock.nowMs() + request.withinMs;
  const remainingMs = () => Math.max(0, Math.ceil(untilMs - clock.nowMs()));
  const assignedAfter = (withinMs: number) => requestDrain(parts, poolerId, { ...request, withinMs });
  for (;;) {
    let assigned = await assignedAfter(Math.min(IDLE_CHECK_INTERVAL_MS, remainingMs()));
    // A pooler that is slow to pause gets all of the remaining time.
    if (!assigned.ok && remainingMs() > 0) assigned = await assignedAfter(remainingMs());
    if (!assigned.ok) return assigned;
    if (assigned.value.length === 0) return ok({ running: [], idle: [] });
    const idlePids = await parts
      .idleAmong(assigned.value.map(({ pid }) => pid))
      .catch((error: unknown): number[] => {
        log.warn("pooler.sessions-unknown", { why: messageOf(error) });
        return [];
      });
    const running = assigned.value.filter(({ pid }) => !idlePids.includes(pid));
    if (running.length > 0 && remainingMs() > 0) continue;
    // The pooler is asked again, because a session may be idle only because its transaction ended after
    // PgBouncer answered. Such a client has given its connection back.
    const stillAssigned = idlePids.length === 0 ? ok([]) : await assignedAfter(0);
    return stillAssigned.ok
      ? ok({ running, idle: stillAssigned.value.filter(({ pid }) => idlePids.includes(pid)) })
      : stillAssigned;
  }
}

/**
 * Asks one pooler to drain, and returns the transactions that still run. A pooler that does not answer gives
 * an error but does not block the stop, because its host may be gone.
 */
async function requestDrain(
  { selfId, consensus, ask, clock }: DrainDependencies,
  poolerId: MemberId,
  request: DrainRequest,
): Promise<Result<readonly BlockingTransaction[], string>> {
  const pooler = memberName(consensus.state, poolerId);
  const deadlineMs = Math.max(request.withinMs, DRAIN_MS_MIN) + ANSWER_MARGIN_MS;
  const isReachable = poolerId === selfId || consensus.observations.get(poolerId)?.isConnected === true;
  const call = isReachable
    ? ask(poolerId, DRAIN_POOLER, request)
    : Promise.resolve(err("its member is unreachable"));
  const answer = await within(call, deadlineMs, {
    clock,
    what: "its member",
  }).catch((error: unknown) => err(messageOf(error)));
  if (answer.ok) return ok(answer.value.map((each) => ({ ...each, pooler })));
  return err(
    `clients of the pooler on ${pooler} may get errors, because it has not released its connections to this server (${answer.error})`,
  );
}

/**
 * Logs a problem of the drain, and proposes to add it to the operation's log. The server's stop does not wait
 * for that proposal to commit.
 */
function reportProblem(parts: DrainDependencies, message: string): void {
  const { selfId, consensus, log } = parts;
  log.warn("pooler.not-drained", { message });
  const change = stopLogChangeOf(consensus.state, selfId, message);
  if (change === null) return;
  propose(parts, change, PROPOSAL_TIMEOUT_MS).catch((error: unknown) =>
    log.warn("member.not-recorded", { what: change.kind, why: messageOf(error) }),
  );
}

async function abortOperation(
  parts: DrainDependencies,
  stopId: string,
  blockers: readonly BlockingTransaction[],
): Promise<void> {
  const { consensus } = parts;
  const change = abortBlockedStop(consensus.state, stopId, blockers);
  if (change === null) return;
  await propose(parts, change, PROPOSAL_TIMEOUT_MS);
  if (plannedStopOf(consensus.state) === stopId)
    throw new Error(`PostgreSQL is not stopped during these transactions: ${describeBlockers(blockers)}`);
}
