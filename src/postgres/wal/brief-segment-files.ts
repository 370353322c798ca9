/**
 * Creates the missing file of a brief timeline (`brief-timelines.ts`), and keeps it from the archive.
 *
 * The file has the WAL up to the timeline's end, and then zeros, like that of a standby which has streamed the
 * timeline. So no reader of `pg_wal` takes later WAL for part of that timeline. The file is a copy and never a
 * link, because PostgreSQL would recycle both names, and then write two segments into one file.
 */
import { existsSync, rmSync, statSync } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { join } from "node:path";
import type { TimelineLineage } from "../../cluster/safety/epoch-state.ts";
import { freeBytesIn } from "../../disk/disk-space.ts";
import { renameDurably } from "../../disk/durable-file.ts";
import { withFileIfExists } from "../../disk/with-file.ts";
import {
  readArchiveStatusFiles,
  setArchiveStatusFile,
  syncArchiveStatusFiles,
} from "../backup/archive-status.ts";
import { fileModeIn } from "../data-conventions.ts";
import { type BriefSegment, briefSegmentsOf } from "./brief-timelines.ts";
import { timelineFingerprintIn } from "./timeline-fingerprint.ts";
import { hasPageAt, segmentName, type WalSizes } from "./wal-segments.ts";

/** PostgreSQL removes files with this prefix after a crash, and none of its processes has the id 0. */
const INCOMPLETE_FILE = "xlogtemp.0";
/** The copy needs the free space of this many segments, so that PostgreSQL can still create its next ones. */
const FREE_SEGMENTS_MIN = 3;
const CHUNK_BYTES = 2 ** 20;

/**
 * Checks whether the segment's file is missing, and can be made. A standby may have only the start of the last
 * timeline's file. WAL arrives in order, so that file has enough once it has its timeline's first record.
 */
export function needsCopy(walDirectory: string, segment: BriefSegment, sizes: WalSizes): boolean {
  if (existsSync(join(walDirectory, segment.name))) return false;
  const { lsn } = segment.last;
  const offset = lsn - segment.startLsn;
  const hasFirstRecord = (file: number) =>
    hasPageAt(file, offset - (offset % sizes.pageBytes), segment.startLsn) &&
    // A record that continues in the next segment cannot be read from this file.
    (offset + sizes.pageBytes > sizes.segmentBytes || timelineFingerprintIn(file, lsn, sizes) !== null);
  return withFileIfExists(sourceOf(walDirectory, segment, sizes), hasFirstRecord) === true;
}

/**
 * Durably creates the segment's file. Its `.done` file is on disk first, because PostgreSQL would archive a
 * file without one.
 *
 * @param isSameData checks that the directory has not been rewound or replaced.
 * @returns false if the file is no longer needed.
 * @throws if space is short, if the WAL is damaged, and errors of the file system. No incomplete file remains.
 */
export async function copyBriefSegment(
  walDirectory: string,
  segment: BriefSegment,
  sizes: WalSizes,
  isSameData: () => boolean,
): Promise<boolean> {
  const incomplete = join(walDirectory, INCOMPLETE_FILE);
  const isWanted = () => isSameData() && needsCopy(walDirectory, segment, sizes);
  if (!isWanted()) return false;
  rmSync(incomplete, { force: true });
  if ((await freeBytesIn(walDirectory)) < FREE_SEGMENTS_MIN * sizes.segmentBytes)
    throw new Error("the disk with the WAL has too little free space");
  try {
    await using source = await open(sourceOf(walDirectory, segment, sizes));
    await using target = await open(incomplete, "wx");
    await target.chmod(fileModeIn(statSync(walDirectory)));
    await writeSegment(source, target, segment, sizes);
    await target.sync();
    // A checkpoint renames a file before it is overwritten, so the copy is valid if its source still has its
    // name. The rest is synchronous, so that no rewind can begin in between.
    if (!isWanted()) return false;
    setArchiveStatusFile(walDirectory, segment.name, "done");
    syncArchiveStatusFiles(walDirectory);
    renameDurably(incomplete, join(walDirectory, segment.name));
    return true;
  } finally {
    rmSync(incomplete, { force: true });
  }
}

/** The zeros are written too, because PostgreSQL recycles the file, and expects its space to be allocated. */
async function writeSegment(
  source: FileHandle,
  target: FileHandle,
  { startLsn, endLsn }: BriefSegment,
  { segmentBytes, pageBytes }: WalSizes,
): Promise<void> {
  const chunk = Buffer.alloc(CHUNK_BYTES);
  for (let at = 0; at < segmentBytes; at += CHUNK_BYTES) {
    const length = Math.max(0, Math.min(CHUNK_BYTES, endLsn - startLsn - at));
    const { bytesRead } = await source.read(chunk.fill(0), 0, length, at);
    let isIntact = bytesRead === length;
    for (let page = 0; page < length; page += pageBytes)
      isIntact &&= hasPageAt(source.fd, at + page, startLsn);
    if (!isIntact) throw new Error("the file of the segment's last timeline is damaged");
    await target.writeFile(chunk);
  }
}

/**
 * Gives a `.done` file to each file of a brief timeline that has no archive status. `pg_rewind` copies a file
 * without its status if a checkpoint on the source removes both in between. The caller syncs the statuses.
 */
export function markBriefSegmentsDone(
  walDirectory: string,
  history: TimelineLineage,
  segmentBytes: number,
): void {
  const statuses = readArchiveStatusFiles(walDirectory);
  for (const { name } of briefSegmentsOf(history, segmentBytes))
    if (!statuses.has(name) && existsSync(join(walDirectory, name)))
      setArchiveStatusFile(walDirectory, name, "done");
}

function sourceOf(walDirectory: string, { last }: BriefSegment, { segmentBytes }: WalSizes): string {
  return join(walDirectory, segmentName(last.timeline, last.lsn, segmentBytes));
}
