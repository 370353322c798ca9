/**
 * Computes a timeline's fingerprint: a hash of its first WAL record, which distinguishes two timelines with
 * the same number. Statuses and reports carry it as `timelineMark`.
 */
import { createHash } from "node:crypto";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import { withFileIfExists } from "../../disk/with-file.ts";
import {
  RECORD_HEADER_BYTES,
  readRecordBytes,
  recordLengthOf,
  type SegmentSlice,
  xlogKindOf,
} from "./wal-records.ts";
import { segmentName, type WalSizes } from "./wal-segments.ts";

const RECORD_BYTES_MAX = 1_024;
/**
 * The kinds of record with which a timeline can begin: `XLOG_CHECKPOINT_SHUTDOWN`, `XLOG_CHECKPOINT_ONLINE`,
 * `XLOG_END_OF_RECOVERY` and `XLOG_OVERWRITE_CONTRECORD`.
 */
const FIRST_RECORD_KINDS: ReadonlySet<number> = new Set([0x00, 0x10, 0x90, 0xd0]);

/**
 * Returns the fingerprint of a timeline: the hash of its first record, at `switchLsn`, where it branched off
 * its parent.
 *
 * Two servers that are promoted without knowing of each other give their timelines the same number, and may
 * branch off at the same LSN. But the record with which each server ends its recovery contains the time in
 * microseconds and a checksum, so the fingerprints differ.
 *
 * @returns null if that WAL has not arrived yet, or has been removed.
 */
export function readTimelineFingerprint(
  walDirectory: string,
  timeline: TimelineId,
  switchLsn: Lsn,
  sizes: WalSizes,
): string | null {
  const path = join(walDirectory, segmentName(timeline, switchLsn, sizes.segmentBytes));
  return withFileIfExists(path, (file) => timelineFingerprintIn(file, switchLsn, sizes));
}

/**
 * How many bytes from the start of a timeline are sure to contain its first record, with the headers of the
 * pages that the record lies on.
 */
export const FINGERPRINT_SPAN_BYTES = 2 * RECORD_BYTES_MAX;

/** Like `readTimelineFingerprint`, but reads from an open file or a part of the segment that contains `switchLsn`. */
export function timelineFingerprintIn(
  file: number | SegmentSlice,
  switchLsn: Lsn,
  sizes: WalSizes,
): string | null {
  const offset = switchLsn % sizes.segmentBytes;
  const header = readRecordBytes(file, offset, RECORD_HEADER_BYTES, sizes);
  if (header === null || !mayBeFirstRecord(header)) return null;
  const record = readRecordBytes(file, offset, recordLengthOf(header), sizes);
  return record === null ? null : createHash("sha256").update(record).digest("hex").slice(0, 32);
}

/**
 * Checks whether a header can be that of a timeline's first record. A recycled segment keeps its old content
 * until that is overwritten.
 */
function mayBeFirstRecord(header: Buffer): boolean {
  const length = recordLengthOf(header);
  const isRecord = length > RECORD_HEADER_BYTES && length <= RECORD_BYTES_MAX;
  const kind = xlogKindOf(header);
  return isRecord && kind !== null && FIRST_RECORD_KINDS.has(kind);
}
