/**
 * PostgreSQL numbers a new timeline by the first history file that it does not find. Restored data lacks those of the cluster's later
 * timelines, and the archive may lack them too. An empty file holds such a number. It has no mark, so it is never archived.
 */
import { existsSync, readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import { historyFileName, timelineOfWal } from "../../cluster/backup/archive.ts";
import { touchDataFile } from "../data-files.ts";

/** The next timeline of this data gets a number above `upTo`. */
export function holdTimelines(dataDirectory: string, after: TimelineId, upTo: TimelineId): void {
  for (let timeline = after + 1; timeline <= upTo; timeline += 1) {
    const file = join(dataDirectory, "pg_wal", historyFileName(timeline as TimelineId));
    if (!existsSync(file)) touchDataFile(file);
  }
}

/** Removes the empty files above a timeline. A server that starts would take the last of them for the timeline to follow. */
export function releaseTimelines(dataDirectory: string, after: TimelineId): void {
  const walDirectory = join(dataDirectory, "pg_wal");
  for (const name of readdirSync(walDirectory)) {
    const file = join(walDirectory, name);
    if (name.endsWith(".history") && timelineOfWal(name) > after && statSync(file).size === 0) rmSync(file);
  }
}
