import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import { parseLsn } from "../../base/lsn.ts";
import { historyFileName, timelineOfWal } from "../../cluster/backup/archive.ts";
import type { Ancestor } from "../../cluster/failover/timelines.ts";

/**
 * Reads a timeline's `.history` file: its parent timelines, oldest first, and where each was left.
 *
 * Lines are `<timeline> <lsn> <reason>`. Empty lines and `#` comments are skipped, as in PostgreSQL.
 */
export function parseTimelineHistory(text: string): readonly Ancestor[] {
  const ancestors: Ancestor[] = [];
  for (const line of text.split("\n")) {
    const match = /^\s*(\d+)\s+([0-9A-Fa-f]+\/[0-9A-Fa-f]+)/.exec(line);
    if (match === null) continue;
    const endLsn = parseLsn(match[2] ?? "");
    if (endLsn.ok) ancestors.push({ timeline: Number(match[1]) as TimelineId, endLsn: endLsn.value });
  }
  return ancestors;
}

/** The parents of `timeline`, as far as this data directory knows them. None for the first timeline. */
export function readAncestors(dataDirectory: string, timeline: TimelineId): readonly Ancestor[] {
  return ancestorsIn(join(dataDirectory, "pg_wal"), timeline);
}

/** The same, by the directory of the WAL. */
export function ancestorsIn(walDirectory: string, timeline: TimelineId): readonly Ancestor[] {
  const file = join(walDirectory, historyFileName(timeline));
  return existsSync(file) ? parseTimelineHistory(readFileSync(file, "utf8")) : [];
}

/** What an archive gets for a number that was skipped. PostgreSQL reads it as a history without parents. */
export const PLACEHOLDER = "# This timeline number was skipped.\n";

/** Whether this history file only holds a number (`taken-timelines.ts`). */
export function isPlaceholder(file: string): boolean {
  const size = statSync(file, { throwIfNoEntry: false })?.size;
  return size === 0 || (size === PLACEHOLDER.length && readFileSync(file, "utf8") === PLACEHOLDER);
}

/** The newest timeline with a history here that is no placeholder. Null: the first timeline. */
export function newestHistory(dataDirectory: string): TimelineId | null {
  const walDirectory = join(dataDirectory, "pg_wal");
  const newest = readdirSync(walDirectory)
    .filter((name) => /^[0-9A-F]{8}\.history$/.test(name))
    .sort()
    .findLast((name) => !isPlaceholder(join(walDirectory, name)));
  return newest === undefined ? null : timelineOfWal(newest);
}
