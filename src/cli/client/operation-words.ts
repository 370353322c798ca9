/** Long operations in words. A kind that only a newer release knows is shown by its code. */
import type { OperationDocument } from "../../api/http/operation-document.ts";

const NAMES: ReadonlyMap<string, string> = new Map([
  ["initialize", "initialization"],
  ["reinitialize", "new clone"],
  ["remove", "removal"],
  ["restore-adopt", "adoption of restored data"],
  ["restore-forget", "removal of a restore's data"],
  ["authority-change", "replacement of the CA"],
]);

const RESULTS: ReadonlyMap<string, (member: string) => string> = new Map([
  ["initialize", (member: string) => `PostgreSQL runs, and ${member} is primary.`],
  ["reinitialize", (member: string) => `${member} has a new copy of the data.`],
  ["remove", (member: string) => `${member} is removed.`],
  ["switchover", (member: string) => `${member} is primary.`],
  ["stop", (member: string) => `PostgreSQL on ${member} is stopped.`],
  ["start", (member: string) => `${member} runs, and follows the primary.`],
]);

/** The name of an operation in a sentence. */
export function nameOfOperation({ kind }: OperationDocument): string {
  return NAMES.get(kind) ?? kind;
}

/** The result of an operation that has succeeded. */
export function resultOfOperation(operation: OperationDocument): string {
  const result = RESULTS.get(operation.kind);
  return result === undefined ? `The ${nameOfOperation(operation)} succeeded.` : result(operation.member);
}
