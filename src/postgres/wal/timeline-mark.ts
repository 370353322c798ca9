import { createHash } from "node:crypto";
import { closeSync } from "node:fs";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import { kindOf, lengthOf, RECORD_HEADER_BYTES, readRecordBytes, type SegmentPart } from "./wal-records.ts";
import { openIfThere, segmentName, type WalForm } from "./wal-segments.ts";

const RECORD_BYTES_MAX = 1_024;
/** XLOG_CHECKPOINT_SHUTDOWN, XLOG_CHECKPOINT_ONLINE, XLOG_END_OF_RECOVERY, XLOG_OVERWRITE_CONTRECORD. */
const FIRST_RECORDS: ReadonlySet<number> = new Set([0x00, 0x10, 0x90, 0xd0]);

/**
 * Names a timeline by the first record that was written on it, at `beganAt`, where it left its parent. Two servers that are promoted
 * without knowing of each other give their timelines the same number, and may leave their parent at the same place; but the record
 * with which each ends its recovery has its time in microseconds in it, and a checksum.
 *
 * @returns null where that WAL is not there, not yet or no more.
 */
export function readTimelineMark(
  walDirectory: string,
  timeline: TimelineId,
  beganAt: Lsn,
  form: WalForm,
): string | null {
  const file = openIfThere(join(walDirectory, segmentName(timeline, beganAt, form.segmentBytes)));
  if (file === null) return null;
  try {
    return markIn(file, beganAt, form);
  } finally {
    closeSync(file);
  }
}

/** So many bytes from the beginning of a timeline have its first record, and the headers of the pages that it lies on. */
export const MARK_BYTES = 2 * RECORD_BYTES_MAX;

/** The same mark, of the segment that has `beganAt`. */
export function markIn(file: number | SegmentPart, beganAt: Lsn, form: WalForm): string | null {
  const at = beganAt % form.segmentBytes;
  const header = readRecordBytes(file, at, RECORD_HEADER_BYTES, form);
  if (header === null || !mayBeFirst(header)) return null;
  const record = readRecordBytes(file, at, lengthOf(header), form);
  return record === null ? null : createHash("sha256").update(record).digest("hex").slice(0, 32);
}

/** A segment that is used again has, until it is written anew, what stood there before. */
function mayBeFirst(header: Buffer): boolean {
  const length = lengthOf(header);
  const isRecord = length > RECORD_HEADER_BYTES && length <= RECORD_BYTES_MAX;
  const kind = kindOf(header);
  return isRecord && kind !== null && FIRST_RECORDS.has(kind);
}
