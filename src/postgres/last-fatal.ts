import { GRAVE, type Message, pidOf } from "../cluster/monitoring/server-messages.ts";
import { maskedText } from "../cluster/spec/secrets.ts";
import { withoutQuoted } from "./backup/log-without-keys.ts";

/** Those of clients and of the WAL receiver, which do not end a server. */
const OF_OTHERS = /the database system is|terminating|could not (?:connect|receive|start WAL)/;
/** Where nothing says whose an error is, only so many of the last messages count. */
const UNNAMED_MAX = 12;

/** The last error that may have ended the server: of the postmaster, or of a process that it names as failed. Absent: there is none. */
export function fatalIn(log: readonly Message[], postmasterPid: number): { readonly fatal?: string } {
  const failed = [String(postmasterPid), ...log.flatMap(({ text }) => /\(PID (\d+)\)/.exec(text)?.[1] ?? [])];
  // `log_line_prefix` may lack the process, and `log_min_messages` may hide what the postmaster says.
  const hasNames = log.some((each) => each.severity === "LOG" && pidOf(each) !== undefined);
  const theirs = hasNames
    ? log.filter((each) => failed.includes(pidOf(each) ?? ""))
    : log.slice(-UNNAMED_MAX);
  const last = theirs.findLast(({ severity, text }) => GRAVE.has(severity) && !OF_OTHERS.test(text));
  if (last === undefined) return {};
  return { fatal: `${last.severity}: ${maskedText(withoutQuoted(last.text)).replace(/\s+/g, " ")}` };
}
