/**
 * Reads records in the file of one WAL segment, in PostgreSQL's layout (`xlogrecord.h`, `xlog_internal.h`)
 * and the machine's byte order. These functions do not verify checksums. `replay-end.ts` has a reader that
 * does.
 */
import { readSync } from "node:fs";
import { endianness } from "node:os";
import { hasPageAt, type WalForm } from "./wal-segments.ts";

/** The aligned size of `XLogPageHeaderData`, and the size of the long header on a segment's first page. */
const PAGE_HEADER_BYTES = 24;
const FIRST_PAGE_HEADER_BYTES = 40;
/**
 * The offset of `xlp_rem_len` in a page header: the number of bytes that remain of a record that began on an
 * earlier page.
 */
export const CONTINUED_BYTES_AT = 16;
/** The size of `XLogRecord`, which begins with the record's length and ends with its checksum. */
export const RECORD_HEADER_BYTES = 24;
const PREVIOUS_AT = 8;
/** The offsets in `XLogRecord` of the record's kind (`xl_info`) and of its resource manager (`xl_rmid`). */
export const INFO_AT = 16;
export const MANAGER_AT = 17;
export const XLOG_SWITCH = 0x40;
/** The two kinds of checkpoint record: `XLOG_CHECKPOINT_SHUTDOWN` and `XLOG_CHECKPOINT_ONLINE`. */
const CHECKPOINTS: readonly (number | null)[] = [0x00, 0x10];
/**
 * The resource manager of transactions, and the mask of its operations. `XLOG_XACT_COMMIT` is operation 0.
 */
const TRANSACTIONS = 1;
const COMMIT_MASK = 0x70;
const ALIGNMENT = 8;

/**
 * Returns the kind of a record of the XLOG resource manager (`RM_XLOG_ID`), or null for a record of any other
 * resource manager.
 */
export function kindOf(header: Buffer): number | null {
  return header[MANAGER_AT] === 0 ? (header[INFO_AT] ?? 0) & 0xf0 : null;
}

/** Reads a record's total length, which includes the header, from its first four bytes. */
export function lengthOf(header: Buffer): number {
  return endianness() === "LE" ? header.readUInt32LE(0) : header.readUInt32BE(0);
}

/** Some bytes of a segment, with the offset in the segment at which they begin. */
export interface SegmentPart {
  readonly at: number;
  readonly bytes: Buffer;
}

function readInto(target: Buffer, file: number | SegmentPart, at: number): number {
  if (typeof file === "number") return readSync(file, target, 0, target.length, at);
  return file.bytes.subarray(at - file.at).copy(target);
}

/**
 * Reads bytes of a record, skipping the headers of the pages that it lies on. Returns null if the bytes are
 * not all in this segment.
 */
export function readRecordBytes(
  file: number | SegmentPart,
  start: number,
  count: number,
  form: WalForm,
): Buffer | null {
  const { segmentBytes, pageBytes } = form;
  const parts: Buffer[] = [];
  let at = start;
  let missing = count;
  while (missing > 0) {
    if (at >= segmentBytes) return null;
    at = afterPageHeader(at, form);
    const part = Buffer.alloc(Math.min(missing, pageBytes - (at % pageBytes)));
    if (readInto(part, file, at) !== part.length) return null;
    parts.push(part);
    at += part.length;
    missing -= part.length;
  }
  return Buffer.concat(parts);
}

/**
 * Checks whether a segment ends with a WAL switch record, which closes it before it is full (`pg_switch_wal`,
 * `archive_timeout`, the end of a base backup). Only zeros follow that record, so a file that has the record
 * has the complete segment.
 */
export function endsWithSwitch(file: number, startLsn: number, form: WalForm): boolean {
  let at = lastRecordStart(file, startLsn, form);
  while (at !== null) {
    const header = readRecordBytes(file, at, RECORD_HEADER_BYTES, form);
    if (header === null || lengthOf(header) < RECORD_HEADER_BYTES) return false;
    // In a recycled file, old records may follow the last valid one. Their links to the previous record have
    // much lower LSNs.
    if (previousOf(header) <= startLsn - form.segmentBytes) return false;
    if (kindOf(header) === XLOG_SWITCH) return true;
    at = afterRecord(at, lengthOf(header), form);
  }
  return false;
}

/**
 * Checks whether a record begins at an offset in the file of the segment that starts at `startLsn`. The
 * offset must be the end of the previous record, where the WAL may also have ended.
 */
