/**
 * The layout of WAL pages and records (`xlogrecord.h`, `xlog_internal.h`), in the machine's byte order. Where
 * records begin and whether they are valid is decided by the reader in `replay-end.ts`.
 */
import { readSync } from "node:fs";
import { endianness } from "node:os";
import type { WalSizes } from "./wal-segments.ts";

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

/** Checks whether a record is a commit or a checkpoint, which contain a timestamp. */
export function hasTimestamp(header: Buffer): boolean {
  const isCommit =
    header[RESOURCE_MANAGER_OFFSET] === RM_XACT_ID &&
    ((header[RECORD_INFO_OFFSET] ?? 0) & XLOG_XACT_OPMASK) === 0;
  return isCommit || CHECKPOINT_KINDS.includes(xlogKindOf(header));
}

/** Counts the bytes between two LSNs, without the headers of pages. */
export function recordBytesBetween(fromLsn: number, toLsn: number, sizes: WalSizes): number {
  const startsOf = (unitBytes: number) => Math.ceil(toLsn / unitBytes) - Math.ceil(fromLsn / unitBytes);
  const headerBytes =
    startsOf(sizes.pageBytes) * PAGE_HEADER_BYTES +
    startsOf(sizes.segmentBytes) * (FIRST_PAGE_HEADER_BYTES - PAGE_HEADER_BYTES);
  return toLsn - fromLsn - headerBytes;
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
