/** Long work in the cluster state: started, reported, ended. */

import type { MemberId } from "../../base/ids.ts";
import { JOBS } from "../backup/job-records.ts";
import type { Command } from "../command.ts";
import type { Member } from "../member.ts";
import type { ClusterState, Operation } from "../state.ts";
import { HOST_OPERATIONS, isHostOperation, type OperationKind } from "./operation-kind.ts";
import { type CodedLine, line, type OperationLine } from "./operation-lines.ts";

const OPERATIONS_MAX = 50;
/** Backups and rehearsals come by schedule, and must not push all other operations out. */
const JOBS_KEPT = 10;
const OPERATION_LOG_MAX = 100;

interface NewOperation {
  readonly id: string;
  readonly kind: OperationKind;
  readonly memberId: MemberId;
  readonly handsOver?: Operation["handsOver"];
  readonly phase: string;
  readonly line: CodedLine;
}

/** Adds a running operation. The oldest ones are removed. */
export function beginOperation(state: ClusterState, command: Command, begun: NewOperation): ClusterState {
  const operation: Operation = {
    id: begun.id,
    kind: begun.kind,
    memberId: begun.memberId,
    ...(begun.handsOver === undefined ? {} : { handsOver: begun.handsOver }),
    by: command.by,
    startedAtMs: command.atMs,
    finishedAtMs: null,
    status: "running",
    phase: begun.phase,
    log: [at(command, begun.line)],
  };
  const surplus = JOBS.map((job) =>
    state.operations.filter(({ kind, status }) => kind === job && status !== "running").at(-JOBS_KEPT - 1),
  );
  const kept = state.operations.filter((each) => !surplus.includes(each));
  return { ...state, operations: [...kept.slice(1 - OPERATIONS_MAX), operation] };
}

function at({ atMs }: Command, said: CodedLine | string): OperationLine {
  return typeof said === "string" ? { atMs, message: said } : { atMs, ...said };
}

/** Sets the next phase of an operation, and adds a line to its log. @param said a text only if it came with the command. */
export function logOperation(
  state: ClusterState,
  command: Command,
  operationId: string,
  phase: string,
  said: CodedLine | string,
): ClusterState {
  const operations = state.operations.map((each) =>
    each.id === operationId
      ? { ...each, phase, log: [...each.log.slice(1 - OPERATION_LOG_MAX), at(command, said)] }
      : each,
  );
  return { ...state, operations };
}

/** Ends an operation, with a last line in its log. */
export function closeOperation(
  state: ClusterState,
  command: Command,
  operationId: string,
  status: "succeeded" | "failed",
  said: CodedLine | string,
): ClusterState {
  const logged = logOperation(state, command, operationId, status, said);
  const operations = logged.operations.map((each) =>
    each.id === operationId ? { ...each, status, finishedAtMs: command.atMs } : each,
  );
  return { ...logged, operations };
}

/** Whether this operation exists and has not ended. */
export function isRunning(state: ClusterState, operationId: string): boolean {
  return state.operations.some(({ id, status }) => id === operationId && status === "running");
}

/** What may run on a member that is lost, and would never end. */
const ENDED_BY_REMOVAL: readonly OperationKind[] = ["reinitialize", ...HOST_OPERATIONS];

/** Ends what cannot end any more because the member is being removed. */
export function closeForRemoval(state: ClusterState, command: Command, { id, name }: Member): ClusterState {
  if (state.featureLevel < 5) return state;
  const unfinished = state.operations.filter(
    ({ kind, status, memberId }) =>
      status === "running" && memberId === id && ENDED_BY_REMOVAL.includes(kind),
  );
  const why = line("member.removing", { member: name });
  return unfinished.reduce(
    (at, operation) => closeOperation(at, command, operation.id, "failed", why),
    state,
  );
}

/** Whether an operation keeps this member from being removed. */
export function holdsBackRemoval(state: ClusterState, id: MemberId): boolean {
  if (state.featureLevel < 5) return isBusy(state, id);
  const operations = state.operations.filter(({ kind }) => !ENDED_BY_REMOVAL.includes(kind));
  return isBusy({ ...state, operations }, id);
}

/**
 * Whether an operation is about this member. The replacement of the CA and a rolling restart are about all, and may wait for a member that
 * is being removed: a restart is about the member that is restarting.
 */
export function isBusy(state: ClusterState, id: MemberId): boolean {
  const isAboutAll = (kind: string) =>
    kind === "authority-change" || (kind === "restart" && state.featureLevel >= 5);
  const isOfItsOwn = state.operations.some(
    ({ kind, status, memberId }) =>
      status === "running" && memberId === id && !isAboutAll(kind) && !isHostOperation(kind),
  );
  return isOfItsOwn || (state.featureLevel >= 5 && state.restart?.step?.memberId === id);
}
