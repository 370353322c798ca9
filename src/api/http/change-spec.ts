/**
 * Changes the settings of the cluster. Each change is made for one version of them, and made again if somebody else
 * was faster.
 */
import type { Generation } from "../../base/ids.ts";
import type { Change } from "../../cluster/command.ts";
import { type ClusterSnapshot, readSnapshot } from "./cluster-snapshot.ts";
import type { ApiPorts } from "./ports.ts";
import { ApiProblem, outcomeProblem } from "./problem.ts";
import type { RequestCaller } from "./route-context.ts";
import { requireMatch } from "./spec-version.ts";
import { type ChangeRequest, changeRequestOf, outcomeBefore, PROPOSE_DEADLINE_MS, submit } from "./submit.ts";

export interface RequestedChange {
  readonly caller: RequestCaller;
  /** Part of the id of the command, so that a repeated request is recognized. */
  readonly route: string;
  /** Only checks: `make` returns no change. */
  readonly isDryRun?: boolean;
  readonly headers: {
    readonly "idempotency-key"?: string | undefined;
    readonly "if-match"?: string | undefined;
  };
}

/** The result of a request, for the version that it was made for. */
export interface Made<Told> {
  /** Null: nothing differs. */
  readonly change: Change | null;
  /** For the answer to the client. */
  readonly told: Told;
}

/** How often others may be faster before the request is refused. */
const ATTEMPTS_MAX = 200;
/** The next change does not wait longer than this for one that is held up by a slow server. */
const TURN_MS_MAX = 1_000;

/**
 * Commits the change that `make` makes from the present settings. With `If-Match` a newer version leads to a refusal;
 * without it the change is made again for the newer version. Changes through this member take turns, or else quick
 * ones would always overtake one that every PostgreSQL has to check.
 *
 * A repeated request gets the answer of the first one. Since that one may have needed several attempts, each attempt
 * has an id of its own, and is proposed only after the previous one was refused.
 *
 * @returns what `make` returned for the answer; null if the request was committed before.
 * @throws {ApiProblem} whatever `make` and `submit` throw, and 412 if `If-Match` names another version.
 */
export function changeSpec<Told>(
  ports: ApiPorts,
  requested: RequestedChange,
  make: (snapshot: ClusterSnapshot, generation: Generation) => Promise<Made<Told>>,
): Promise<Told | null> {
  const change = () => changeNow(ports, requested, make);
  return requested.isDryRun === true ? change() : inTurn(ports, change);
}

/** When the next change may begin, for each member's API. */
const turns = new WeakMap<ApiPorts, Promise<void>>();

/** Turns are only for fairness. Correctness rests on the version that each change is made for. */
async function inTurn<T>(ports: ApiPorts, change: () => Promise<T>): Promise<T> {
  const before = turns.get(ports);
  const next = Promise.withResolvers<void>();
  turns.set(ports, next.promise);
  await before;
  const timer = new AbortController();
  ports.clock.sleep(TURN_MS_MAX, timer.signal).then(next.resolve, next.resolve);
  try {
    return await change();
  } finally {
    timer.abort();
  }
}

async function changeNow<Told>(
  ports: ApiPorts,
  { caller, route, headers }: RequestedChange,
  make: (snapshot: ClusterSnapshot, generation: Generation) => Promise<Made<Told>>,
): Promise<Told | null> {
  const ifMatch = headers["if-match"] ?? null;
  const isForAny = ifMatch === null || ifMatch === "*";
  const changeRequest = changeRequestOf(ports, caller, route, headers["idempotency-key"] ?? null);
  const first = await nextAttempt(ports, changeRequest, isForAny);
  if (first === null) return null;
  const untilMs = ports.clock.nowMs() + PROPOSE_DEADLINE_MS;
  for (let attempt = first; ; attempt += 1) {
    const snapshot = readSnapshot(ports);
    const { change, told } = await make(snapshot, requireMatch(snapshot.state, ifMatch));
    if (change === null) return told;
    try {
      await submit(ports, attemptOf(changeRequest, attempt), change);
      return told;
    } catch (error) {
      const isOver = attempt - first >= ATTEMPTS_MAX || ports.clock.nowMs() >= untilMs;
      if (!isForAny || isOver || !wasOvertaken(error)) throw error;
    }
  }
}

function wasOvertaken(error: unknown): boolean {
  return error instanceof ApiProblem && error.parts.code === "stale-generation";
}

function attemptOf(changeRequest: ChangeRequest, attempt: number): ChangeRequest {
  return attempt === 1
    ? changeRequest
    : { ...changeRequest, commandId: `${changeRequest.commandId}-${attempt}` };
}

/**
 * The number of the next attempt, from 1. Null: an attempt was committed before. @throws {ApiProblem} 409 as in the
 * first answer.
 */
async function nextAttempt(
  ports: ApiPorts,
  changeRequest: ChangeRequest,
  isForAny: boolean,
): Promise<number | null> {
  for (let attempt = 1; ; attempt += 1) {
    const outcome = await outcomeBefore(ports, attemptOf(changeRequest, attempt));
    if (outcome === null) return attempt;
    if (outcome.ok) return null;
    if (!isForAny || outcome.code !== "stale-generation") throw outcomeProblem(outcome);
  }
}
