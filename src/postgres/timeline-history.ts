import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { TimelineId } from "../base/ids.ts";
import { parseLsn } from "../base/lsn.ts";
import { historyFileName } from "../cluster/archive.ts";
import type { Ancestor } from "../cluster/timelines.ts";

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
  const file = join(dataDirectory, "pg_wal", historyFileName(timeline));
  return existsSync(file) ? parseTimelineHistory(readFileSync(file, "utf8")) : [];
}

/** The newest timeline with a history file here. Null: the first timeline. */
export function newestHistory(dataDirectory: string): TimelineId | null {
  const timelines = readdirSync(join(dataDirectory, "pg_wal"))
    .map((name) => /^([0-9A-F]{8})\.history$/.exec(name)?.[1])
    .filter((digits) => digits !== undefined)
    .map((digits) => Number.parseInt(digits, 16));
  return timelines.length === 0 ? null : (Math.max(...timelines) as TimelineId);
}
