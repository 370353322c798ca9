/**
 * Changes the settings of the cluster. Each change is made for one version of them, and made again if somebody else
 * was faster.
 */
import type { Change } from "../../cluster/command.ts";
import { COMMAND_BYTES_MAX } from "../../cluster/command-codec.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import type { ClusterState } from "../../cluster/state.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import type { ApiPorts } from "./ports.ts";
import { ApiProblem, outcomeProblem } from "./problem.ts";
import { readSnapshot } from "./read-snapshot.ts";
import { requireMatch } from "./spec-version.ts";
import {
  type ChangeRequest,
  outcomeBefore,
  PROPOSE_DEADLINE_MS,
  submit,
  tryChange,
  withoutUnchangedRoles,
} from "./submit.ts";

/** A change that is checked, and made for one version of the spec. */
export interface Prepared<Result = undefined> {
  /** Null: nothing differs. */
  readonly change: Change | null;
  /** For the answer to the client. */
  readonly result?: Result;
  /** For the history, unless the caller gives a reason. */
  readonly reason?: string;
}

/** The change from the spec of `state` to this one. */
export function toSpec({ generation }: ClusterState, spec: ClusterSpec): { readonly change: Change } {
  return { change: { kind: "change-spec", generation, spec } };
}

type Prepare<Result> = (snapshot: ClusterSnapshot) => Prepared<Result> | Promise<Prepared<Result>>;

interface Conditions {
  readonly ifMatch?: string | null;
  /** Refuses whatever would be refused, and commits nothing. */
  readonly isDryRun?: boolean;
}

interface Changed<Result> {
  /** The cluster after the change; for a dry run, the one that it was made for. */
  readonly snapshot: ClusterSnapshot;
  /** Of a dry run: the state as it would be. */
  readonly tried?: ClusterState;
  /** Absent if the request was committed before. */
  readonly result?: Result | undefined;
}

/** How often others may be faster before the request is refused. */
const ATTEMPTS_MAX = 200;
/** The next change does not wait longer than this for one that is held up by a slow server. */
const TURN_MS_MAX = 1_000;

/**
 * Commits the change that `prepare` makes from the present settings. With `If-Match` a newer version leads to a refusal;
 * without it the change is made again for the newer version. Changes through this member take turns, or else quick
 * ones would always overtake one that every PostgreSQL has to check.
 *
 * A repeated request gets the answer of the first one. Since that one may have needed several attempts, each attempt
 * has an id of its own, and is proposed only after the previous one was refused.
 *
 * @throws {ApiProblem} the errors of `prepare` and `submit`, 412 if `If-Match` names another version, and 413.
 */
export function changeSpec<Result>(
  ports: ApiPorts,
  request: ChangeRequest,
  prepare: Prepare<Result>,
  conditions: Conditions = {},
): Promise<Changed<Result>> {
  const change = () => changeNow(ports, request, prepare, conditions);
  return conditions.isDryRun === true ? change() : inTurn(ports, change);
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

async function changeNow<Result>(
  ports: ApiPorts,
  request: ChangeRequest,
  prepare: Prepare<Result>,
  { ifMatch = null, isDryRun = false }: Conditions,
): Promise<Changed<Result>> {
  const isForAny = ifMatch === null || ifMatch === "*";
  const first = await nextAttempt(ports, request, isForAny);
  if (first === null) return { snapshot: readSnapshot(ports) };
  const untilMs = ports.clock.nowMs() + PROPOSE_DEADLINE_MS;
  for (let attempt = first; ; attempt += 1) {
    const snapshot = readSnapshot(ports);
    requireMatch(snapshot.state, ifMatch);
    const { change, result, reason } = await prepare(snapshot);
    if (change !== null) requireOneCommand(withoutUnchangedRoles(snapshot.state, change));
    const attempted = withReason(attemptOf(request, attempt), reason);
    try {
      if (isDryRun) {
        const tried = change === null ? snapshot.state : await tryChange(ports, attempted, change);
        return { snapshot, tried, result };
      }
      if (change !== null) await submit(ports, attempted, change);
      return { snapshot: readSnapshot(ports), result };
    } catch (error) {
      const isOver = attempt - first >= ATTEMPTS_MAX || ports.clock.nowMs() >= untilMs;
      if (!isForAny || isOver || !wasOvertaken(error)) throw error;
    }
  }
}

/** Room for the author and the reason in the same command. */
const COMMAND_HEAD_BYTES = 8 * 1024;

/** @throws {ApiProblem} 413 if the change is too large for one log entry. */
function requireOneCommand(change: Change): void {
  const bytes = Buffer.byteLength(JSON.stringify(change));
  if (bytes <= COMMAND_BYTES_MAX - COMMAND_HEAD_BYTES) return;
  throw new ApiProblem({
    status: 413,
    code: "change-too-large",
    detail: `The change has ${(bytes / 1024 / 1024).toFixed(1)} MiB, and the limit is 1 MiB. Nothing was changed.`,
    hint: "Make it in steps: first with some of the roles, then with more. When you apply a file, only its differences from the current spec count.",
  });
}

function withReason(request: ChangeRequest, reason: string | undefined): ChangeRequest {
  const { caller } = request;
  return reason === undefined
    ? request
    : { ...request, caller: { ...caller, asked: { reason, ...caller.asked } } };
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
