/**
 * Finds WAL records that a recovery would never reach, because a record before them is missing or damaged.
 * PostgreSQL takes such a gap for the end of the WAL, and says nothing about what follows.
 */
import type { Lsn, Position } from "../../base/lsn.ts";
import { RecoveryPages } from "./recovery-pages.ts";
import { endOfReplay, readRecordChain } from "./replay-end.ts";
import { endOfWalPages } from "./wal-pages.ts";
import { aligned, previousLsnOf, RECORD_HEADER_BYTES } from "./wal-records.ts";
import type { WalSizes } from "./wal-segments.ts";

export interface WalBeyondGap {
  /** The end of the last complete record in the files. */
  readonly endLsn: Lsn;
}

/**
 * Returns the WAL beyond `replayEnd`, the position at which a recovery ends. Null if there is no complete
 * record beyond it.
 */
export async function findWalBeyondGap(
  walDirectory: string,
  replayEnd: Position,
  sizes: WalSizes,
): Promise<WalBeyondGap | null> {
  const pagesEndLsn = endOfWalPages(walDirectory, sizes, replayEnd.lsn);
  if (pagesEndLsn === null || pagesEndLsn <= replayEnd.lsn) return null;
  // The ancestors are left out, because their files may continue with abandoned WAL.
  await using pages = new RecoveryPages(walDirectory, { timeline: replayEnd.timeline, ancestors: [] }, sizes);
  const chainEndLsn = Math.max((await endOfReplay(pages, replayEnd.lsn, pagesEndLsn)) ?? 0, replayEnd.lsn);
  const endLsn = await endOfRecordsOnPage(pages, chainEndLsn as Lsn);
  return endLsn > replayEnd.lsn ? { endLsn } : null;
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
