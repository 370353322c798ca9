/**
 * Converts the results of `apply` into the form that release 0.2.0 writes. Below feature level 5, members of
 * release 0.2.0 may be part of the cluster, and a member whose results differ from the majority's stops. The
 * codes and fields of the current rules are therefore turned into that release's sentences, and into its
 * fields in its order.
 *
 * The output of this folder must never change, not even by a comma. `first-release.test.ts` checks that. The
 * folder can be deleted once a direct upgrade from release 0.2.0 is no longer supported. A cluster that is
 * being upgraded from that release stays below level 5 until all of its members are upgraded.
 */
import { defined } from "../../base/assert.ts";
import type { ApplyResult } from "../applied.ts";
import type { ClusterEvent, Outcome } from "../command.ts";
import type { OperationLine } from "../history/operation-lines.ts";
import type { ClusterState, Operation } from "../state.ts";
import { EVENTS } from "./events.ts";
import { LINES } from "./lines.ts";
import { REFUSALS } from "./refusals.ts";

/**
 * Returns the result of a command in the form that release 0.2.0 writes.
 * @param before the state before the command.
 */
export function asRelease020(before: ClusterState | null, applied: ApplyResult): ApplyResult {
  const { state, outcome, events } = applied;
  return {
    state: withLogSentences(before, state),
    outcome: convertOutcome(outcome),
    events: events.map(convertEvent),
  };
}

function convertOutcome(outcome: Outcome): Outcome {
  if (outcome.ok) return outcome;
  const { code } = outcome;
  const { message, hint } = defined(REFUSALS[code], `release 0.2.0 knows the refusal ${code}`);
  return { ok: false, code, message, hint };
}

function convertEvent({ name, atMs, fields, audit }: ClusterEvent): ClusterEvent {
  if (audit !== undefined)
    return { name, atMs, message: `${audit.request} by ${audit.byName ?? fields["by"]}`, fields, audit };
  const { message, storedFields: tells } = defined(EVENTS.get(name), `release 0.2.0 knows the event ${name}`);
  return { name, atMs, message: message(fields), fields: { ...tells(fields), by: fields["by"] ?? null } };
}

function withLogSentences(before: ClusterState | null, state: ClusterState | null): ClusterState | null {
  if (state === null || state.operations === before?.operations) return state;
  return { ...state, operations: state.operations.map(convertOperation) };
}

function convertOperation(operation: Operation): Operation {
  const isConverted = operation.log.every(({ message }) => message !== undefined);
  return isConverted ? operation : { ...operation, log: operation.log.map(convertLogLine) };
}

function convertLogLine(line: OperationLine): OperationLine {
  if (line.message !== undefined) return line;
  const message = defined(LINES.get(line.code), `release 0.2.0 knows the line ${line.code}`);
  return { atMs: line.atMs, message: message(line.fields) };
}
