/**
 * Below feature level 5 members of release 0.2.0 may take part, and members end whoever answers otherwise than the majority. So here
 * the codes and fields of the rules become what that release writes: its sentences, and its fields in its order.
 *
 * What this folder writes may never change, a comma included; `first-release.test.ts` holds it. The folder can be deleted once no
 * release takes over a cluster of release 0.2.0 any more: such a one is below level 5 until all of its members are replaced.
 */
import { defined } from "../../base/assert.ts";
import type { Applied } from "../applied.ts";
import type { ClusterEvent, Outcome } from "../command.ts";
import type { OperationLine } from "../history/operation-lines.ts";
import type { ClusterState, Operation } from "../state.ts";
import { EVENTS } from "./events.ts";
import { LINES } from "./lines.ts";
import { REFUSALS } from "./refusals.ts";

/** What applying a command came to, as release 0.2.0 writes it. @param before the state before the command. */
export function asRelease020(before: ClusterState | null, applied: Applied): Applied {
  const { state, outcome, events } = applied;
  return {
    state: withSentences(before, state),
    outcome: tellOutcome(outcome),
    events: events.map(tellEvent),
  };
}

function tellOutcome(outcome: Outcome): Outcome {
  if (outcome.ok) return outcome;
  const { code } = outcome;
  const { message, hint } = defined(REFUSALS[code], `release 0.2.0 knows the refusal ${code}`);
  return { ok: false, code, message, hint };
}

function tellEvent({ name, atMs, fields, audit }: ClusterEvent): ClusterEvent {
  if (audit !== undefined)
    return { name, atMs, message: `${audit.request} by ${audit.byName ?? fields["by"]}`, fields, audit };
  const { message, tells } = defined(EVENTS.get(name), `release 0.2.0 knows the event ${name}`);
  return { name, atMs, message: message(fields), fields: { ...tells(fields), by: fields["by"] ?? null } };
}

function withSentences(before: ClusterState | null, state: ClusterState | null): ClusterState | null {
  if (state === null || state.operations === before?.operations) return state;
  return { ...state, operations: state.operations.map(tellOperation) };
}

function tellOperation(operation: Operation): Operation {
  const isTold = operation.log.every(({ message }) => message !== undefined);
  return isTold ? operation : { ...operation, log: operation.log.map(tellLine) };
}

function tellLine(line: OperationLine): OperationLine {
  if (line.message !== undefined) return line;
  const message = defined(LINES.get(line.code), `release 0.2.0 knows the line ${line.code}`);
  return { atMs: line.atMs, message: message(line.fields) };
}
