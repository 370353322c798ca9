/**
 * Applies the commands that start and cancel work on one host, such as a backup or a restore. The work itself
 * changes nothing in the cluster state. It is recorded as an operation, and so also appears in the audit
 * trail.
 */
import { type ApplyResult, accept, type ChangeOf, event, refuse } from "../applied.ts";
import type { Command } from "../command.ts";
import { admitOperation } from "../history/admit.ts";
import { line } from "../history/operation-lines.ts";
import { OPERATION_RULES } from "../history/operation-table.ts";
import { logOperation, operationById } from "../history/operations.ts";
import { type ClusterState, memberById, memberName } from "../state.ts";
import type { RunCause } from "./job-records.ts";
import { withJobRecord } from "./record-jobs.ts";

/** Adds the operation to the cluster state, before the member's host is asked to do anything. */
export function beginHostOperation(
  state: ClusterState,
  command: Command,
  { operationId, operationKind: kind, memberId, detail, attempt }: ChangeOf<"begin-host-operation">,
): ApplyResult {
  const member = memberById(state, memberId);
  if (member === undefined) return refuse(state, "member-unknown");
  if (member.isLeaving === true) return refuse(state, "member-leaving");
  const fields = { member: member.name, kind, detail };
  const admitted = admitOperation(state, command, {
    id: operationId,
    kind,
    memberId,
    phase: "starting",
    line: line("host-operation.begun", { ...fields, attempt }),
  });
  if (!admitted.ok) return admitted.error;
  return accept(
    admitted.value,
    event(command, "host-operation.begun", { ...fields, operation: operationId }),
  );
}

/**
 * Records that an operation is to be cancelled. The operation keeps running until its member has seen the
 * work stop. A second cancellation changes nothing.
 */
export function cancelHostOperation(
  state: ClusterState,
  command: Command,
  { operationId }: ChangeOf<"cancel-host-operation">,
): ApplyResult {
  const operation = operationById(state, operationId);
  if (operation?.status !== "running") return refuse(state, "stale-operation");
  if (!OPERATION_RULES[operation.kind].isCancellableWork) return refuse(state, "not-steerable");
  if (operation.cancelledBy !== undefined) return accept(state);
  const [member, { by }] = [memberName(state, operation.memberId), command];
  const logLine = line("host-operation.cancelled", { member, by });
  const loggedState = logOperation(state, command, operationId, "cancelling", logLine);
  const operations = loggedState.operations.map((each) =>
    each.id === operationId ? { ...each, cancelledBy: by } : each,
  );
  return accept(
    { ...loggedState, operations },
    event(command, "host-operation.cancelled", { member, kind: operation.kind, operation: operationId }),
  );
}

const CAUSE_TEXTS: Readonly<Record<RunCause, readonly string[]>> = {
  schedule: [],
  first: ["the first"],
  rehearsal: ["after a failed rehearsal"],
  restore: ["after a restore"],
  promotion: ["after the promotion of this site"],
  major: ["after a change of the major"],
  gap: ["after a gap in the archive"],
  tablespace: ["after a new tablespace"],
};

/**
 * Starts the operation for a scheduled run of a backup or a restore test, as `beginHostOperation` does for a
 * request. The command is refused unless its run has the next number, so each run is started once, whichever
 * members lead.
 */
export function beginScheduledJob(
  state: ClusterState,
  command: Command,
  { job, operationId, memberId, run }: ChangeOf<"begin-job">,
): ApplyResult {
  const record = state.jobs?.[job] ?? {};
  if (run.number !== (record.turn?.number ?? 0) + 1) return refuse(state, "stale-operation");
  const { type, cause, attempt } = run;
  const detail = [type ?? [], CAUSE_TEXTS[cause], attempt === 1 ? [] : `attempt ${attempt}`]
    .flat()
    .join(", ");
  const change = {
    kind: "begin-host-operation",
    operationId,
    operationKind: job,
    memberId,
    detail,
    attempt: operationId,
  } as const;
  const started = beginHostOperation(state, command, change);
  if (started.state === null || !started.outcome.ok) return started;
  return {
    ...started,
    state: withJobRecord(started.state, job, { ...record, turn: { ...run, operationId } }),
  };
}
