/**
 * Formats the names, results and progress of long-running operations, for the command line and the console. A
 * kind that only a newer release knows is shown by its code.
 */
import { renderBytes } from "../../base/byte-size.ts";
import { formatDuration } from "../../base/duration.ts";
import { OPERATION_RULES } from "../../cluster/history/operation-table.ts";
import type { OperationDocument } from "../http/operation-document.ts";

const RESULT_SENTENCES: ReadonlyMap<string, (member: string) => string> = new Map([
  ["initialize", (member: string) => `PostgreSQL runs, and ${member} is primary.`],
  ["reinitialize", (member: string) => `${member} has a new copy of the data.`],
  ["remove", (member: string) => `${member} is removed.`],
  ["switchover", (member: string) => `${member} is primary.`],
  ["stop", (member: string) => `PostgreSQL on ${member} is stopped.`],
  ["start", (member: string) => `${member} runs, and follows the primary.`],
]);

/** Returns the name of an operation, for use in a sentence. */
export function nameOfOperation({ kind }: { readonly kind: string }): string {
  // `OPERATION_RULES` has other names for these two kinds. Those names cannot change, because they are stored as
  // part of refusals.
  if (kind === "rehearsal" || kind === "handover")
    return kind === "handover" ? "site switchover" : "restore test";
  return Object.entries(OPERATION_RULES).find(([known]) => known === kind)?.[1].name ?? kind;
}

/** Returns a sentence with the result of an operation that has succeeded. */
export function resultOfOperation(operation: OperationDocument): string {
  // For the kinds below, the last line of the operation's log is the result, because it names the site or the
  // member that accepts writes.
  const lastLine = operation.log.at(-1)?.message;
  const isLastLineResult =
    ["handover", "promotion", "upgrade", "rollback"].includes(operation.kind) ||
    (operation.kind === "initialize" && lastLine?.includes(" follow "));
  if (isLastLineResult && lastLine !== undefined) return `${lastLine}.`;
  const result = RESULT_SENTENCES.get(operation.kind);
  return result === undefined ? `The ${nameOfOperation(operation)} succeeded.` : result(operation.member);
}

type Work = OperationDocument["work"][number]["work"];

/** Renders how much has been copied, the rate, and how long the rest will take at that rate. */
export function renderProgress({ doneBytes, totalBytes, copyingMs = 0 }: Work): string {
  if (doneBytes === null) return "";
  if (totalBytes === null || totalBytes <= 0) return renderBytes(doneBytes);
  const share = `${Math.min(100, Math.floor((100 * doneBytes) / totalBytes))} % of ${renderBytes(totalBytes)}`;
  if (copyingMs < RATE_SAMPLE_MS_MIN || doneBytes <= 0) return share;
  const bytesPerSecond = (1_000 * doneBytes) / copyingMs;
  const remainingSeconds = Math.ceil(Math.max(0, totalBytes - doneBytes) / bytesPerSecond);
  return `${share}, ${renderBytes(bytesPerSecond)}/s, ${formatDuration(1_000 * roundLongDuration(remainingSeconds))} left`;
}

/** The rate is shown only after copying has run for this long, because an earlier rate is unreliable. */
const RATE_SAMPLE_MS_MIN = 2_000;

/** Rounds a duration to whole minutes if it is at least one minute. */
function roundLongDuration(seconds: number): number {
  return seconds < 60 ? seconds : 60 * Math.round(seconds / 60);
}
