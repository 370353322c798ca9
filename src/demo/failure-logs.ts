/** The logs of a demo that failed: the lines that say why, and a copy of them all that outlives the cluster. */

import { copyFileSync, existsSync, mkdirSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import type { LocalCluster, LocalMember } from "./local-cluster.ts";

const LINES_SHOWN = 4;
const LINE_LENGTH_MAX = 1_000;
/** In guacamole's logs, as JSON and as text, and in PostgreSQL's. */
const TROUBLE = /"level":"(error|warn)"|\b(ERROR|WARN|FATAL|PANIC)\b|^(guacamole|error|panic)\b.*:/;
const WARNING = /"level":"warn"|\bWARN\b/;

/** The logs of a member, its supervisor and its PostgreSQL, as far as they exist. */
export function logsOf({ logPath, dataDirectory }: LocalMember): readonly string[] {
  const beside = ["supervisor.log", "postgresql.log"].map((name) => join(`${dataDirectory}.guacamole`, name));
  return [logPath, ...beside].filter((path) => existsSync(path));
}

/** The last errors in a log. Warnings count only where there is none: each failure that the demo causes brings some. */
export function tellingLines(log: string): readonly string[] {
  const troubles = log.split("\n").filter((line) => TROUBLE.test(line));
  const errors = troubles.filter((line) => !WARNING.test(line));
  return (errors.length > 0 ? errors : troubles)
    .slice(-LINES_SHOWN)
    .map((line) => line.slice(0, LINE_LENGTH_MAX));
}

/** For the terminal. It needs no room on the disk, whose lack may be the cause. */
export function describeLogs({ members }: LocalCluster): string {
  return members
    .flatMap((member) =>
      logsOf(member).flatMap((path) => {
        const lines = tellingLines(readFileSync(path, "utf8"));
        return lines.length === 0
          ? []
          : [`${member.name}, ${basename(path)}:`, ...lines.map((line) => `  ${line}`)];
      }),
    )
    .map((line) => `${line}\n`)
    .join("");
}

/** Copies all logs into a new directory beside the cluster's. @returns its path. @throws if they cannot be written. */
export function keepLogs({ root, members }: LocalCluster): string {
  const kept = `${root}-logs`;
  mkdirSync(kept, { mode: 0o700 });
  for (const member of members)
    for (const path of logsOf(member)) copyFileSync(path, join(kept, `${member.name}-${basename(path)}`));
  return kept;
}
