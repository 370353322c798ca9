/**
 * Completes the segment in which a timeline started. That segment exists under two names: the parent
 * timeline's file has the WAL up to the branch point, and the new timeline's file starts with a copy of that
 * WAL. Without this step, acknowledged WAL could be lost (F1):
 *
 * 1. A standby follows a new primary. It receives the new timeline's file from its start, although it has
 *    replayed the parent's file long ago.
 * 2. The primary is lost before the new file is as complete as the parent's.
 * 3. At a start, and at the end of a recovery, PostgreSQL reads only the newest timeline's file, and treats
 *    its end as the end of all WAL. The later WAL in the parent's file is lost.
 *
 * So the new file is completed from the parent's, as PostgreSQL itself does when it starts a timeline.
 *
 * @see https://www.postgresql.org/docs/current/continuous-archiving.html#BACKUP-TIMELINES
 */
import { closeSync, fsyncSync, readdirSync, readFileSync, readSync, writeSync } from "node:fs";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import { LSN_ZERO, type Lsn } from "../../base/lsn.ts";
import type { TimelineLineage } from "../../cluster/safety/epoch-state.ts";
import { RecoveryPages } from "../wal/recovery-pages.ts";
import { firstRecordFrom, firstRecordOfEarlierPage, readRecordChain } from "../wal/replay-end.ts";
import { parseTimelineHistory } from "../wal/timeline-history.ts";
import { hasPageAt, openIfExists, segmentName, type WalSizes } from "../wal/wal-segments.ts";

/**
 * Durably completes each segment in which a timeline started. A server may be running, but no WAL receiver
 * may be.
 *
 * @param isStopped true if the server is stopped. The machine may then have lost the last received pages in
 * any order, so every page is checked. For a running server it is enough to check the last page, because WAL
 * arrives in order.
 * @returns the names of the segments that were completed, which are usually none.
 */
export async function completeTimelineStartSegments(
  walDirectory: string,
  form: WalSizes,
  isStopped: boolean,
): Promise<readonly string[]> {
  const names = new Set(readdirSync(walDirectory));
  const completed: string[] = [];
  // Only the timelines that have a segment in the directory matter. History files are never removed, and
  // there is one for each failover.
  const timelines = new Set([...names].flatMap((name) => SEGMENT_NAME_PATTERN.exec(name)?.[1] ?? []));
  // The timelines are handled oldest first, because a parent's segment may have to be completed before its
  // child's.
  for (const timelineDigits of [...timelines].toSorted()) {
    const historyFile = `${timelineDigits}.history`;
    if (!names.has(historyFile)) continue;
    const ancestors = parseTimelineHistory(readFileSync(join(walDirectory, historyFile), "utf8"));
    const timelineStartLsn = ancestors.at(-1)?.endLsn ?? LSN_ZERO;
    const startLsn = (timelineStartLsn - (timelineStartLsn % form.segmentBytes)) as Lsn;
    const nameOf = (timeline: TimelineId) => segmentName(timeline, startLsn, form.segmentBytes);
    const child = { timeline: Number.parseInt(timelineDigits, 16) as TimelineId, ancestors };
    // The parent is the last ancestor that has a file of this segment. If nothing was written on a timeline,
    // a server that skipped that timeline has no file of it.
    const parentAncestor = ancestors.findLast(
      ({ timeline, endLsn }) =>
        endLsn > startLsn && endLsn <= timelineStartLsn && names.has(nameOf(timeline)),
    );
    if (parentAncestor === undefined || !names.has(nameOf(child.timeline))) continue;
    const parent = {
      timeline: parentAncestor.timeline,
      ancestors: ancestors.slice(0, ancestors.indexOf(parentAncestor)),
    };
    const segment = { walDirectory, form, startLsn, forkLsn: parentAncestor.endLsn, own: child, parent };
    if (await completeSegment(segment, isStopped)) completed.push(nameOf(child.timeline));
  }
  return completed;
}

const SEGMENT_NAME_PATTERN = /^([0-9A-F]{8})[0-9A-F]{16}$/;

