/** Backups and restores change nothing in the cluster state. They are recorded as operations, and so also in the audit trail. */
import { type Applied, accept, type ChangeOf, event, refuse } from "../applied.ts";
import type { Command } from "../command.ts";
import { line } from "../history/operation-lines.ts";
import { beginOperation } from "../history/operations.ts";
import { type ClusterState, memberById } from "../state.ts";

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
