/** Records in the file of a WAL segment, as PostgreSQL lays them out (`xlogrecord.h`, `xlog_internal.h`), in the machine's byte order. */
import { readSync } from "node:fs";
import { endianness } from "node:os";
import { hasPageAt, type WalForm } from "./wal-segments.ts";

/** XLogPageHeaderData as it is aligned, and the longer one of a segment's first page. */
const PAGE_HEADER_BYTES = 24;
const FIRST_PAGE_HEADER_BYTES = 40;
/** Of a page's header: how much of it the end of a record takes that began on an earlier page. */
export const CONTINUED_BYTES_AT = 16;
/** XLogRecord: a record's length comes first, its checksum last. */
export const RECORD_HEADER_BYTES = 24;
const PREVIOUS_AT = 8;
/** Of XLogRecord: kind and resource manager. */
export const INFO_AT = 16;
export const MANAGER_AT = 17;
export const XLOG_SWITCH = 0x40;
/** Both kinds of checkpoint (`XLOG_CHECKPOINT_SHUTDOWN`, `XLOG_CHECKPOINT_ONLINE`). */
const CHECKPOINTS: readonly (number | null)[] = [0x00, 0x10];
/** `RM_XACT_ID`, and `XLOG_XACT_COMMIT` within `XLOG_XACT_OPMASK`. */
const TRANSACTIONS = 1;
const COMMIT_MASK = 0x70;
const ALIGNMENT = 8;

/** The kind of a record of PostgreSQL's own resource manager (`RM_XLOG_ID`); null: another manager's. */
export function kindOf(header: Buffer): number | null {
  return header[MANAGER_AT] === 0 ? (header[INFO_AT] ?? 0) & 0xf0 : null;
}

/** Of a whole record, its header included, by the first bytes of it. */
export function lengthOf(header: Buffer): number {
  return endianness() === "LE" ? header.readUInt32LE(0) : header.readUInt32BE(0);
}

/** Some bytes of a segment, and where in it they begin. */
export interface SegmentPart {
  readonly at: number;
  readonly bytes: Buffer;
}

function readInto(target: Buffer, file: number | SegmentPart, at: number): number {
  if (typeof file === "number") return readSync(file, target, 0, target.length, at);
  return file.bytes.subarray(at - file.at).copy(target);
}

/** Bytes of a record, without the headers of the pages that it lies on. Null: it is not whole in this segment. */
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
 * Whether a segment was ended before it was full (`pg_switch_wal`, `archive_timeout`, the end of a base backup): its last record says
 * so, and zeros follow it. Whoever has that record has all of the segment.
 */
export function endsWithSwitch(file: number, startLsn: number, form: WalForm): boolean {
  let at = lastRecordStart(file, startLsn, form);
  while (at !== null) {
    const header = readRecordBytes(file, at, RECORD_HEADER_BYTES, form);
    if (header === null || lengthOf(header) < RECORD_HEADER_BYTES) return false;
    // Where the file had another name before, what it held then may follow the last record: its positions are older.
    if (previousOf(header) <= startLsn - form.segmentBytes) return false;
    if (kindOf(header) === XLOG_SWITCH) return true;
    at = afterRecord(at, lengthOf(header), form);
  }
  return false;
}

/**
 * Whether a record begins at a position where the WAL may have ended: the end of the record before it.
 *
 * @param at its place in the file of the segment that begins at `startLsn`.
 */
export function hasRecordAt(file: number, at: number, startLsn: number, form: WalForm): boolean {
  // Pages are written in their order, and what an unwritten one holds stood elsewhere before.
  if (!hasPageAt(file, at - (at % form.pageBytes), startLsn)) return false;
  const header = readRecordBytes(file, at, RECORD_HEADER_BYTES, form);
  if (header === null || lengthOf(header) < RECORD_HEADER_BYTES) return false;
  const previous = previousOf(header);
  return previous < startLsn + at && previous > startLsn - form.segmentBytes;
}

/** Where the first record begins on the last page that has been written, or on the last before it on which one begins. */
function lastRecordStart(file: number, startLsn: number, form: WalForm): number | null {
  const { segmentBytes, pageBytes } = form;
  // Pages are written in their order.
  let written = 0;
  let unwritten = segmentBytes / pageBytes;
  while (written < unwritten) {
    const middle = Math.floor((written + unwritten) / 2);
    if (hasPageAt(file, middle * pageBytes, startLsn)) written = middle + 1;
    else unwritten = middle;
  }
  for (let page = written - 1; page >= 0; page -= 1) {
    const at = firstRecordStart(file, page * pageBytes, form);
    // The last page may hold nothing but the end of a record, such as that of a switch.
    if (at < (page + 1) * pageBytes && hasRecordAt(file, at, startLsn, form)) return at;
  }
  return null;
}

/** After the end of the record that began on an earlier page: beyond this page, if that fills it. */
function firstRecordStart(file: number, pageAt: number, form: WalForm): number {
  const header = Buffer.alloc(PAGE_HEADER_BYTES);
  readSync(file, header, 0, header.length, pageAt);
  const continued =
    endianness() === "LE" ? header.readUInt32LE(CONTINUED_BYTES_AT) : header.readUInt32BE(CONTINUED_BYTES_AT);
  return afterPageHeader(pageAt, form) + aligned(continued);
}

/**
 * How many bytes of a page that was begun are WAL, and whether a commit or a checkpoint is among them. A standby receives up to the end of a
 * record or of a page; what follows in its file may be anything.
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

/** Null: the segment ends with it. */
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

/** Where a page begins, what is written goes on behind its header. */
export function afterPageHeader(at: number, { pageBytes }: WalForm): number {
  if (at % pageBytes !== 0) return at;
  return at + (at === 0 ? FIRST_PAGE_HEADER_BYTES : PAGE_HEADER_BYTES);
}

/** Records begin at multiples of eight. */
export function aligned(bytes: number): number {
  return Math.ceil(bytes / ALIGNMENT) * ALIGNMENT;
}

/** Where the record before this one begins. */
export function previousOf(header: Buffer): number {
  const previous =
    endianness() === "LE" ? header.readBigUInt64LE(PREVIOUS_AT) : header.readBigUInt64BE(PREVIOUS_AT);
  return Number(previous);
}
