/**
 * Finds the end of the last complete record that a standby has received. A standby may have received only the
 * beginning of a record. After a restart PostgreSQL reports the end of the last complete record instead, so
 * only that LSN can be compared with an LSN that is reported later.
 *
 * @see `XLogPageHeaderData` in xlog_internal.h, and `XLogRecord` in xlogrecord.h
 */
import { closeSync, readSync } from "node:fs";
import { join } from "node:path";
import type { Lsn, Position } from "../../base/lsn.ts";
import { aligned } from "./wal-records.ts";
import { hasPageAt, openIfExists, segmentName, type WalSizes } from "./wal-segments.ts";

const XLP_FIRST_IS_CONTRECORD = 0x0001;
const SHORT_HEADER_BYTES = 24;
const LONG_HEADER_BYTES = 40;

/**
 * Returns the end LSN of the last complete record at or before `upTo`, which must be the end of a page. The
 * pages are read backwards, so the time depends only on the length of the incomplete record.
 *
 * @returns null if the files do not show that LSN, as after a WAL switch.
 */
export function endOfCompleteRecords(walDirectory: string, upTo: Position, sizes: WalSizes): Lsn | null {
  if (upTo.lsn % sizes.pageBytes !== 0) return null;
  const page = new ArrayBuffer(sizes.pageBytes);
  let pageLsn = upTo.lsn - sizes.pageBytes;
  while (pageLsn >= 0) {
    const startLsn = pageLsn - (pageLsn % sizes.segmentBytes);
    const file = openIfExists(
      join(walDirectory, segmentName(upTo.timeline, pageLsn as Lsn, sizes.segmentBytes)),
    );
    if (file === null) return null;
    try {
      for (; pageLsn >= startLsn; pageLsn -= sizes.pageBytes) {
        if (!hasPageAt(file, pageLsn - startLsn, startLsn)) return null;
        readSync(file, new Uint8Array(page), 0, sizes.pageBytes, pageLsn - startLsn);
        const end = lastRecordEndIn(page, pageLsn === startLsn ? LONG_HEADER_BYTES : SHORT_HEADER_BYTES);
        if (end !== "none") return end === null ? null : ((pageLsn + end) as Lsn);
      }
    } finally {
      closeSync(file);
    }
  }
  return null;
}

/**
 * Returns the offset at which the last complete record of a page ends, or 0 if that record ends just before
 * the page. Returns "none" if one record spans the entire page, and null if the page is not filled.
 */
function lastRecordEndIn(page: ArrayBuffer, headerBytes: number): number | "none" | null {
  // Typed arrays have the byte order of the machine, as the WAL has.
  const words = new Uint32Array(page);
  const isContinued = ((new Uint16Array(page)[1] ?? 0) & XLP_FIRST_IS_CONTRECORD) !== 0;
  let offset = headerBytes + (isContinued ? aligned(words[4] ?? 0) : 0);
  if (offset > page.byteLength) return "none";
  while (offset < page.byteLength) {
    const length = words[offset / 4] ?? 0;
    if (length === 0) return null;
    if (offset + aligned(length) > page.byteLength) break;
    offset += aligned(length);
  }
  return offset === headerBytes ? 0 : offset;
}
