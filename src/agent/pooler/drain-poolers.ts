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
import type { Ask } from "../../cluster/host-calls.ts";
import { DRAIN_POOLER, type DrainRequest, RESUME_POOLER } from "../../cluster/pooler/calls.ts";
import { LEAVE_MS_MIN } from "../../cluster/pooler/pooler.ts";
import { memberName } from "../../cluster/state.ts";
import type { Action } from "../../decision/plan.ts";
import {
  describeHoldUps,
  giveUpStop,
  type HoldUp,
  noteOfStop,
  plannedStopOf,
} from "../../decision/pooler/planned-stop.ts";
import { type OwnMember, propose } from "../own-member.ts";

export type Drain = Extract<Action, { readonly kind: "drain-poolers" }>;

export interface DrainParts extends Omit<OwnMember, "status"> {
  readonly ask: Ask;
  /** Returns those of `pids` that have no open transaction on this member's PostgreSQL. */
  readonly idleAmong: (pids: readonly number[]) => Promise<readonly number[]>;
}

/** The server connections that are still assigned to clients of one pooler. */
interface Held {
  readonly running: readonly HoldUp[];
  /**
   * The connections for which PostgreSQL shows no transaction. Up to 1.25.2, PgBouncer never takes a
   * connection back from a client after a failed `COPY`.
   */
  readonly idle: readonly HoldUp[];
}

/**
 * There are few attempts, because each attempt makes all clients wait. Between two attempts, the clients that
 * had to wait catch up.
 */
const ATTEMPTS = 2;
const BETWEEN_MS = 1_000;
/**
 * The extra time that a pooler gets for its answer. It is short, because all other poolers stay paused while
 * one does not answer.
 */
const ANSWER_MS = 1_000;
/**
 * The interval at which PostgreSQL is asked which sessions are idle. A query that was on its way to the
 * server when the pause started has arrived by then.
 */
const LOOK_MS = 500;
const PROPOSAL_MS = 5_000;

/**
 * Drains all poolers. Resolves when the server may stop, or when the operation has been aborted. The caller
 * need not distinguish the two, because the plan is decided again before the stop.
 *
 * @throws {Error} if the operation could not be aborted.
 */
export async function drainPoolers(
  parts: DrainParts,
  { stopId, withinMs, mayGiveUp, isQuiet }: Drain,
): Promise<void> {
  const { selfId, consensus, ask, newId, clock, log } = parts;
  for (let attempt = 1; stopId === undefined || plannedStopOf(consensus.state) === stopId; attempt += 1) {
    const id = newId();
    const pause = stopId === undefined ? {} : { pause: { stopId, id, logIndex: consensus.appliedIndex } };
    const poolers = poolersOf(parts);
    const request = { memberId: selfId, withinMs, ...pause };
    const answers = await Promise.all(poolers.map((each) => drainOne(parts, each, request)));
    const holdUps = answers.flatMap((each) => (each.ok ? each.value.running : []));
    if (holdUps.length === 0 || stopId === undefined || !mayGiveUp) {
      const troubles = answers.flatMap((each) => (each.ok ? [] : [each.error]));
      if (holdUps.length > 0) troubles.push(`the stop interrupts ${describeHoldUps(holdUps)}`);
      const idle = answers.flatMap((each) => (each.ok ? each.value.idle : []));
      if (idle.length > 0)
        troubles.push(
          `the stop disconnects ${describeHoldUps(idle)}: no transaction is open, but PgBouncer keeps the server connection, as after a failed COPY`,
        );
      if (troubles.length > 0 && isQuiet !== true) note(parts, troubles.join("; "));
      return;
    }
    log.warn("pooler.held-up", { by: describeHoldUps(holdUps), attempt });
    await Promise.all(poolers.map((each) => ask(each, RESUME_POOLER, { id })));
    if (attempt === ATTEMPTS) return giveUp(parts, stopId, holdUps);
    await clock.sleep(BETWEEN_MS);
  }
}

