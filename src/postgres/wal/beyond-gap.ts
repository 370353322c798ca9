/**
 * Finds WAL records that a recovery would never reach, because a record before them is missing or damaged.
 * PostgreSQL takes such a gap for the end of the WAL, and says nothing about what follows.
 */
import type { Lsn, Position } from "../../base/lsn.ts";
import { RecoveryPages } from "./recovery-pages.ts";
import { endOfReplay, firstRecordFrom, readRecordChain } from "./replay-end.ts";
import { endOfWalPages } from "./wal-pages.ts";
import { previousLsnOf } from "./wal-records.ts";
import type { WalSizes } from "./wal-segments.ts";

export interface WalBeyondGap {
  /** The end of the last complete record in the files. */
  readonly endLsn: Lsn;
  /**
   * True if the gap lies before the last segment. PostgreSQL flushes a segment before it writes the next, so
   * no power cut has left that gap.
   */
  readonly isGapFlushed: boolean;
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
  const endLsn = await endOfReplay(pages, replayEnd.lsn, pagesEndLsn);
  if (endLsn === null || endLsn <= replayEnd.lsn) return null;
  const firstLsn = await firstRecordFrom(pages, endLsn - 1 - ((endLsn - 1) % sizes.segmentBytes));
  let isGapFlushed = false;
  if (firstLsn !== null)
    await readRecordChain(pages, firstLsn, ({ header }) => {
      isGapFlushed = previousLsnOf(header) > replayEnd.lsn;
      return false;
    });
  return { endLsn, isGapFlushed };
}
