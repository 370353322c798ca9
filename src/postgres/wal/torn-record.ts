/**
 * Makes a standby abandon a torn record. A record is torn if the standby has only its beginning, because the
 * primary died while sending it. The next timeline begins where that record begins, so the rest never
 * arrives. PostgreSQL does not notice this by itself:
 *
 * 1. The standby's startup process waits for the page that should continue the record. It abandons the record
 *    only when it reads a valid page that does not continue the record.
 * 2. If that page is the first of a segment, the standby asks the new primary for that segment. An idle
 *    primary has not written so far, and refuses. The standby acknowledges nothing, so no client is admitted,
 *    and the primary stays idle.
 * 3. A busy primary sends that segment. The standby then acknowledges WAL although it lacks the segments
 *    before, and exits with a PANIC.
 *
 * So guacamole writes an empty page where the record would continue, on the abandoned timeline. The standby
 * abandons the record without a restart, and asks for the new timeline from its beginning. A page that holds
 * WAL is never overwritten.
 *
 * @see `XLogPageRead` and `WaitForWALToBecomeAvailable` in xlogrecovery.c
 */
import { closeSync, ftruncateSync, openSync, writeSync } from "node:fs";
import { join } from "node:path";
import type { Lsn, Position } from "../../base/lsn.ts";
import { touchDataFile } from "../data-files.ts";
import { IS_LITTLE_ENDIAN, RecoveryPages } from "./recovery-pages.ts";
import { continuesRecord, firstRecordFrom, firstRecordOfEarlierPage, readRecordChain } from "./replay-end.ts";
import { requireKnownFormat } from "./wal-format.ts";
import { afterPageHeader, CONTINUED_BYTES_OFFSET, RECORD_HEADER_BYTES } from "./wal-records.ts";
import { hasPageAt, segmentName, type WalSizes } from "./wal-segments.ts";

/**
 * Returns the LSN of the first page that should continue the record at `lsn`, and does not. Returns null if
 * no record begins at `lsn`, or if the record has all its pages.
 */
export async function missingContinuationPageLsn(pages: RecoveryPages, lsn: Lsn): Promise<Lsn | null> {
  const { pageBytes } = pages.form;
  const start = skipPageHeader(lsn, pages.form);
  let pageLsn = start - (start % pageBytes);
  const length = (await pages.at(pageLsn))?.getUint32(start % pageBytes, IS_LITTLE_ENDIAN) ?? 0;
  if (length < RECORD_HEADER_BYTES) return null;
  let remainingBytes = length - (pageLsn + pageBytes - start);
  while (remainingBytes > 0) {
    pageLsn += pageBytes;
    const page = await pages.at(pageLsn);
    if (page === null || !continuesRecord(page, remainingBytes)) return pageLsn as Lsn;
    remainingBytes -= pageLsn + pageBytes - skipPageHeader(pageLsn, pages.form);
  }
  return null;
}

/**
 * Writes the empty page for a torn record. The page is not synced, because this function runs again before
 * each start of PostgreSQL.
 *
 * @param switchPoint the abandoned timeline, and the LSN at which a later timeline branched off.
 * @param mayWrite is called just before the write, and must return false if a WAL receiver runs, which might
 * write the same page.
 * @returns the LSN of the empty page, or null if nothing was written, as when there is no torn record.
 * @throws {UnknownWalFormat}
 */
export async function terminateTornRecord(
  walDirectory: string,
  switchPoint: Position,
  sizes: WalSizes,
  mayWrite: () => boolean,
): Promise<Lsn | null> {
  await using pages = new RecoveryPages(
    walDirectory,
    { timeline: switchPoint.timeline, ancestors: [] },
    sizes,
  );
  const pageLsn = await missingContinuationPageLsn(pages, switchPoint.lsn);
  if (pageLsn === null || (await endsBefore(pages, switchPoint.lsn))) return null;
  const firstPage = await pages.at(switchPoint.lsn - (switchPoint.lsn % sizes.segmentBytes));
  if (firstPage === null || !mayWrite()) return null;
  requireKnownFormat(
    join(walDirectory, segmentName(switchPoint.timeline, switchPoint.lsn, sizes.segmentBytes)),
  );
  const page = emptyPage(firstPage, { timeline: switchPoint.timeline, lsn: pageLsn }, sizes);
  const path = join(walDirectory, segmentName(switchPoint.timeline, pageLsn, sizes.segmentBytes));
  return writeIfUnwritten(path, pageLsn, page, sizes) ? pageLsn : null;
}

/**
 * Checks whether the records end before `lsn`. The bytes at `lsn` are then left over from a recycled file, and
 * only look like the beginning of a record.
 */
async function endsBefore(pages: RecoveryPages, lsn: Lsn): Promise<boolean> {
  const pageLsn = lsn - (lsn % pages.form.pageBytes);
  const first = (await firstRecordOfEarlierPage(pages, pageLsn)) ?? (await firstRecordFrom(pages, pageLsn));
  if (first === null) return false;
  const endLsn = (await readRecordChain(pages, first, ({ end }) => end < lsn)) ?? first;
  return skipPageHeader(endLsn, pages.form) < lsn;
}

function skipPageHeader(lsn: number, sizes: WalSizes): number {
  const offset = lsn % sizes.segmentBytes;
  return lsn - offset + afterPageHeader(offset, sizes);
}

/** The offsets of fields in `XLogPageHeaderData`. */
const PAGE_FLAGS_OFFSET = 2;
const PAGE_TIMELINE_OFFSET = 4;
const PAGE_ADDRESS_OFFSET = 8;
/**
 * The flag of a segment's first page, whose header also has the system identifier and the sizes of segments
 * and pages.
 */
const XLP_LONG_HEADER = 0x0002;

/**
 * Builds a valid page without records.
 * @param firstPage the first page of any segment of this system, from which the remaining header fields are
 * copied.
 */
function emptyPage(firstPage: DataView, { timeline, lsn }: Position, sizes: WalSizes): Uint8Array {
  const offset = lsn % sizes.segmentBytes;
  const bytes = new Uint8Array(sizes.pageBytes);
  bytes.set(new Uint8Array(firstPage.buffer, firstPage.byteOffset, afterPageHeader(offset, sizes) - offset));
  const page = new DataView(bytes.buffer);
  page.setUint16(PAGE_FLAGS_OFFSET, offset === 0 ? XLP_LONG_HEADER : 0, IS_LITTLE_ENDIAN);
  page.setUint32(PAGE_TIMELINE_OFFSET, timeline, IS_LITTLE_ENDIAN);
  page.setBigUint64(PAGE_ADDRESS_OFFSET, BigInt(lsn), IS_LITTLE_ENDIAN);
  page.setUint32(CONTINUED_BYTES_OFFSET, 0, IS_LITTLE_ENDIAN);
  return bytes;
}

/**
 * Writes the page unless the file already has a valid page at that LSN, and returns whether it wrote. A new
 * file is sparse, so the write succeeds on a disk without space for a full segment.
 */
function writeIfUnwritten(path: string, pageLsn: Lsn, page: Uint8Array, sizes: WalSizes): boolean {
  const offset = pageLsn % sizes.segmentBytes;
  touchDataFile(path);
  const file = openSync(path, "r+");
  try {
    if (hasPageAt(file, offset, pageLsn - offset)) return false;
    ftruncateSync(file, sizes.segmentBytes);
    writeSync(file, page, 0, page.length, offset);
    return true;
  } finally {
    closeSync(file);
  }
}
