/**
 * Basic functions for the files of WAL segments: selecting them by name, opening them, and checking whether a
 * page is written.
 */
import { openSync, readSync } from "node:fs";
import type { TimelineId } from "../../base/ids.ts";
import { LSN_ZERO, type Lsn } from "../../base/lsn.ts";
import { parseWalSegment, segmentName, type WalSegment } from "../../base/wal-names.ts";
import { unlessMissingSync } from "../../disk/missing.ts";

export { parseWalSegment, segmentName, type WalSegment };

/**
 * Returns the segments of `timeline` and of later timelines that hold WAL at or after `fromLsn`, oldest
 * first. These are the files that contain a former primary's diverged WAL.
 */
export function segmentsFrom(
  names: readonly string[],
  timeline: TimelineId,
  fromLsn: Lsn,
  segmentBytes: number,
): readonly WalSegment[] {
  const firstSegmentLsn = fromLsn === LSN_ZERO ? 0 : fromLsn - (fromLsn % segmentBytes);
  return names
    .map((name) => parseWalSegment(name, segmentBytes))
    .filter((segment) => segment !== null)
    .filter((segment) => segment.timeline >= timeline && segment.startLsn >= firstSegmentLsn)
    .sort((a, b) => a.startLsn - b.startLsn);
}

/** The sizes of WAL segments and WAL pages, which are fixed when `initdb` creates the data. */
export interface WalSizes {
  readonly segmentBytes: number;
  readonly pageBytes: number;
}

/**
 * Opens a file, or returns null if it is missing. PostgreSQL removes or renames a segment as soon as a
 * checkpoint has made it unnecessary.
 */
export function openIfExists(path: string, flags: "r" | "r+" = "r"): number | null {
  return unlessMissingSync(() => openSync(path, flags));
}

/**
 * Checks whether the page at an offset in a segment's file has been written. PostgreSQL recycles segments
 * under new names, and their page headers keep the old LSNs until they are overwritten.
 */
export function hasPageAt(file: number, offset: number, startLsn: number): boolean {
  // `XLogPageHeaderData` has the magic number, the flags and the timeline in its first eight bytes, and then
  // the page's LSN, in the byte order of the machine.
  const header = new BigUint64Array(2);
  const length = readSync(file, new Uint8Array(header.buffer), 0, header.byteLength, offset);
  return length === header.byteLength && header[1] === BigInt(startLsn + offset);
}

/**
 * Counts the written pages among the first `pageCount` pages of a segment. Pages are written in order, so
 * bisection finds the last written one.
 */
export function writtenPagesAmong(
  file: number,
  startLsn: number,
  pageCount: number,
  pageBytes: number,
): number {
  let writtenPages = 0;
  let firstUnwrittenPage = pageCount;
  while (writtenPages < firstUnwrittenPage) {
    const middle = Math.floor((writtenPages + firstUnwrittenPage) / 2);
    if (hasPageAt(file, middle * pageBytes, startLsn)) writtenPages = middle + 1;
    else firstUnwrittenPage = middle;
  }
  return writtenPages;
}
