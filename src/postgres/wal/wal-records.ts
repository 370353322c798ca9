/**
 * Reads records in the file of one WAL segment, in PostgreSQL's layout (`xlogrecord.h`, `xlog_internal.h`)
 * and the machine's byte order. These functions do not verify checksums. `replay-end.ts` has a reader that
 * does.
 */
import { readSync } from "node:fs";
import { endianness } from "node:os";
import { hasPageAt, type WalSizes, writtenPagesAmong } from "./wal-segments.ts";

/** The aligned size of `XLogPageHeaderData`, and the size of the long header on a segment's first page. */
const PAGE_HEADER_BYTES = 24;
const FIRST_PAGE_HEADER_BYTES = 40;
/**
 * The offset of `xlp_rem_len` in a page header: the number of bytes that remain of a record that began on an
 * earlier page.
 */
export const CONTINUED_BYTES_OFFSET = 16;
/** The size of `XLogRecord`, which begins with the record's length and ends with its checksum. */
export const RECORD_HEADER_BYTES = 24;
const PREVIOUS_LSN_OFFSET = 8;
/** The offsets in `XLogRecord` of the record's kind (`xl_info`) and of its resource manager (`xl_rmid`). */
export const RECORD_INFO_OFFSET = 16;
export const RESOURCE_MANAGER_OFFSET = 17;
export const XLOG_SWITCH = 0x40;
/** The two kinds of checkpoint record: `XLOG_CHECKPOINT_SHUTDOWN` and `XLOG_CHECKPOINT_ONLINE`. */
const CHECKPOINT_KINDS: readonly (number | null)[] = [0x00, 0x10];
/**
 * The resource manager of transactions, and the mask of its operations. `XLOG_XACT_COMMIT` is operation 0.
 */
const RM_XACT_ID = 1;
const XLOG_XACT_OPMASK = 0x70;
const ALIGNMENT_BYTES = 8;

/**
 * Returns the kind of a record of the XLOG resource manager (`RM_XLOG_ID`), or null for a record of any other
 * resource manager.
 */
export function xlogKindOf(header: Buffer): number | null {
  return header[RESOURCE_MANAGER_OFFSET] === 0 ? (header[RECORD_INFO_OFFSET] ?? 0) & 0xf0 : null;
}

/** Reads a record's total length, which includes the header, from its first four bytes. */
export function recordLengthOf(header: Buffer): number {
  return endianness() === "LE" ? header.readUInt32LE(0) : header.readUInt32BE(0);
}

/** Some bytes of a segment, with the offset in the segment at which they begin. */
export interface SegmentSlice {
  readonly at: number;
  readonly bytes: Buffer;
}

function readInto(target: Buffer, file: number | SegmentSlice, offset: number): number {
  if (typeof file === "number") return readSync(file, target, 0, target.length, offset);
  return file.bytes.subarray(offset - file.at).copy(target);
}

/**
 * Reads bytes of a record, skipping the headers of the pages that it lies on. Returns null if the bytes are
 * not all in this segment.
 */
export function readRecordBytes(
  file: number | SegmentSlice,
  start: number,
  count: number,
  sizes: WalSizes,
): Buffer | null {
  const { segmentBytes, pageBytes } = sizes;
  const parts: Buffer[] = [];
  let offset = start;
  let missingBytes = count;
  while (missingBytes > 0) {
    if (offset >= segmentBytes) return null;
    offset = afterPageHeader(offset, sizes);
    const part = Buffer.alloc(Math.min(missingBytes, pageBytes - (offset % pageBytes)));
    if (readInto(part, file, offset) !== part.length) return null;
    parts.push(part);
    offset += part.length;
    missingBytes -= part.length;
  }
  return Buffer.concat(parts);
}

/**
 * Checks whether a segment ends with a WAL switch record, which closes it before it is full (`pg_switch_wal`,
 * `archive_timeout`, the end of a base backup). Only zeros follow that record, so a file that has the record
 * has the complete segment.
 */
export function endsWithSwitch(file: number, startLsn: number, sizes: WalSizes): boolean {
  let offset = lastRecordStart(file, startLsn, sizes);
  while (offset !== null) {
    const header = readRecordBytes(file, offset, RECORD_HEADER_BYTES, sizes);
    if (header === null || recordLengthOf(header) < RECORD_HEADER_BYTES) return false;
    // In a recycled file, old records may follow the last valid one. Their links to the previous record have
    // much lower LSNs.
    if (previousLsnOf(header) <= startLsn - sizes.segmentBytes) return false;
    if (xlogKindOf(header) === XLOG_SWITCH) return true;
    offset = offsetAfterRecord(offset, recordLengthOf(header), sizes);
  }
  return false;
}

/**
 * Checks whether a record begins at an offset in the file of the segment that starts at `startLsn`. The
 * offset must be the end of the previous record, where the WAL may also have ended.
 */