interface TimelineStartSegment {
  readonly walDirectory: string;
  readonly form: WalSizes;
  readonly startLsn: Lsn;
  /** The point at which the new timeline branches off. The two files should be identical up to this LSN. */
  readonly forkLsn: Lsn;
  readonly own: TimelineLineage;
  readonly parent: TimelineLineage;
}

/**
 * Completes the new timeline's file from the parent's, and returns whether anything was copied. Either file
 * may be the shorter one: the new file can come complete from the archive, while the parent's file ends
 * early, in zeros or in the old contents of a recycled file. So only the parent's complete records are
 * copied, and only from where the new file's complete records end.
 */
async function completeSegment(segment: TimelineStartSegment, isStopped: boolean): Promise<boolean> {
  const { walDirectory, form, startLsn, forkLsn: branchLsn } = segment;
  const pathOf = ({ timeline }: TimelineLineage) =>
    join(walDirectory, segmentName(timeline, startLsn, form.segmentBytes));
  const pageStartOf = (at: number) => at - (at % form.pageBytes);
  const length = branchLsn - startLsn;
  const lastPageAt = pageStartOf(length - 1);
  const child = openIfExists(pathOf(segment.own), "r+");
  const parent = openIfExists(pathOf(segment.parent));
  try {
    if (child === null || parent === null) return false;
    if (!isStopped && firstDifference(child, parent, lastPageAt, length) === null) return false;
    const differsAt = firstDifference(child, parent, 0, length);
    if (differsAt === null) return false;
    for (let at = 0; at < length; at += form.pageBytes) if (!hasPageAt(parent, at, startLsn)) return false;
    const from = await endOfRecords(segment, segment.own, pageStartOf(differsAt));
    const to = await endOfRecords(segment, segment.parent, lastPageAt);
    if (from >= to) return false;
    // The last page is written last, so that an interrupted copy is noticed and repeated.
    copyDurably(parent, child, from, Math.min(lastPageAt, to));
    copyDurably(parent, child, Math.max(from, lastPageAt), to);
    return true;
  } finally {
    for (const file of [child, parent]) if (file !== null) closeSync(file);
  }
}

/**
 * Returns the offset up to which a timeline's file has complete records, reading from the page at offset
 * `pageAt`. The result lies between that page and the branch point.
 */
async function endOfRecords(
  segment: TimelineStartSegment,
  history: TimelineLineage,
  pageAt: number,
): Promise<number> {
  const { walDirectory, form, startLsn, forkLsn: branchLsn } = segment;
  await using pages = new RecoveryPages(walDirectory, history, form);
  const pageLsn = startLsn + pageAt;
  const first = (await firstRecordOfEarlierPage(pages, pageLsn)) ?? (await firstRecordFrom(pages, pageLsn));
  if (first === null) return pageAt;
  const endLsn = (await readRecordChain(pages, first, ({ end }) => end < branchLsn)) ?? first;
  return Math.max(pageLsn, Math.min(endLsn, branchLsn)) - startLsn;
}

const CHUNK_BYTES = 2 ** 20;

/**
 * Returns the offset of the first byte between `from` and `to` in which two files differ, or null if they are
 * identical there.
 */
function firstDifference(a: number, b: number, from: number, to: number): number | null {
  for (let at = from; at < to; at += CHUNK_BYTES) {
    const end = Math.min(at + CHUNK_BYTES, to);
    const [one, other] = [readPart(a, at, end), readPart(b, at, end)];
    if (one.equals(other)) continue;
    const index = one.findIndex((byte, each) => byte !== other[each]);
    return at + (index === -1 ? one.length : index);
  }
  return null;
}

/** Copies a range of bytes from one file to another, and syncs the target. */
function copyDurably(source: number, target: number, from: number, to: number): void {
  for (let at = from; at < to; at += CHUNK_BYTES) {
    const bytes = readPart(source, at, Math.min(at + CHUNK_BYTES, to));
    let written = 0;
    while (written < bytes.length)
      written += writeSync(target, bytes, written, bytes.length - written, at + written);
  }
  fsyncSync(target);
}

function readPart(file: number, from: number, to: number): Buffer {
  const bytes = Buffer.alloc(to - from);
  return bytes.subarray(0, readSync(file, bytes, 0, bytes.length, from));
}
