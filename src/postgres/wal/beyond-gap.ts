/**
 * Finds WAL records that a recovery would never reach, because a record before them is missing or damaged.
 * PostgreSQL takes such a gap for the end of the WAL, and says nothing about what follows.
 */
import type { TimelineId } from "../../base/ids.ts";
import { LSN_ZERO, type Lsn, type Position } from "../../base/lsn.ts";
import { IS_LITTLE_ENDIAN, RecoveryPages } from "./recovery-pages.ts";
import { readRecordChain, recordStartsBefore } from "./replay-end.ts";
import { missingContinuationPageLsn } from "./torn-record.ts";
import { endOfWalPages } from "./wal-pages.ts";
import { aligned, previousLsnOf, RECORD_HEADER_BYTES } from "./wal-records.ts";
import type { WalSizes } from "./wal-segments.ts";

export interface WalBeyondGap {
  /** The end of the last complete record in the files. */
  readonly endLsn: Lsn;
  /**
   * Set if the gap lies in the last segment, where a power cut can have left it. PostgreSQL flushes a segment
   * before it writes the next.
   */
  readonly mayBeUnflushed?: true;
}

/** The longest run of unwritten pages after which `endOfPagesAcrossGaps` still looks for a written one. */
const GAP_BYTES_MAX = 32 * 2 ** 20;
/** The offset of `xlp_tli` in `XLogPageHeaderData`. */
const PAGE_TIMELINE_OFFSET = 4;

/**
 * Returns the end of the last page that was written on `timeline`, or `fromLsn` if none follows it. Every page
 * is read, because `endOfWalPages` bisects, and so can take a damaged page for the end.
 */
export async function endOfPagesAcrossGaps(
  pages: RecoveryPages,
  timeline: TimelineId,
  fromLsn: Lsn,
): Promise<Lsn> {
  const { pageBytes } = pages.form;
  let endLsn: number = fromLsn;
  for (
    let pageLsn = fromLsn - (fromLsn % pageBytes);
    pageLsn < endLsn + GAP_BYTES_MAX;
    pageLsn += pageBytes
  ) {
    if ((await timelineOfPage(pages, pageLsn)) === timeline) endLsn = pageLsn + pageBytes;
  }
  return endLsn as Lsn;
}

/**
 * Returns the timeline on which a page was written. A segment of the parent timeline can be recycled under a
 * later timeline's name for the same LSN, so the file's name does not tell.
 */
async function timelineOfPage(pages: RecoveryPages, pageLsn: number): Promise<number | undefined> {
  return (await pages.at(pageLsn))?.getUint32(PAGE_TIMELINE_OFFSET, IS_LITTLE_ENDIAN);
}

/**
 * Returns the WAL beyond `replayEnd`, the position at which a recovery ends. Null if there is no complete
 * record beyond it.
 * @param seenPagesEndLsn a result of `endOfPagesAcrossGaps` since the server's start.
 */
export async function findWalBeyondGap(
  walDirectory: string,
  replayEnd: Position,
  sizes: WalSizes,
  seenPagesEndLsn: Lsn,
): Promise<WalBeyondGap | null> {
  const bisectedLsn = endOfWalPages(walDirectory, sizes, replayEnd.lsn) ?? LSN_ZERO;
  const pagesEndLsn = Math.max(bisectedLsn, seenPagesEndLsn) as Lsn;
  if (pagesEndLsn <= replayEnd.lsn) return null;
  // The ancestors are left out, because their files may continue with abandoned WAL.
  await using pages = new RecoveryPages(walDirectory, { timeline: replayEnd.timeline, ancestors: [] }, sizes);
  // If the parent timeline's pages follow, the rest of the last page is the parent's abandoned WAL too.
  const nextPageLsn = replayEnd.lsn - (replayEnd.lsn % sizes.pageBytes) + sizes.pageBytes;
  const nextTimeline = (await timelineOfPage(pages, nextPageLsn)) ?? replayEnd.timeline;
  if (pagesEndLsn <= nextPageLsn && nextTimeline < replayEnd.timeline) return null;
  const endLsn = await endOfRecordsOnPage(pages, await endOfLastChain(pages, replayEnd.lsn, pagesEndLsn));
  if (endLsn <= replayEnd.lsn) return null;
  const gapLsn = (await missingContinuationPageLsn(pages, replayEnd.lsn)) ?? replayEnd.lsn;
  const lastSegmentLsn = endLsn - 1 - ((endLsn - 1) % sizes.segmentBytes);
  return gapLsn < lastSegmentLsn ? { endLsn } : { endLsn, mayBeUnflushed: true };
}

/**
 * Returns the end of the last chain of records between the two positions, or `gapLsn` if there is none.
 *
 * A stale record can begin exactly where the WAL ends: in a recycled segment, or in a timeline's first segment,
 * which a promotion fills with copies of one page. Its checksum is right, because that does not cover its
 * position. So a record counts only if the next one is linked to it, or if its own link proves its position.
 */
async function endOfLastChain(pages: RecoveryPages, gapLsn: Lsn, pagesEndLsn: Lsn): Promise<Lsn> {
  const reachesGap = async (lsn: number) =>
    lsn >= gapLsn || ((await readRecordChain(pages, lsn, () => false)) ?? 0) >= gapLsn;
  for await (const firstLsn of recordStartsBefore(pages, gapLsn, pagesEndLsn)) {
    let [recordCount, linkLsn] = [0, 0];
    const endLsn = await readRecordChain(pages, firstLsn, ({ header }) => {
      recordCount += 1;
      linkLsn = previousLsnOf(header);
      return true;
    });
    if (endLsn !== null && (recordCount > 1 || (linkLsn < firstLsn && (await reachesGap(linkLsn)))))
      return Math.max(endLsn, gapLsn) as Lsn;
  }
  return gapLsn;
}

/**
 * Returns the end of the last complete record that begins after `gapLsn` on the same page, or `gapLsn` if there
 * is none. No page header points to such a record, so every position is tried. The old records of a recycled
 * segment are told apart by their links, which lead to positions before the gap.
 */
async function endOfRecordsOnPage(pages: RecoveryPages, gapLsn: Lsn): Promise<Lsn> {
  const { pageBytes } = pages.form;
  const pageLsn = gapLsn - (gapLsn % pageBytes);
  const page = await pages.at(pageLsn);
  if (page === null) return gapLsn;
  let endLsn = gapLsn;
  for (let at = aligned(gapLsn - pageLsn); at + RECORD_HEADER_BYTES <= pageBytes; at = aligned(at + 1)) {
    const previousLsn = previousLsnOf(Buffer.from(page.buffer, page.byteOffset + at, RECORD_HEADER_BYTES));
    if (previousLsn >= endLsn && previousLsn < pageLsn + at)
      endLsn = (await readRecordChain(pages, pageLsn + at)) ?? endLsn;
  }
  return endLsn;
}
