/**
 * Reads the last written pages of one segment's file, which show how much WAL the file holds. The bytes after
 * the WAL may be anything: zeros, or the old records of a recycled file, whose checksums are still right. So a
 * record counts only if its checksum is right, and it is linked to the record before it.
 */
import { dirname, join } from "node:path";
import { withFileIfExists } from "../../disk/with-file.ts";
import { IS_LITTLE_ENDIAN, RecoveryPages } from "./recovery-pages.ts";
import { continuedBytesOf, readRecordChain, type WalRecord } from "./replay-end.ts";
import {
  afterPageHeader,
  aligned,
  previousLsnOf,
  RECORD_HEADER_BYTES,
  recordBytesBetween,
  recordLengthOf,
  XLOG_SWITCH,
  xlogKindOf,
} from "./wal-records.ts";
import { hasPageAt, segmentName, type WalSegment, type WalSizes, writtenPagesAmong } from "./wal-segments.ts";

/** The file of a segment, under any name. */
export interface SegmentFile extends Pick<WalSegment, "timeline" | "startLsn"> {
  readonly path: string;
  /** True if the file came from the archive, so that the other files in its directory say nothing about it. */
  readonly isFetched?: boolean;
}

export interface PageContents {
  /** How many of the page's first bytes are known to be WAL. A torn record that begins there is left out. */
  readonly bytes: number;
  /** The complete records that begin on the page. */
  readonly records: readonly WalRecord[];
}

/** No record is longer than PostgreSQL's largest allocation (`MaxAllocSize`). */
const RECORD_BYTES_MAX = 2 ** 30;

/**
 * Checks whether a file is written up to its last page, or up to a WAL switch record. That record closes a
 * segment before it is full (`pg_switch_wal`, `archive_timeout`, the end of a base backup).
 */
export async function isCompleteSegment(file: SegmentFile, sizes: WalSizes): Promise<boolean> {
  const { path, startLsn } = file;
  const { segmentBytes, pageBytes } = sizes;
  const pageCount = segmentBytes / pageBytes;
  const writtenPages = withFileIfExists(path, (descriptor) =>
    hasPageAt(descriptor, segmentBytes - pageBytes, startLsn)
      ? pageCount
      : writtenPagesAmong(descriptor, startLsn, pageCount, pageBytes),
  );
  if (writtenPages === pageCount) return true;
  if (writtenPages === null || writtenPages === 0) return false;
  await using pages = pagesOf(file, sizes);
  const isClosedOn = async (pageLsn: number) =>
    (await contentsOf(pages, pageLsn)).records.some(
      ({ header, end }) => xlogKindOf(header) === XLOG_SWITCH && end > startLsn,
    );
  const lastPageLsn = startLsn + (writtenPages - 1) * pageBytes;
  if (await isClosedOn(lastPageLsn)) return true;
  if (!holdsOnlyEndOfSwitch(await pages.at(lastPageLsn), lastPageLsn, sizes)) return false;
  // A switch record that began in the previous segment closes this one. Without that segment's file, the
  // record's checksum cannot be computed.
  const previousLsn = lastPageLsn - pageBytes;
  return (await pages.at(previousLsn)) === null ? writtenPages === 1 : await isClosedOn(previousLsn);
}

/** Reads the records that begin on one page of a file. */
export async function readPageContents(
  file: SegmentFile,
  pageLsn: number,
  sizes: WalSizes,
): Promise<PageContents> {
  await using pages = pagesOf(file, sizes);
  return await contentsOf(pages, pageLsn);
}

function pagesOf({ path, timeline, startLsn, isFetched }: SegmentFile, sizes: WalSizes): RecoveryPages {
  const ownName = segmentName(timeline, startLsn, sizes.segmentBytes);
  const neighbour = (name: string) => (isFetched === true ? null : join(dirname(path), name));
  const pathOf = (name: string) => Promise.resolve(name === ownName ? path : neighbour(name));
  return new RecoveryPages(pathOf, { timeline, ancestors: [] }, sizes);
}

async function contentsOf(pages: RecoveryPages, pageLsn: number): Promise<PageContents> {
  const { pageBytes } = pages.form;
  const page = await pages.at(pageLsn);
  if (page === null) return { bytes: 0, records: [] };
  const pageEndLsn = pageLsn + pageBytes;
  const firstLsn = pageLsn + headerBytesOf(pageLsn, pages.form) + aligned(continuedBytesOf(page));
  const chain: WalRecord[] = [];
  if (firstLsn < pageEndLsn)
    await readRecordChain(pages, firstLsn, (record) => {
      if (record.start < pageEndLsn) chain.push(record);
      return record.end < pageEndLsn;
    });
  // A page's header is written together with the bytes that follow it. But the WAL may end with a continued
  // record, and an old record may begin exactly there.
  const [first] = chain;
  const isOld = first !== undefined && continuedBytesOf(page) > 0 && !(await followsItsLink(pages, first));
  const records = isOld ? [] : chain;
  const last = records.at(-1);
  const endLsn = last === undefined ? firstLsn : last.start + aligned(recordLengthOf(last.header));
  return { bytes: Math.min(endLsn, pageEndLsn) - pageLsn, records };
}

/**
 * Checks whether the record to which a record is linked (`xl_prev`) ends where that record begins. If the files
 * lack the beginning of the earlier record, each segment since then must begin inside it.
 */
async function followsItsLink(pages: RecoveryPages, { header, start }: WalRecord): Promise<boolean> {
  const { pageBytes, segmentBytes } = pages.form;
  const linkLsn = previousLsnOf(header);
  const bytesFrom = (lsn: number) => recordBytesBetween(lsn, start, pages.form);
  if (linkLsn >= start - (start % pageBytes) || bytesFrom(linkLsn) > RECORD_BYTES_MAX) return false;
  const linkedPage = await pages.at(linkLsn - (linkLsn % pageBytes));
  if (linkedPage !== null)
    return aligned(linkedPage.getUint32(linkLsn % pageBytes, IS_LITTLE_ENDIAN)) === bytesFrom(linkLsn);
  for (let lsn = start - (start % segmentBytes); lsn > linkLsn; lsn -= segmentBytes) {
    const page = await pages.at(lsn);
    if (page === null) break;
    if (aligned(continuedBytesOf(page)) !== bytesFrom(lsn)) return false;
  }
  return true;
}

/**
 * Checks whether a page has nothing but the end of a WAL switch record. That record is only a header, and its
 * last eight bytes begin with its kind and its resource manager.
 */
function holdsOnlyEndOfSwitch(page: DataView | null, pageLsn: number, sizes: WalSizes): boolean {
  if (page === null) return false;
  const continuedBytes = continuedBytesOf(page);
  if (continuedBytes !== 8 && continuedBytes !== 16) return false;
  const bytes = Buffer.from(page.buffer, page.byteOffset, page.byteLength);
  const end = headerBytesOf(pageLsn, sizes) + continuedBytes;
  return (
    xlogKindOf(bytes.subarray(end - RECORD_HEADER_BYTES)) === XLOG_SWITCH &&
    bytes.subarray(end).every((byte) => byte === 0)
  );
}

function headerBytesOf(pageLsn: number, sizes: WalSizes): number {
  const offset = pageLsn % sizes.segmentBytes;
  return afterPageHeader(offset, sizes) - offset;
}
