/** Whether an operation may begin beside those that run, by their claims (`operation-table.ts`). */
import { err, ok, type Result } from "../../base/result.ts";
import { type Applied, refuse } from "../applied.ts";
import type { Command, Holder } from "../command.ts";
import { endedBy, isExcluded } from "../release-0-4-0/exclusion.ts";
import { type ClusterState, memberName, type Operation } from "../state.ts";
import { line } from "./operation-lines.ts";
import { type Claims, OPERATIONS } from "./operation-table.ts";
import {
  beginOperation,
  CLAIMS_LEVEL,
  closeOperations,
  type NewOperation,
  operationById,
} from "./operations.ts";

/** An operation that is to begin, or the next step of a running one. */
export interface Wanted extends Pick<Operation, "kind" | "memberId" | "phase"> {
  /** The running operation that takes this step, and whose claims are therefore no obstacle. */
  readonly partOf?: string | undefined;
}

/** The state in which the operation runs, and those that yield to it have ended. The error is the refusal. */
export function admit(
  state: ClusterState,
  command: Command,
  wanted: NewOperation & Wanted,
): Result<ClusterState, Applied> {
  const refusal = refusalOf(state, wanted);
  if (refusal !== null) return err(refusal);
  const isTakenAway = wanted.kind === "remove" || wanted.kind === "reinitialize";
  const why = isTakenAway ? wanted.line : line("member.otherwise", { by: command.by });
  const ending = rivalsOf(state, wanted).filter(
    ({ kind }) => OPERATIONS[kind].yieldsTo?.[wanted.kind] === "ends",
  );
  const freed = closeOperations(
    state,
    command,
    state.featureLevel < CLAIMS_LEVEL ? endedBy(state, wanted) : ending,
    why,
  );
  return ok(beginOperation(freed, command, wanted));
}

/** The answer of `apply` if another operation is in the way. Null: none is. */
export function refusalOf(state: ClusterState, wanted: Wanted): Applied | null {
  if (state.featureLevel < CLAIMS_LEVEL)
    return isExcluded(state, wanted) ? refuse(state, "operation-running") : null;
  const holder = holderOf(state, wanted);
  return holder === null ? null : refuseFor(state, holder.id);
}

/** The oldest operation in the way, by the table at any feature level. Null: none is. */
export function holderOf(state: ClusterState, wanted: Wanted): Holder | null {
  if (OPERATIONS[wanted.kind].neverAsks) return null;
  const rival = rivalsOf(state, wanted).find(
    ({ kind }) => OPERATIONS[kind].yieldsTo?.[wanted.kind] === undefined,
  );
  return rival === undefined ? null : asHolder(state, rival);
}

/** Refuses a command because this operation runs. */
export function refuseFor(state: ClusterState, operationId: string | undefined): Applied {
  const operation = operationById(state, operationId);
  const isNamed = operation !== undefined && state.featureLevel >= CLAIMS_LEVEL;
  const named = isNamed ? { holder: asHolder(state, operation) } : {};
  return { state, outcome: { ok: false, code: "operation-running", ...named }, events: [] };
}

/** As a clause. */
export function holderRuns({ id, kind, member }: Holder): string {
  return `the ${OPERATIONS[kind].name} is running (operation ${id}, on ${member})`;
}

function asHolder(state: ClusterState, { id, kind, memberId }: Operation): Holder {
  return { id, kind, member: memberName(state, memberId) };
}

function rivalsOf(state: ClusterState, wanted: Wanted): readonly Operation[] {
  const needed = OPERATIONS[wanted.kind].claims(wanted, state);
  return state.operations.filter((operation) => {
    if (operation.status !== "running" || operation.id === wanted.partOf) return false;
    const held = OPERATIONS[operation.kind].claims(operation, state);
    return takesFrom(needed, held) || takesFrom(held, needed);
  });
}

function takesFrom({ owns = [] }: Claims, other: Claims): boolean {
  return owns.some((resource) => other.owns?.includes(resource) || other.shares?.includes(resource));
}
