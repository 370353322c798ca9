/** Carries out `drain-poolers`: before this member's PostgreSQL stops, every pooler leaves it. */
import type { Clock } from "../../base/clock.ts";
import type { MemberId } from "../../base/ids.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { err } from "../../base/result.ts";
import { within } from "../../base/within.ts";
import type { Consensus } from "../../cluster/consensus.ts";
import type { Ask } from "../../cluster/host-calls.ts";
import { DRAIN_POOLER, type DrainRequest, RESUME_POOLER } from "../../cluster/pooler/calls.ts";
import { memberName } from "../../cluster/state.ts";
import type { Action } from "../../decision/plan.ts";
import {
  describeHoldUps,
  giveUpStop,
  type HoldUp,
  plannedStopOf,
} from "../../decision/pooler/planned-stop.ts";

export type Drain = Extract<Action, { readonly kind: "drain-poolers" }>;

export interface DrainParts {
  readonly selfId: MemberId;
  readonly consensus: Consensus;
  readonly ask: Ask;
  readonly newId: () => string;
  readonly clock: Clock;
  readonly log: Log;
}

/** Each attempt holds all clients, so there are few. Between two, the clients that were held catch up. */
const ATTEMPTS = 2;
const BETWEEN_MS = 1_000;
/** Every other pooler stays paused while one does not answer. */
const ANSWER_MS = 1_000;
const PROPOSAL_MS = 5_000;

/**
 * Resolves when the server may stop, or when the operation has been given up: the plan is decided again before the stop.
 *
 * @throws {Error} if it could not be given up.
 */
export async function drainPoolers(parts: DrainParts, { stopId, withinMs, mayGiveUp }: Drain): Promise<void> {
  const { selfId, consensus, ask, newId, clock, log } = parts;
  for (let attempt = 1; stopId === undefined || plannedStopOf(consensus.state) === stopId; attempt += 1) {
    const id = newId();
    const pause = stopId === undefined ? {} : { pause: { stopId, id, logIndex: consensus.appliedIndex } };
    const poolers = poolersOf(parts);
    const drained = poolers.map((each) => drainOne(parts, each, { memberId: selfId, withinMs, ...pause }));
    const holdUps = (await Promise.all(drained)).flat();
    if (holdUps.length === 0) return;
    log.warn("pooler.held-up", { by: describeHoldUps(holdUps), attempt, isInterrupted: !mayGiveUp });
    if (stopId === undefined || !mayGiveUp) return;
    await Promise.all(poolers.map((each) => ask(each, RESUME_POOLER, { id })));
    if (attempt === ATTEMPTS) return giveUp(parts, stopId, holdUps);
    await clock.sleep(BETWEEN_MS);
  }
}

function poolersOf({ selfId, consensus }: DrainParts): readonly MemberId[] {
  return [...consensus.observations]
    .filter(([id, { status, isConnected }]) => {
      const runs = status.pooler !== undefined && status.pooler.state !== "down";
      return runs && (isConnected || id === selfId);
    })
    .map(([id]) => id);
}

/** A pooler that does not answer holds nothing up: its host may be gone. */
async function drainOne(
  { consensus, ask, clock, log }: DrainParts,
  poolerId: MemberId,
  request: DrainRequest,
): Promise<readonly HoldUp[]> {
  const pooler = memberName(consensus.state, poolerId);
  const answer = await within(ask(poolerId, DRAIN_POOLER, request), request.withinMs + ANSWER_MS, {
    clock,
    what: "its member",
  }).catch((error: unknown) => err(messageOf(error)));
  if (answer.ok) return answer.value.map((each) => ({ ...each, pooler }));
  log.warn("pooler.not-drained", { pooler, why: answer.error });
  return [];
}

async function giveUp(
  { selfId, consensus, newId, clock }: DrainParts,
  stopId: string,
  holdUps: readonly HoldUp[],
): Promise<void> {
  const change = giveUpStop(consensus.state, stopId, holdUps);
  if (change === null) return;
  const by = memberName(consensus.state, selfId);
  await consensus.propose({ id: newId(), atMs: clock.wallMs(), by, change }, PROPOSAL_MS);
  if (plannedStopOf(consensus.state) === stopId)
    throw new Error(`PostgreSQL is not stopped while these run: ${describeHoldUps(holdUps)}`);
}
