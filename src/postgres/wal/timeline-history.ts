import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import { parseLsn } from "../../base/lsn.ts";
import { historyFileName, timelineOfWal } from "../../cluster/backup/archive.ts";
import type { Ancestor } from "../../cluster/safety/timelines.ts";

/**
 * Parses a timeline's `.history` file: its ancestor timelines, oldest first, each with the LSN at which the
 * next one branched off.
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

/**
 * Returns the ancestors of `timeline` from its history file in a data directory. The list is empty for the
 * first timeline, and if the file is missing.
 */
export function readAncestors(dataDirectory: string, timeline: TimelineId): readonly Ancestor[] {
  return ancestorsIn(join(dataDirectory, "pg_wal"), timeline);
}

/** Like `readAncestors`, but takes the WAL directory. */
export function ancestorsIn(walDirectory: string, timeline: TimelineId): readonly Ancestor[] {
  const file = join(walDirectory, historyFileName(timeline));
  return existsSync(file) ? parseTimelineHistory(readFileSync(file, "utf8")) : [];
}

/**
 * The text of the history file that is archived for a skipped timeline number. PostgreSQL reads it as a
 * history without ancestors.
 */
export const PLACEHOLDER_HISTORY = "# This timeline number was skipped.\n";

/** Checks whether a history file only reserves a timeline number (`taken-timelines.ts`). */
export function isPlaceholderHistory(file: string): boolean {
  const size = statSync(file, { throwIfNoEntry: false })?.size;
  return (
    size === 0 || (size === PLACEHOLDER_HISTORY.length && readFileSync(file, "utf8") === PLACEHOLDER_HISTORY)
  );
}

/**
 * Returns the newest timeline that has a history file in `pg_wal`, ignoring placeholders. Returns null if
 * there is none, as on the first timeline.
 */
export function newestTimelineWithHistory(dataDirectory: string): TimelineId | null {
  const walDirectory = join(dataDirectory, "pg_wal");
  const newest = readdirSync(walDirectory)
    .filter((name) => /^[0-9A-F]{8}\.history$/.test(name))
    .sort()
    .findLast((name) => !isPlaceholderHistory(join(walDirectory, name)));
  return newest === undefined ? null : timelineOfWal(newest);
}
