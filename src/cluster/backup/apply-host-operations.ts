/** Backups and restores change nothing in the cluster state. They are recorded as operations, and so also in the audit trail. */
import { type Applied, accept, type ChangeOf, event, refuse } from "../applied.ts";
import type { Command } from "../command.ts";
import { isCancellableWork } from "../history/operation-kind.ts";
import { line } from "../history/operation-lines.ts";
import { beginOperation, logOperation } from "../history/operations.ts";
import { type ClusterState, memberById, memberName } from "../state.ts";

/** Adds the operation, before the member's host is asked to do anything. */
export function beginHostOperation(
  state: ClusterState,
  command: Command,
  { operationId, operationKind: kind, memberId, detail, attempt }: ChangeOf<"begin-host-operation">,
): Applied {
  const member = memberById(state, memberId);
  if (member === undefined) return refuse(state, "member-unknown");
  if (member.isLeaving === true) return refuse(state, "member-leaving");
  const fields = { member: member.name, kind, detail };
  const begun = {
    id: operationId,
    kind,
    memberId,
    phase: "starting",
    line: line("host-operation.begun", { ...fields, attempt }),
  };
  return accept(
    beginOperation(state, command, begun),
    event(command, "host-operation.begun", { ...fields, operation: operationId }),
  );
}

/** The operation runs on until its member has seen the work end. A second cancellation changes nothing. */
export function cancelHostOperation(
  state: ClusterState,
  command: Command,
  { operationId }: ChangeOf<"cancel-host-operation">,
): Applied {
  const operation = state.operations.find(({ id }) => id === operationId);
  if (operation?.status !== "running") return refuse(state, "stale-operation");
  if (!isCancellableWork(operation.kind)) return refuse(state, "not-steerable");
  if (operation.cancelledBy !== undefined) return accept(state);
  const [member, { by }] = [memberName(state, operation.memberId), command];
  const said = line("host-operation.cancelled", { member, by });
  const told = logOperation(state, command, operationId, "cancelling", said);
  const operations = told.operations.map((each) =>
    each.id === operationId ? { ...each, cancelledBy: by } : each,
  );
  return accept(
    { ...told, operations },
    event(command, "host-operation.cancelled", { member, kind: operation.kind, operation: operationId }),
  );
}
