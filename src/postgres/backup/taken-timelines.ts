/**
 * PostgreSQL numbers a new timeline by the first history file that it does not find, and looks for the latest one in the same way. A
 * placeholder, which names no parent, holds a number that another server may have taken, and PostgreSQL counts past it.
 */
import { existsSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import { formatLsn } from "../../base/lsn.ts";
import { historyFileName, timelineOfWal } from "../../cluster/backup/archive.ts";
import { touchDataFile, writeDataFile } from "../data-files.ts";
import type { History } from "../wal/recovery-pages.ts";
import { isPlaceholder, newestHistory, PLACEHOLDER, parseTimelineHistory } from "../wal/timeline-history.ts";

/** A restore may leave numbers out, and PostgreSQL's own search ends at the first of them. */
export const NUMBERS_SKIPPED_MAX = 10;

/** The next timeline of this data gets a number above `upTo`. The files are empty, so a full disk holds up no promotion. */
export function holdTimelines(dataDirectory: string, after: TimelineId, upTo: TimelineId): void {
  for (let timeline = after + 1; timeline <= upTo; timeline += 1) {
    const file = historyPath(dataDirectory, timeline);
    if (!existsSync(file)) touchDataFile(file);
  }
}

/** Removes the placeholders above a timeline. A server that starts would take the last of them for the timeline to follow. */
export function releaseTimelines(dataDirectory: string, after: TimelineId): void {
  const walDirectory = join(dataDirectory, "pg_wal");
  for (const name of readdirSync(walDirectory)) {
    const file = join(walDirectory, name);
    if (name.endsWith(".history") && timelineOfWal(name) > after && isPlaceholder(file)) rmSync(file);
  }
}

/** Before a history file is archived: some commands refuse an empty one. */
export function fillPlaceholder(file: string): void {
  if (!existsSync(file) || readFileSync(file).length === 0) writeDataFile(file, PLACEHOLDER);
}

/**
 * Lets a recovery count past the numbers that its archive lacks, up to the newest timeline there. Its own gets a number above that.
 *
 * @param hasTimeline whether the archive has a history of that number which is no placeholder.
 */
export async function bridgeTimelines(
  dataDirectory: string,
  from: TimelineId,
  hasTimeline: (timeline: TimelineId) => Promise<boolean>,
): Promise<void> {
  const found = new Set<number>();
  let newest = from;
  for (let timeline = from + 1; timeline <= newest + NUMBERS_SKIPPED_MAX; timeline += 1) {
    if (!(await hasTimeline(timeline as TimelineId))) continue;
    newest = timeline as TimelineId;
    found.add(timeline);
  }
  for (let timeline = from + 1; timeline < newest; timeline += 1)
    if (!found.has(timeline)) touchDataFile(historyPath(dataDirectory, timeline));
}

/**
 * A clone gets only the newest history file, but a standby that follows it asks for every number after its own. So the earlier ones are
 * written: an ancestor's is the beginning of the newest, and the other numbers get placeholders.
 */
export function completeHistories(dataDirectory: string): void {
  const newest = newestHistory(dataDirectory);
  if (newest === null) return;
  // The name of a restore point in it may have any encoding.
  const lines = readFileSync(historyPath(dataDirectory, newest), "latin1").split("\n");
  const numbers = lines.map((line) => parseTimelineHistory(line)[0]?.timeline);
  const first = numbers.find((each) => each !== undefined) ?? newest;
  for (let timeline = first + 1; timeline < newest; timeline += 1) {
    const [file, at] = [historyPath(dataDirectory, timeline), numbers.indexOf(timeline as TimelineId)];
    if (existsSync(file) && (at < 0 || !isPlaceholder(file))) continue;
    if (at < 0) touchDataFile(file);
    // PostgreSQL puts a line break between its parent's file and its own line, so these are the bytes that the archive has.
    else writeDataFile(file, (write) => write(Buffer.from(lines.slice(0, at).join("\n"), "latin1")));
  }
}

/** Writes the history of a timeline again that has vanished, in the words of PostgreSQL's promotion, and then the earlier ones. */
export function writeHistories(dataDirectory: string, { timeline, ancestors }: History): void {
  const file = historyPath(dataDirectory, timeline);
  const lines = ancestors.map(
    (each) => `${each.timeline}\t${formatLsn(each.endLsn)}\tno recovery target specified\n`,
  );
  if (!existsSync(file)) writeDataFile(file, lines.join("\n"));
  completeHistories(dataDirectory);
}

function historyPath(dataDirectory: string, timeline: number): string {
  return join(dataDirectory, "pg_wal", historyFileName(timeline as TimelineId));
}
