/**
 * Keeps a promotion from choosing a timeline number that another server may have used.
 *
 * PostgreSQL gives a new timeline the first number for which it finds no history file, and searches for the
 * latest timeline in the same way. A placeholder is a history file that names no parent. It reserves a
 * number, and PostgreSQL's search continues past it.
 */
import { existsSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import { formatLsn } from "../../base/lsn.ts";
import { historyFileName, timelineOfWal } from "../../cluster/backup/archive.ts";
import type { TimelineLineage } from "../../cluster/safety/epoch-state.ts";
import { touchDataFile, writeDataFile } from "../data-files.ts";
import {
  isPlaceholderHistory,
  newestTimelineWithHistory,
  PLACEHOLDER_HISTORY,
  parseTimelineHistory,
} from "../wal/timeline-history.ts";

/**
 * How many consecutive timeline numbers a search of the archive allows to be missing. A restore may skip
 * numbers, and PostgreSQL's own search stops at the first missing one.
 */
export const TIMELINES_SKIPPED_MAX = 10;

/**
 * Creates placeholder timeline history files, so that the next timeline of this data directory gets a number
 * above `upTo`. The files are empty, so a full disk cannot block a promotion.
 */
export function reserveTimelines(dataDirectory: string, after: TimelineId, upTo: TimelineId): void {
  for (let timeline = after + 1; timeline <= upTo; timeline += 1) {
    const file = historyPath(dataDirectory, timeline);
    if (!existsSync(file)) touchDataFile(file);
  }
}

/**
 * Removes the placeholder history files above the timeline `after`. A starting server would take the last
 * placeholder for the timeline to follow.
 */
export function removeTimelinePlaceholders(dataDirectory: string, after: TimelineId): void {
  const walDirectory = join(dataDirectory, "pg_wal");
  for (const name of readdirSync(walDirectory)) {
    const file = join(walDirectory, name);
    if (name.endsWith(".history") && timelineOfWal(name) > after && isPlaceholderHistory(file)) rmSync(file);
  }
}

/**
 * Writes a comment into an empty or missing placeholder. Call it before a history file is archived, because
 * some archive commands refuse an empty file.
 */
export function fillPlaceholder(file: string): void {
  if (!existsSync(file) || readFileSync(file).length === 0) writeDataFile(file, PLACEHOLDER_HISTORY);
}

/**
 * Creates placeholders for the timeline numbers that the archive lacks, up to the archive's newest timeline.
 * A recovery then finds that newest timeline, and gives its new timeline a higher number.
 *
 * @param hasTimeline returns whether the archive has a history file of that number that is not a placeholder.
 */
export async function fillTimelineGaps(
  dataDirectory: string,
  from: TimelineId,
  hasTimeline: (timeline: TimelineId) => Promise<boolean>,
): Promise<void> {
  const archivedTimelines = new Set<number>();
  let newest = from;
  for (let timeline = from + 1; timeline <= newest + TIMELINES_SKIPPED_MAX; timeline += 1) {
    if (!(await hasTimeline(timeline as TimelineId))) continue;
    newest = timeline as TimelineId;
    archivedTimelines.add(timeline);
  }
  for (let timeline = from + 1; timeline < newest; timeline += 1)
    if (!archivedTimelines.has(timeline)) touchDataFile(historyPath(dataDirectory, timeline));
}

/**
 * The number of ancestors whose history files a server must have. Each file repeats all earlier ones, so the
 * files of 2,000 timelines would take 80 MB. A standby that has missed more promotions needs a new clone.
 */
export const ANCESTOR_FILES_MAX = 100;

/**
 * Writes the history files that precede the newest one. A clone receives only the newest history file, but a
 * standby that streams from the clone requests every number after its own timeline. An ancestor's history
 * file is a prefix of the newest file, and the other numbers get placeholders.
 */
export function writeEarlierHistoryFiles(dataDirectory: string): void {
  const newest = newestTimelineWithHistory(dataDirectory);
  if (newest === null) return;
  // The file is read as latin1 to preserve its bytes, because the name of a restore point in it may have any
  // encoding.
  const lines = readFileSync(historyPath(dataDirectory, newest), "latin1").split("\n");
  const lineOfAncestor = new Map<number, number>(
    lines.flatMap((line, at) => parseTimelineHistory(line).map(({ timeline }) => [timeline, at] as const)),
  );
  const first = [...lineOfAncestor.keys()].slice(-ANCESTOR_FILES_MAX - 1)[0] ?? newest;
  for (let timeline = first + 1; timeline < newest; timeline += 1) {
    const [file, at] = [historyPath(dataDirectory, timeline), lineOfAncestor.get(timeline) ?? -1];
    if (existsSync(file) && (at < 0 || !isPlaceholderHistory(file))) continue;
    if (at < 0) touchDataFile(file);
    // PostgreSQL puts a line break between the contents of the parent's file and the new line, so this prefix
    // is byte for byte the file in the archive.
    else writeDataFile(file, (write) => write(Buffer.from(lines.slice(0, at).join("\n"), "latin1")));
  }
}

/**
 * Recreates a timeline's history file that has vanished, with the text that PostgreSQL writes at a promotion.
 * Then writes the earlier history files.
 */
export function recreateHistoryFiles(dataDirectory: string, { timeline, ancestors }: TimelineLineage): void {
  const file = historyPath(dataDirectory, timeline);
  const lines = ancestors.map(
    (each) => `${each.timeline}\t${formatLsn(each.endLsn)}\tno recovery target specified\n`,
  );
  if (!existsSync(file)) writeDataFile(file, lines.join("\n"));
  writeEarlierHistoryFiles(dataDirectory);
}

function historyPath(dataDirectory: string, timeline: number): string {
  return join(dataDirectory, "pg_wal", historyFileName(timeline as TimelineId));
}