export function hasRecordAt(file: number, at: number, startLsn: number, form: WalForm): boolean {
  // Pages are written in order, and an unwritten page of a recycled file holds old WAL.
  if (!hasPageAt(file, at - (at % form.pageBytes), startLsn)) return false;
  const header = readRecordBytes(file, at, RECORD_HEADER_BYTES, form);
  if (header === null || lengthOf(header) < RECORD_HEADER_BYTES) return false;
  const previous = previousOf(header);
  return previous < startLsn + at && previous > startLsn - form.segmentBytes;
}

/**
 * Returns the offset of the first record that begins on the last written page. If no record begins there,
 * earlier pages are searched.
 */
function lastRecordStart(file: number, startLsn: number, form: WalForm): number | null {
  const { segmentBytes, pageBytes } = form;
  // Pages are written in order, so bisection finds the last written one.
  let written = 0;
  let unwritten = segmentBytes / pageBytes;
  while (written < unwritten) {
    const middle = Math.floor((written + unwritten) / 2);
    if (hasPageAt(file, middle * pageBytes, startLsn)) written = middle + 1;
    else unwritten = middle;
  }
  for (let page = written - 1; page >= 0; page -= 1) {
    const at = firstRecordStart(file, page * pageBytes, form);
    // The last page may hold only the end of a record, such as the end of a WAL switch record.
    if (at < (page + 1) * pageBytes && hasRecordAt(file, at, startLsn, form)) return at;
  }
  return null;
}

/**
 * Returns the offset after a page's header and after the rest of a record from an earlier page. The offset
 * lies beyond the page if that record fills the page.
 */
function firstRecordStart(file: number, pageAt: number, form: WalForm): number {
  const header = Buffer.alloc(PAGE_HEADER_BYTES);
  readSync(file, header, 0, header.length, pageAt);
  const continued =
    endianness() === "LE" ? header.readUInt32LE(CONTINUED_BYTES_AT) : header.readUInt32BE(CONTINUED_BYTES_AT);
  return afterPageHeader(pageAt, form) + aligned(continued);
}

/**
 * Returns how many bytes of a partly written page are WAL. `isDated` is true if a commit or a checkpoint,
 * which contain a timestamp, is among them. A standby receives WAL up to the end of a record or of a page,
 * and the bytes after that in its file may be anything.
 */
export function wholeOfPage(
  file: number,
  pageAt: number,
  startLsn: number,
  form: WalForm,
): { readonly bytes: number; readonly isDated: boolean } {
  const end = pageAt + form.pageBytes;
  let at = firstRecordStart(file, pageAt, form);
  let isDated = false;
  while (at + RECORD_HEADER_BYTES <= end && hasRecordAt(file, at, startLsn, form)) {
    const header = readRecordBytes(file, at, RECORD_HEADER_BYTES, form);
    if (header === null) break;
    at += aligned(lengthOf(header));
    const isCommit = header[MANAGER_AT] === TRANSACTIONS && ((header[INFO_AT] ?? 0) & COMMIT_MASK) === 0;
    isDated ||= at <= end && (isCommit || CHECKPOINTS.includes(kindOf(header)));
  }
  return { bytes: Math.min(at, end) - pageAt, isDated };
}

/**
 * Returns the offset at which the next record begins, or null if the record reaches the end of the segment.
 */
function afterRecord(start: number, length: number, form: WalForm): number | null {
  let at = start;
  let left = length;
  while (left > 0) {
    at = afterPageHeader(at, form);
    const part = Math.min(left, form.pageBytes - (at % form.pageBytes));
    at += part;
    left -= part;
  }
  return aligned(at) < form.segmentBytes ? aligned(at) : null;
}

/** Skips the page header if the offset is the start of a page. Any other offset is returned unchanged. */
export function afterPageHeader(at: number, { pageBytes }: WalForm): number {
  if (at % pageBytes !== 0) return at;
  return at + (at === 0 ? FIRST_PAGE_HEADER_BYTES : PAGE_HEADER_BYTES);
}

/** Rounds up to a multiple of eight bytes, at which records begin. */
export function aligned(bytes: number): number {
  return Math.ceil(bytes / ALIGNMENT) * ALIGNMENT;
}

/** Reads the LSN of the previous record (`xl_prev`) from a record's header. */
export function previousOf(header: Buffer): number {
  const previous =
    endianness() === "LE" ? header.readBigUInt64LE(PREVIOUS_AT) : header.readBigUInt64BE(PREVIOUS_AT);
  return Number(previous);
}
