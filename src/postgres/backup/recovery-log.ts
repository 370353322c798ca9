/** Parses the log of the server that recovers a backup. That server logs in English, with times in UTC. */
import type { RecoveryResult } from "../../cluster/backup/restore-result.ts";

/** The prefix of each line that PostgreSQL itself logs. Other lines are the output of `restore_command`. */
export const LOG_LINE_PREFIX = "%m postgres ";
const POSTGRES_LINE = /^(?:\d{4}-\d{2}-\d{2} \S+ \S+ (?:postgres |\[\d+\] )|\t)/;
const TIME = String.raw`(\d{4}-\d{2}-\d{2}) (\d{2}:\d{2}:\d{2}(?:\.\d+)?)\+00`;
const TARGET_NOT_REACHED = "recovery ended before configured recovery target was reached";
const OUTPUT_LINES_MAX = 5;
const OUTPUT_LINE_LENGTH_MAX = 500;

type LoggedResult = Pick<
  RecoveryResult,
  "endWal" | "highestWal" | "lastCommitMs" | "nextCommitMs" | "hasReachedTarget"
>;

/** Returns how far recovery got, according to its log. */
export function recoveryResultIn(log: string): LoggedResult {
  const restored = restoredWalIn(log);
  return {
    endWal: restored.at(-1) ?? null,
    highestWal: restored.toSorted().at(-1) ?? null,
    lastCommitMs: loggedTimeAfterPhrase(log, "last completed transaction was at log time"),
    nextCommitMs: loggedTimeAfterPhrase(
      log,
      String.raw`recovery stopping before \w+ of transaction \d+, time`,
    ),
    hasReachedTarget: !log.includes(`FATAL:  ${TARGET_NOT_REACHED}`),
  };
}

/** Returns the WAL files that were restored from the archive, in the order of the log. */
export function restoredWalIn(log: string): readonly string[] {
  return [...log.matchAll(/LOG: {2}restored log file "([0-9A-F]{24})"/g)].map(([, wal = ""]) => wal);
}

function loggedTimeAfterPhrase(log: string, phrase: string): number | null {
  const [, day, time] = [...log.matchAll(new RegExp(`LOG: {2}${phrase} ${TIME}`, "g"))].at(-1) ?? [];
  return day === undefined ? null : Date.parse(`${day}T${time}Z`);
}

/** Returns PostgreSQL's messages about where recovery ended. */
export function describeRecoveryEnd(log: string): string {
  const matches = [...log.matchAll(/LOG: {2}(recovery stopping .*|last completed transaction was .*)/g)];
  return [...new Set(matches.map(([, phrase = ""]) => phrase))].join("; ") || "the end of the archived WAL";
}

/**
 * Describes the first file from the archive that did not have the size of a segment. Returns null if there
 * was no such file.
 */
export function wrongSegmentSizeIn(
  log: string,
): { readonly why: string; readonly segmentBytes: number } | null {
  const [, wal, bytes, expectedBytes] =
    /FATAL: {2}archive file "(\w+)" has wrong size: (\d+) instead of (\d+)/.exec(log) ?? [];
  if (wal === undefined) return null;
  return {
    why: `the archive's file ${wal} has ${bytes} bytes instead of ${expectedBytes}, as after a copy that was interrupted`,
    segmentBytes: Number(expectedBytes),
  };
}

/** The start of the failure message for a recovery that stopped at a `CREATE TABLESPACE`. */
export const TABLESPACE_AFTER_BACKUP_MESSAGE = "a tablespace was created after the backup";

/** Returns why the recovering server exited. The text contains no output of `restore_command`. */
export function describeRecoveryFailure(log: string, tablespaceAdvice: string): string {
  const fatal = [...log.matchAll(/ (?:FATAL|PANIC): {2}(.*)/g)].filter(({ index }) =>
    POSTGRES_LINE.test(log.slice(log.lastIndexOf("\n", index) + 1, index + 1)),
  );
  const why = fatal.at(-1)?.[1] ?? "PostgreSQL ended without an error message";
  const logAfterFatal = log.slice(fatal.at(-1)?.index);
  const [, tablespaceLocation] =
    /CONTEXT: {2}WAL redo at \S+ for Tablespace\/CREATE: \d+ "(.*)"/.exec(logAfterFatal) ?? [];
  if (tablespaceLocation !== undefined && why.includes('"pg_tblspc/'))
    return `${TABLESPACE_AFTER_BACKUP_MESSAGE}. Its directory ${tablespaceLocation} may have files of a later time, so recovery has stopped before it. ${tablespaceAdvice}`;
  if (why.includes("is not a child of this server's history") || why.includes("does not contain minimum"))
    return `the backup is not on the target's timeline (${why}). Choose a backup from before the timelines diverged`;
  if (why.includes("before consistent recovery point"))
    return `the backup ended after the target (${why}). Choose an earlier backup`;
  return why;
}

/**
 * Returns the last lines that `restore_command` printed, or null if it printed nothing. The lines may contain
 * a secret key.
 */
export function commandOutputIn(log: string): string | null {
  const lines = log.split("\n").filter((line) => line.trim() !== "" && !POSTGRES_LINE.test(line));
  // Errors about history files are normal, because PostgreSQL requests nonexistent ones to find a free
  // timeline number.
  const relevantLines = lines.filter((line) => !line.includes(".history"));
  const last = [...new Set((relevantLines.length > 0 ? relevantLines : lines).toReversed())].slice(
    0,
    OUTPUT_LINES_MAX,
  );
  return last.length === 0
    ? null
    : last.reduceRight((all, line) => `${all}${line.slice(0, OUTPUT_LINE_LENGTH_MAX)}\n`, "");
}

/** Describes what the recovering server is doing, from the end of its log. */
export function describeRecoveryProgress(log: string): string {
  if (log.includes("LOG:  redo done at")) return "writing the recovered data to disk";
  const wal = restoredWalIn(log).at(-1);
  return wal === undefined ? "waiting for the first WAL from restore_command" : `replaying ${wal}`;
}
