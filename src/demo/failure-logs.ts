/**
 * Handles the logs of a demo that has failed: extracts the lines that show the cause, and copies all logs to
 * a directory that outlives the cluster.
 */

import { copyFileSync, existsSync, mkdirSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import type { LocalCluster, LocalMember } from "./local-cluster.ts";

const LINES_SHOWN = 4;
const LINE_LENGTH_MAX = 1_000;
/** Matches an error or a warning in guacamole's logs (JSON or text) and in PostgreSQL's log. */
const ERROR_OR_WARNING = /"level":"(error|warn)"|\b(ERROR|WARN|FATAL|PANIC)\b|^(guacamole|error|panic)\b.*:/;
const WARNING = /"level":"warn"|\bWARN\b/;

/** Returns the paths of the existing logs of a member, its supervisor and its PostgreSQL. */
export function logsOf({ logPath, dataDirectory }: LocalMember): readonly string[] {
  const stateDirectoryLogs = ["supervisor.log", "postgresql.log"].map((name) =>
    join(`${dataDirectory}.guacamole`, name),
  );
  return [logPath, ...stateDirectoryLogs].filter((path) => existsSync(path));
}

/**
 * Returns the last errors in a log. Warnings are returned only if the log has no error, because each failure
 * that the demo causes on purpose produces warnings.
 */
export function lastErrorLines(log: string): readonly string[] {
  const problemLines = log.split("\n").filter((line) => ERROR_OR_WARNING.test(line));
  const errors = problemLines.filter((line) => !WARNING.test(line));
  return (errors.length > 0 ? errors : problemLines)
    .slice(-LINES_SHOWN)
    .map((line) => line.slice(0, LINE_LENGTH_MAX));
}

/**
 * Formats the last errors of each log for the terminal. This needs no disk space, because a full disk may be
 * why the demo failed.
 */
export function describeLogs({ members }: LocalCluster): string {
  return members
    .flatMap((member) =>
      logsOf(member).flatMap((path) => {
        const lines = lastErrorLines(readFileSync(path, "utf8"));
        return lines.length === 0
          ? []
          : [`${member.name}, ${basename(path)}:`, ...lines.map((line) => `  ${line}`)];
      }),
    )
    .map((line) => `${line}\n`)
    .join("");
}

/**
 * Copies all logs into a new directory beside the cluster's directory.
 * @returns the path of the new directory.
 * @throws if the copies cannot be written.
 */
export function copyLogs({ root, members }: LocalCluster): string {
  const directory = `${root}-logs`;
  mkdirSync(directory, { mode: 0o700 });
  for (const member of members)
    for (const path of logsOf(member))
      copyFileSync(path, join(directory, `${member.name}-${basename(path)}`));
  return directory;
}
