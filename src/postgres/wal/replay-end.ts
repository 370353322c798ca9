/**
 * Reads WAL records without a server, and finds the LSN at which a recovery would end: after the last record
 * of an unbroken chain.
 *
 * Each record is validated as PostgreSQL validates it: by the addresses of its pages, by its link to the
 * previous record (`xl_prev`), and by its checksum. So a torn record is never taken for WAL, and neither is
 * the old content of a recycled segment.
 *
 * @see `XLogDecodeNextRecord` in xlogreader.c
 */
import { crc32c } from "../../base/crc32c.ts";
import type { Lsn } from "../../base/lsn.ts";
import { IS_LITTLE_ENDIAN, type RecoveryPages } from "./recovery-pages.ts";
import {
  afterPageHeader,
  aligned,
  CONTINUED_BYTES_OFFSET,
  previousLsnOf,
  RECORD_HEADER_BYTES,
  XLOG_SWITCH,
  xlogKindOf,
} from "./wal-records.ts";

/** The offset of the flags in `XLogPageHeaderData`, and the flag which says that the page continues a record. */
const PAGE_FLAGS_OFFSET = 2;
const XLP_FIRST_IS_CONTRECORD = 0x0001;
/** The `XLOG_PAGE_MAGIC` of PostgreSQL 18, with which each of its pages begins. Later versions have higher ones. */
const PAGE_MAGIC_OF_18 = 0xd118;
/**
 * The offset of the checksum in `XLogRecord`. The checksum covers the record's data, and then the header up
 * to this offset.
 */
const CHECKSUM_OFFSET = 20;

/**
 * Returns the LSN at which a recovery of this WAL would end.
 * @param redoLsn the start of a record that the recovery replays, or has replayed.
 * @param knownLsn the server has all WAL before this LSN, so reading can begin shortly before it.
 * @param shouldContinue can end the reading early, as in `readRecordChain`.
 * @returns null if the files have no complete record there.
 */
export async function endOfReplay(
  pages: RecoveryPages,
  redoLsn: Lsn,
  knownLsn: Lsn,
  shouldContinue?: (record: WalRecord) => boolean,
): Promise<Lsn | null> {
  for await (const start of recordStartsBefore(pages, redoLsn, knownLsn)) {
    const end = await readRecordChain(pages, start, shouldContinue);
    if (end !== null) return end;
  }
  return null;
}

/**
 * Yields where the first record of each page before `knownLsn` would begin, from the last page backwards, and
 * then `firstLsn`. One page is not enough, because the record at `knownLsn` may be torn, and a WAL switch
 * leaves pages without records.
 */
export async function* recordStartsBefore(
  pages: RecoveryPages,
  firstLsn: Lsn,
  knownLsn: Lsn,
): AsyncGenerator<number> {
  const { pageBytes } = pages.form;
  for (let pageLsn = knownLsn - 1 - ((knownLsn - 1) % pageBytes); pageLsn > firstLsn; pageLsn -= pageBytes) {
    const page = await pages.at(pageLsn);
    if (page === null) continue;
    const start = lsnAfterContinuedRecord(page, pageLsn, pages);
    if (start < Math.min(knownLsn, pageLsn + pageBytes)) yield start;
  }
  yield firstLsn;
}

/**
 * Returns the LSN of the first record that begins on the page at `fromLsn`, or on a later page. Returns null
 * if the WAL ends first.
 */
export async function firstRecordFrom(pages: RecoveryPages, fromLsn: number): Promise<Lsn | null> {
  for (let pageLsn = fromLsn; ; pageLsn += pages.form.pageBytes) {
    const page = await pages.at(pageLsn);
    if (page === null) return null;
    const start = lsnAfterContinuedRecord(page, pageLsn, pages);
    if (start < pageLsn + pages.form.pageBytes) return start as Lsn;
  }
}

/**
 * Finds the last page before `pageLsn` on which a record begins, and returns the LSN of that page's first
 * record. Returns null if the files do not reach back so far.
 */
export async function firstRecordOfEarlierPage(pages: RecoveryPages, pageLsn: number): Promise<Lsn | null> {
  const { pageBytes } = pages.form;
  for (let earlierLsn = pageLsn - pageBytes; earlierLsn >= 0; earlierLsn -= pageBytes) {
    const page = await pages.at(earlierLsn);
    if (page === null) return null;
    const start = lsnAfterContinuedRecord(page, earlierLsn, pages);
    if (start < earlierLsn + pageBytes) return start as Lsn;
  }
  return null;
}

/**
 * Returns the LSN after a page's header and after the rest of a record from an earlier page. The LSN lies
 * beyond the page if that record fills the page.
 */
function lsnAfterContinuedRecord(page: DataView, pageLsn: number, { form: sizes }: RecoveryPages): number {
  const offset = pageLsn % sizes.segmentBytes;
  return pageLsn - offset + afterPageHeader(offset, sizes) + aligned(continuedBytesOf(page));
}

/** Returns how many bytes remain of the record that a page continues, or 0 if the page continues none. */
export function continuedBytesOf(page: DataView): number {
  return flagsOf(page) & XLP_FIRST_IS_CONTRECORD
    ? page.getUint32(CONTINUED_BYTES_OFFSET, IS_LITTLE_ENDIAN)
    : 0;
}

