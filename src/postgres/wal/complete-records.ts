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
/** The index of `xlp_rem_len` among the 32-bit words of a page. */
const REMAINING_BYTES_WORD = 4;
const SHORT_HEADER_BYTES = 24;
const LONG_HEADER_BYTES = 40;

/**
 * Returns the end LSN of the last complete record at or before `upTo`, which must be the end of a page. The
 * pages are read backwards, and segments that the incomplete record fills are skipped.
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
        const isLastPage = pageLsn + sizes.pageBytes === startLsn + sizes.segmentBytes;
        if (isLastPage && isSegmentInsideRecord(file, page, sizes)) pageLsn = startLsn;
      }
    } finally {
      closeSync(file);
    }
  }
  return null;
}

/** Checks whether the record that spans the segment's last page also spans all pages before it. */
function isSegmentInsideRecord(file: number, lastPage: ArrayBuffer, sizes: WalSizes): boolean {
  const firstHeader = new Uint32Array(SHORT_HEADER_BYTES / 4);
  readSync(file, firstHeader, 0, SHORT_HEADER_BYTES, 0);
  const pagesBefore = sizes.segmentBytes / sizes.pageBytes - 1;
  const bytesBefore =
    pagesBefore * (sizes.pageBytes - SHORT_HEADER_BYTES) - (LONG_HEADER_BYTES - SHORT_HEADER_BYTES);
  return (
    firstHeader[REMAINING_BYTES_WORD] === (new Uint32Array(lastPage)[REMAINING_BYTES_WORD] ?? 0) + bytesBefore
  );
}

/**
 * Returns the offset at which the last complete record of a page ends, or 0 if that record ends just before
 * the page. Returns "none" if one record spans the entire page, and null if the page is not filled.
 */
function lastRecordEndIn(page: ArrayBuffer, headerBytes: number): number | "none" | null {
  // Typed arrays have the byte order of the machine, as the WAL has.
  const words = new Uint32Array(page);
  const isContinued = ((new Uint16Array(page)[1] ?? 0) & XLP_FIRST_IS_CONTRECORD) !== 0;
  let offset = headerBytes + (isContinued ? aligned(words[REMAINING_BYTES_WORD] ?? 0) : 0);
  if (offset > page.byteLength) return "none";
  while (offset < page.byteLength) {
    const length = words[offset / 4] ?? 0;
    if (length === 0) return null;
    if (offset + aligned(length) > page.byteLength) break;
    offset += aligned(length);
  }
  return offset === headerBytes ? 0 : offset;
}