function poolersOf({ consensus }: DrainParts): readonly MemberId[] {
  return [...consensus.observations]
    .filter(([, { status }]) => status.pooler !== undefined && status.pooler.state !== "down")
    .map(([id]) => id);
}

/** Waits until no transaction runs through one pooler, or until the request's time is over. */
async function drainOne(
  parts: DrainParts,
  poolerId: MemberId,
  request: DrainRequest,
): Promise<Result<Held, string>> {
  const { clock, log } = parts;
  const untilMs = clock.nowMs() + request.withinMs;
  const leftMs = () => Math.max(0, Math.ceil(untilMs - clock.nowMs()));
  const linksAfter = (withinMs: number) => askPooler(parts, poolerId, { ...request, withinMs });
  for (;;) {
    let links = await linksAfter(Math.min(LOOK_MS, leftMs()));
    // A pooler that is slow to pause gets all of the remaining time.
    if (!links.ok && leftMs() > 0) links = await linksAfter(leftMs());
    if (!links.ok) return links;
    if (links.value.length === 0) return ok({ running: [], idle: [] });
    const idle = await parts
      .idleAmong(links.value.map(({ pid }) => pid))
      .catch((error: unknown): number[] => {
        log.warn("pooler.sessions-unknown", { why: messageOf(error) });
        return [];
      });
    const running = links.value.filter(({ pid }) => !idle.includes(pid));
    if (running.length > 0 && leftMs() > 0) continue;
    // The pooler is asked again, because a session may be idle only because its transaction ended after
    // PgBouncer answered. Such a client has given its connection back.
    const kept = idle.length === 0 ? ok([]) : await linksAfter(0);
    return kept.ok ? ok({ running, idle: kept.value.filter(({ pid }) => idle.includes(pid)) }) : kept;
  }
}

/**
 * Asks one pooler to drain, and returns the transactions that still run. A pooler that does not answer gives
 * an error but does not block the stop, because its host may be gone.
 */
async function askPooler(
  { selfId, consensus, ask, clock }: DrainParts,
  poolerId: MemberId,
  request: DrainRequest,
): Promise<Result<readonly HoldUp[], string>> {
  const pooler = memberName(consensus.state, poolerId);
  const deadlineMs = Math.max(request.withinMs, LEAVE_MS_MIN) + ANSWER_MS;
  const isReached = poolerId === selfId || consensus.observations.get(poolerId)?.isConnected === true;
  const asked = isReached
    ? ask(poolerId, DRAIN_POOLER, request)
    : Promise.resolve(err("its member is unreachable"));
  const answer = await within(asked, deadlineMs, {
    clock,
    what: "its member",
  }).catch((error: unknown) => err(messageOf(error)));
  if (answer.ok) return ok(answer.value.map((each) => ({ ...each, pooler })));
  return err(
    `clients of the pooler on ${pooler} may get errors, because it has not released its connections to this server (${answer.error})`,
  );
}

/** Logs a problem of the drain, and adds it to the operation's log. The stop does not wait for that entry. */
function note(parts: DrainParts, message: string): void {
  const { selfId, consensus, log } = parts;
  log.warn("pooler.not-drained", { message });
  const change = noteOfStop(consensus.state, selfId, message);
  if (change === null) return;
  propose(parts, change, PROPOSAL_MS).catch((error: unknown) =>
    log.warn("member.not-recorded", { what: change.kind, why: messageOf(error) }),
  );
}

async function giveUp(parts: DrainParts, stopId: string, holdUps: readonly HoldUp[]): Promise<void> {
  const { consensus } = parts;
  const change = giveUpStop(consensus.state, stopId, holdUps);
  if (change === null) return;
  await propose(parts, change, PROPOSAL_MS);
  if (plannedStopOf(consensus.state) === stopId)
    throw new Error(`PostgreSQL is not stopped during these transactions: ${describeHoldUps(holdUps)}`);
}
