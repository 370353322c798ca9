/** Finds the error in PostgreSQL's log that made a server, or its WAL receiver, exit. */
import { FATAL_SEVERITIES, type Message, pidOf } from "../cluster/monitoring/server-messages.ts";
import { maskedText } from "../cluster/spec/secrets.ts";
import { isMissingSegmentError } from "../cluster/status/obstacles.ts";
import { maskQuotedValue } from "./backup/mask-log-message.ts";

/** Matches the fatal errors of client sessions and of the WAL receiver, which do not make the server exit. */
const HARMLESS_FATAL_ERRORS = /the database system is|terminating|could not (?:connect|receive|start WAL)/;
/** How many of the last messages are searched if the log does not show which process wrote each message. */
const MESSAGES_WITHOUT_PID_MAX = 12;

/**
 * Returns the last fatal error that may have made the server exit. That is an error of the postmaster, or of
 * a process that the log names as failed. `fatal` is absent if there is no such error.
 */
export function lastFatalErrorIn(
  log: readonly Message[],
  postmasterPid: number,
): { readonly fatal?: string } {
  const suspectPids = [
    String(postmasterPid),
    ...log.flatMap(({ text }) => /\(PID (\d+)\)/.exec(text)?.[1] ?? []),
  ];
  // `log_line_prefix` may lack the process id, and `log_min_messages` may hide the postmaster's messages.
  const hasPids = log.some((each) => each.severity === "LOG" && pidOf(each) !== undefined);
  const candidates = hasPids
    ? log.filter((each) => suspectPids.includes(pidOf(each) ?? ""))
    : log.slice(-MESSAGES_WITHOUT_PID_MAX);
  const last = candidates.findLast(
    ({ severity, text }) => FATAL_SEVERITIES.has(severity) && !HARMLESS_FATAL_ERRORS.test(text),
  );
  return last === undefined ? {} : { fatal: formatError(last) };
}

/** Matches the errors with which a WAL receiver exits by itself. Most translations are not recognized. */
const RECEIVER_ERRORS = /libpqwalreceiver|WAL stream|primary server/;

/** Returns the WAL receiver's last error, or null if the log shows none. */
export function lastReceiverErrorIn(log: readonly Message[]): string | null {
  const last = log.findLast(isReceiverError);
  return last === undefined ? null : formatError(last);
}

/**
 * Checks whether the WAL receiver's last error was logged between two readings of the log, and says that the
 * upstream lacks a WAL file. A log whose lines have neither a time nor a process id never shows that.
 */
export function wasRefusedWalBetween(earlier: readonly Message[], later: readonly Message[]): boolean {
  const [before, last] = [earlier.findLast(isReceiverError), later.findLast(isReceiverError)];
  if (before === undefined || last === undefined) return false;
  return last.origin !== before.origin && isMissingSegmentError(last.text);
}

function isReceiverError({ severity, text }: Message): boolean {
  return FATAL_SEVERITIES.has(severity) && RECEIVER_ERRORS.test(text);
}

function formatError({ severity, text }: Message): string {
  return `${severity}: ${maskedText(maskQuotedValue(text)).replace(/\s+/g, " ")}`;
}
