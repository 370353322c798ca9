/**
 * A torn record is one of which a standby has only the beginning, because its primary died while sending it. The next timeline begins where
 * that record begins, so its rest never comes. PostgreSQL does not notice this by itself:
 *
 * 1. Its startup process waits for the page that should continue the record. It gives the record up only when it reads a valid page that does
 *    not continue it.
 * 2. If that page is the first of a segment, it asks the new primary for that segment. A quiet primary has not written so far, and refuses.
 *    The standby acknowledges nothing, so no client is let in, and the primary stays quiet.
 * 3. A busy primary sends that segment. The standby then acknowledges WAL although it lacks the segments before, and ends with a PANIC.
 *
 * So an empty page is written where the record would continue, on the abandoned timeline. The standby gives the record up without a restart,
 * and asks for the new timeline from its beginning. A page that holds WAL is never written over.
 *
 * @see `XLogPageRead` and `WaitForWALToBecomeAvailable` in xlogrecovery.c
 */
import { closeSync, ftruncateSync, openSync, writeSync } from "node:fs";
import { join } from "node:path";
import type { Lsn, Position } from "../../base/lsn.ts";
import { touchDataFile } from "../data-files.ts";
import { IS_LITTLE, RecoveryPages } from "./recovery-pages.ts";
import { continues } from "./replay-end.ts";
import { requireKnownFormat } from "./wal-format.ts";
import { afterPageHeader, CONTINUED_BYTES_AT, RECORD_HEADER_BYTES } from "./wal-records.ts";
import { hasPageAt, segmentName, type WalForm } from "./wal-segments.ts";

/** The first page that should continue the record at `lsn`, and does not. Null: no record begins there, or it has all its pages. */
export async function missingPageOf(pages: RecoveryPages, lsn: Lsn): Promise<Lsn | null> {
  const { pageBytes, segmentBytes } = pages.form;
  const pastHeader = (at: number) =>
    at - (at % segmentBytes) + afterPageHeader(at % segmentBytes, pages.form);
  const start = pastHeader(lsn);
  let pageLsn = start - (start % pageBytes);
  const length = (await pages.at(pageLsn))?.getUint32(start % pageBytes, IS_LITTLE) ?? 0;
  if (length < RECORD_HEADER_BYTES) return null;
  let leftBytes = length - (pageLsn + pageBytes - start);
  while (leftBytes > 0) {
    pageLsn += pageBytes;
    const page = await pages.at(pageLsn);
    if (page === null || !continues(page, leftBytes)) return pageLsn as Lsn;
    leftBytes -= pageLsn + pageBytes - pastHeader(pageLsn);
  }
  return null;
}

/**
 * Ends the torn record at `fork`, where a later timeline has left that one. The page is not synced, since this is repeated before each start.
 *
 * @param mayWrite asked just before the write: whether no WAL receiver runs, which might write the same page.
 * @returns where the empty page was written. Null: no record waits for its rest there.
 * @throws {UnknownWalFormat}
 */
export async function endTornRecord(
  walDirectory: string,
  fork: Position,
  form: WalForm,
  mayWrite: () => boolean,
): Promise<Lsn | null> {
  await using pages = new RecoveryPages(walDirectory, { timeline: fork.timeline, ancestors: [] }, form);
  const pageLsn = await missingPageOf(pages, fork.lsn);
  if (pageLsn === null) return null;
  const firstPage = await pages.at(fork.lsn - (fork.lsn % form.segmentBytes));
  if (firstPage === null || !mayWrite()) return null;
  requireKnownFormat(join(walDirectory, segmentName(fork.timeline, fork.lsn, form.segmentBytes)));
  const page = emptyPage(firstPage, { timeline: fork.timeline, lsn: pageLsn }, form);
  const path = join(walDirectory, segmentName(fork.timeline, pageLsn, form.segmentBytes));
  return writeIfUnwritten(path, pageLsn, page, form) ? pageLsn : null;
}

/** The fields of `XLogPageHeaderData`. */
const FLAGS_AT = 2;
const TIMELINE_AT = 4;
const ADDRESS_AT = 8;
/** The flag of a segment's first page, whose header also names the system and the sizes of segments and pages. */
const LONG_HEADER = 0x0002;

/** @param firstPage the first page of any segment of this system, from which the other fields are taken. */
function emptyPage(firstPage: DataView, { timeline, lsn }: Position, form: WalForm): Uint8Array {
  const offset = lsn % form.segmentBytes;
  const bytes = new Uint8Array(form.pageBytes);
  bytes.set(new Uint8Array(firstPage.buffer, firstPage.byteOffset, afterPageHeader(offset, form) - offset));
  const page = new DataView(bytes.buffer);
  page.setUint16(FLAGS_AT, offset === 0 ? LONG_HEADER : 0, IS_LITTLE);
  page.setUint32(TIMELINE_AT, timeline, IS_LITTLE);
  page.setBigUint64(ADDRESS_AT, BigInt(lsn), IS_LITTLE);
  page.setUint32(CONTINUED_BYTES_AT, 0, IS_LITTLE);
  return bytes;
}

/** A new file is sparse, so that a disk without room for a segment can take it. */
function writeIfUnwritten(path: string, pageLsn: Lsn, page: Uint8Array, form: WalForm): boolean {
  const offset = pageLsn % form.segmentBytes;
  touchDataFile(path);
  const file = openSync(path, "r+");
  try {
    if (hasPageAt(file, offset, pageLsn - offset)) return false;
    ftruncateSync(file, form.segmentBytes);
    writeSync(file, page, 0, page.length, offset);
    return true;
  } finally {
    closeSync(file);
  }
}
