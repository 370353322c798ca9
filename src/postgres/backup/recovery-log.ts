/** Reads the log of the server that recovers a backup. Its messages are English, and its times UTC. */
import type { RecoveryResult } from "../../cluster/backup/restore-result.ts";

/** Begins each line of PostgreSQL's own. All others are from `restore_command`. */
export const LOG_LINE_PREFIX = "%m postgres ";
const OWN_LINE = /^(?:\d{4}-\d{2}-\d{2} \S+ \S+ (?:postgres |\[\d+\] )|\t)/;
const TIME = String.raw`(\d{4}-\d{2}-\d{2}) (\d{2}:\d{2}:\d{2}(?:\.\d+)?)\+00`;
const NOT_REACHED = "recovery ended before configured recovery target was reached";
const OUTPUT_LINES = 5;
const OUTPUT_LINE_MAX = 500;

type Logged = Pick<
  RecoveryResult,
  "endWal" | "highestWal" | "lastCommitMs" | "nextCommitMs" | "hasReachedTarget"
>;

/** How far recovery got. */
export function resultIn(log: string): Logged {
  const restored = restoredIn(log);
  return {
    endWal: restored.at(-1) ?? null,
    highestWal: restored.toSorted().at(-1) ?? null,
    lastCommitMs: timeAfter(log, "last completed transaction was at log time"),
    nextCommitMs: timeAfter(log, String.raw`recovery stopping before \w+ of transaction \d+, time`),
    hasReachedTarget: !log.includes(`FATAL:  ${NOT_REACHED}`),
  };
}

/** The WAL files that came from the archive, in their order. */
export function restoredIn(log: string): readonly string[] {
  return [...log.matchAll(/LOG: {2}restored log file "([0-9A-F]{24})"/g)].map(([, wal = ""]) => wal);
}

function timeAfter(log: string, words: string): number | null {
  const [, day, time] = [...log.matchAll(new RegExp(`LOG: {2}${words} ${TIME}`, "g"))].at(-1) ?? [];
  return day === undefined ? null : Date.parse(`${day}T${time}Z`);
}

/** Where recovery ended, in PostgreSQL's words. */
export function reachedIn(log: string): string {
  const said = [...log.matchAll(/LOG: {2}(recovery stopping .*|last completed transaction was .*)/g)];
  return [...new Set(said.map(([, words = ""]) => words))].join("; ") || "the end of the archived WAL";
}

/** The first file from the archive that had not the size of a segment. Null: there was none. */
export function wrongSizeIn(log: string): { readonly why: string; readonly segmentBytes: number } | null {
  const [, wal, bytes, wanted] =
    /FATAL: {2}archive file "(\w+)" has wrong size: (\d+) instead of (\d+)/.exec(log) ?? [];
  if (wal === undefined) return null;
  return {
    why: `the archive's file ${wal} has ${bytes} bytes instead of ${wanted}, as after a copy that was interrupted`,
    segmentBytes: Number(wanted),
  };
}

/** How the reason begins where recovery has stopped before `CREATE TABLESPACE`. */
export const LATER_TABLESPACE = "a tablespace was created after the backup";

/** Why the server ended. It has no words of `restore_command`. */
export function failureIn(log: string, tablespaceAdvice: string): string {
  const fatal = [...log.matchAll(/ (?:FATAL|PANIC): {2}(.*)/g)].filter(({ index }) =>
    OWN_LINE.test(log.slice(log.lastIndexOf("\n", index) + 1, index + 1)),
  );
  const why = fatal.at(-1)?.[1] ?? "PostgreSQL ended without an error message";
  const after = log.slice(fatal.at(-1)?.index);
  const [, created] = /CONTEXT: {2}WAL redo at \S+ for Tablespace\/CREATE: \d+ "(.*)"/.exec(after) ?? [];
  if (created !== undefined && why.includes('"pg_tblspc/'))
    return `${LATER_TABLESPACE}. Its directory ${created} may have files of a later time, so recovery has stopped before it. ${tablespaceAdvice}`;
  if (why.includes("is not a child of this server's history") || why.includes("does not contain minimum"))
    return `the backup is not on the target's timeline (${why}). Choose a backup from before the timelines diverged`;
  if (why.includes("before consistent recovery point"))
    return `the backup ended after the target (${why}). Choose an earlier backup`;
  return why;
}

/** The last lines that `restore_command` printed. They may contain a key. Null: there are none. */
export function commandOutputIn(log: string): string | null {
  const lines = log.split("\n").filter((line) => line.trim() !== "" && !OWN_LINE.test(line));
  // PostgreSQL asks for histories that do not exist, to find a free number.
  const telling = lines.filter((line) => !line.includes(".history"));
  const last = [...new Set((telling.length > 0 ? telling : lines).toReversed())].slice(0, OUTPUT_LINES);
  return last.length === 0
    ? null
    : last.reduceRight((all, line) => `${all}${line.slice(0, OUTPUT_LINE_MAX)}\n`, "");
}

/** What a server that still runs is doing, by the end of its log. */
export function progressIn(log: string): string {
  if (log.includes("LOG:  redo done at")) return "writing the recovered data to disk";
  const wal = restoredIn(log).at(-1);
  return wal === undefined ? "waiting for the first WAL from restore_command" : `replaying ${wal}`;
}