export function hasRecordAt(file: number, offset: number, startLsn: number, sizes: WalSizes): boolean {
  // Pages are written in order, and an unwritten page of a recycled file holds old WAL.
  if (!hasPageAt(file, offset - (offset % sizes.pageBytes), startLsn)) return false;
  const header = readRecordBytes(file, offset, RECORD_HEADER_BYTES, sizes);
  if (header === null || recordLengthOf(header) < RECORD_HEADER_BYTES) return false;
  const previousLsn = previousLsnOf(header);
  return previousLsn < startLsn + offset && previousLsn > startLsn - sizes.segmentBytes;
}

/**
 * Returns the offset of the first record that begins on the last written page. If no record begins there,
 * earlier pages are searched.
 */
function lastRecordStart(file: number, startLsn: number, sizes: WalSizes): number | null {
  const { segmentBytes, pageBytes } = sizes;
  const writtenPages = writtenPagesAmong(file, startLsn, segmentBytes / pageBytes, pageBytes);
  for (let page = writtenPages - 1; page >= 0; page -= 1) {
    const offset = firstRecordStart(file, page * pageBytes, sizes);
    // The last page may hold only the end of a record, such as the end of a WAL switch record.
    if (offset < (page + 1) * pageBytes && hasRecordAt(file, offset, startLsn, sizes)) return offset;
  }
  return null;
}

/**
 * Returns the offset after a page's header and after the rest of a record from an earlier page. The offset
 * lies beyond the page if that record fills the page.
 */
function firstRecordStart(file: number, pageOffset: number, sizes: WalSizes): number {
  const header = Buffer.alloc(PAGE_HEADER_BYTES);
  readSync(file, header, 0, header.length, pageOffset);
  const continuedBytes =
    endianness() === "LE"
      ? header.readUInt32LE(CONTINUED_BYTES_OFFSET)
      : header.readUInt32BE(CONTINUED_BYTES_OFFSET);
  return afterPageHeader(pageOffset, sizes) + aligned(continuedBytes);
}

/**
 * Returns how many bytes of a partly written page are WAL. `hasTimestamp` is true if a commit or a
 * checkpoint, which contain a timestamp, is among them. A standby receives WAL up to the end of a record or
 * of a page, and the bytes after that in its file may be anything.
 */
export function validPartOfPage(
  file: number,
  pageOffset: number,
  startLsn: number,
  sizes: WalSizes,
): { readonly bytes: number; readonly hasTimestamp: boolean } {
  const end = pageOffset + sizes.pageBytes;
  let offset = firstRecordStart(file, pageOffset, sizes);
  let isDated = false;
  while (offset + RECORD_HEADER_BYTES <= end && hasRecordAt(file, offset, startLsn, sizes)) {
    const header = readRecordBytes(file, offset, RECORD_HEADER_BYTES, sizes);
    if (header === null) break;
    offset += aligned(recordLengthOf(header));
    const isCommit =
      header[RESOURCE_MANAGER_OFFSET] === RM_XACT_ID &&
      ((header[RECORD_INFO_OFFSET] ?? 0) & XLOG_XACT_OPMASK) === 0;
    isDated ||= offset <= end && (isCommit || CHECKPOINT_KINDS.includes(xlogKindOf(header)));
  }
  return { bytes: Math.min(offset, end) - pageOffset, hasTimestamp: isDated };
}

/**
 * Returns the offset at which the next record begins, or null if the record reaches the end of the segment.
 */
function offsetAfterRecord(start: number, length: number, sizes: WalSizes): number | null {
  let offset = start;
  let remainingBytes = length;
  while (remainingBytes > 0) {
    offset = afterPageHeader(offset, sizes);
    const partBytes = Math.min(remainingBytes, sizes.pageBytes - (offset % sizes.pageBytes));
    offset += partBytes;
    remainingBytes -= partBytes;
  }
  return aligned(offset) < sizes.segmentBytes ? aligned(offset) : null;
}

/** Skips the page header if the offset is the start of a page. Any other offset is returned unchanged. */
export function afterPageHeader(offset: number, { pageBytes }: WalSizes): number {
  if (offset % pageBytes !== 0) return offset;
  return offset + (offset === 0 ? FIRST_PAGE_HEADER_BYTES : PAGE_HEADER_BYTES);
}

/** Rounds up to a multiple of eight bytes, at which records begin. */
export function aligned(bytes: number): number {
  return Math.ceil(bytes / ALIGNMENT_BYTES) * ALIGNMENT_BYTES;
}

/** Reads the LSN of the previous record (`xl_prev`) from a record's header. */
export function previousLsnOf(header: Buffer): number {
  const previousLsn =
    endianness() === "LE"
      ? header.readBigUInt64LE(PREVIOUS_LSN_OFFSET)
      : header.readBigUInt64BE(PREVIOUS_LSN_OFFSET);
  return Number(previousLsn);
}