/**
 * Reads consecutive records until one is invalid, or until the callback returns false.
 * @param shouldContinue is called with each complete record.
 * @param needsBytes chooses by their headers the records whose bytes are kept. A record may be a gigabyte long.
 * @returns the end LSN of the last record that was read, or null if there is none.
 */
export async function readRecordChain(
  pages: RecoveryPages,
  fromLsn: number,
  shouldContinue: (record: WalRecord) => boolean = () => true,
  needsBytes: (header: Buffer) => boolean = () => false,
): Promise<Lsn | null> {
  let lastRecord: WalRecord | null = null;
  let nextLsn = fromLsn;
  for (;;) {
    const record = await readRecord(pages, nextLsn, lastRecord, needsBytes);
    if (record === null) return (lastRecord?.end ?? null) as Lsn | null;
    if (typeof record !== "number" && !shouldContinue(record)) return record.end as Lsn;
    if (typeof record !== "number") lastRecord = record;
    nextLsn = typeof record === "number" ? record : record.end;
  }
}

export interface WalRecord {
  readonly header: Buffer;
  /** All bytes of the record, in one chunk for each page that it lies on. Empty unless they were asked for. */
  readonly chunks: readonly Uint8Array[];
  readonly start: Lsn;
  /** The LSN at which the next record may begin. PostgreSQL reports this LSN as replayed. */
  readonly end: number;
}

/**
 * Reads and validates one record. The checksum grows page by page, so that other work runs between the reads
 * of a long record, and its pages need not stay in memory.
 * @returns null if the record is incomplete or invalid. If a crash has cut the record off and PostgreSQL has
 * overwritten its rest, the result is the LSN at which the chain continues.
 */
async function readRecord(
  pages: RecoveryPages,
  lsn: number,
  previous: WalRecord | null,
  needsBytes: (header: Buffer) => boolean,
): Promise<WalRecord | number | null> {
  const { pageBytes, segmentBytes } = pages.form;
  const skipPageHeader = (at: number) =>
    at - (at % segmentBytes) + afterPageHeader(at % segmentBytes, pages.form);
  const start = skipPageHeader(lsn);
  let page = await pages.at(start - (start % pageBytes));
  if (page === null || (start !== lsn && flagsOf(page) & XLP_FIRST_IS_CONTRECORD)) return null;
  const length = page.getUint32(start % pageBytes, IS_LITTLE_ENDIAN);
  if (length < RECORD_HEADER_BYTES) return null;
  const header = Buffer.alloc(RECORD_HEADER_BYTES);
  const parts: Uint8Array[] = [];
  let [at, readBytes, checksum] = [start, 0, 0];
  for (;;) {
    const [offset, partBytes] = [at % pageBytes, Math.min(length - readBytes, pageBytes - (at % pageBytes))];
    const headerBytes = Math.max(0, Math.min(partBytes, RECORD_HEADER_BYTES - readBytes));
    const part = new Uint8Array(page.buffer, page.byteOffset + offset, partBytes);
    parts.push(part);
    if (headerBytes > 0) header.set(part.subarray(0, headerBytes), readBytes);
    checksum = crc32c(page, offset + headerBytes, offset + partBytes, checksum);
    [at, readBytes] = [at + partBytes, readBytes + partBytes];
    if (readBytes >= RECORD_HEADER_BYTES && !needsBytes(header)) parts.length = 0;
    if (readBytes === length) break;
    page = await pages.at(at);
    if (page !== null && overwritesContinuation(page)) return at;
    if (page === null || !continuesRecord(page, length - readBytes)) return null;
    at = skipPageHeader(at);
  }
  if (!isValidRecord(header, checksum, previous)) return null;
  const isSwitch = xlogKindOf(header) === XLOG_SWITCH;
  return {
    header,
    chunks: parts,
    start: start as Lsn,
    end: isSwitch ? Math.ceil(at / segmentBytes) * segmentBytes : aligned(at),
  };
}

function isValidRecord(header: Buffer, dataChecksum: number, previous: WalRecord | null): boolean {
  const view = new DataView(header.buffer, header.byteOffset, header.length);
  const isLinked = previous === null || previousLsnOf(header) === previous.start;
  return (
    isLinked &&
    crc32c(view, 0, CHECKSUM_OFFSET, dataChecksum) === view.getUint32(CHECKSUM_OFFSET, IS_LITTLE_ENDIAN)
  );
}

/** Checks whether a page continues a record of which exactly `remainingBytes` remain. */
export function continuesRecord(page: DataView, remainingBytes: number): boolean {
  return (
    (flagsOf(page) & XLP_FIRST_IS_CONTRECORD) !== 0 &&
    page.getUint32(CONTINUED_BYTES_OFFSET, IS_LITTLE_ENDIAN) === remainingBytes
  );
}

/**
 * Checks whether a page was written in place of the rest of a record that a crash has cut off. PostgreSQL 19
 * moved that flag (`XLP_FIRST_IS_OVERWRITE_CONTRECORD`) to a bit which earlier versions set on most pages.
 */
function overwritesContinuation(page: DataView): boolean {
  const flag = page.getUint16(0, IS_LITTLE_ENDIAN) > PAGE_MAGIC_OF_18 ? 0x0004 : 0x0008;
  return (flagsOf(page) & flag) !== 0;
}

function flagsOf(page: DataView): number {
  return page.getUint16(PAGE_FLAGS_OFFSET, IS_LITTLE_ENDIAN);
}
