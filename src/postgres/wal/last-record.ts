import type { Position } from "../../base/lsn.ts";
import { RecoveryPages } from "./recovery-pages.ts";
import { firstRecordFrom, readRecordChain } from "./replay-end.ts";
import { xlogKindOf } from "./wal-records.ts";
import type { WalSizes } from "./wal-segments.ts";

const XLOG_CHECKPOINT_SHUTDOWN = 0x00;

/**
 * Checks whether the record that ends exactly at `end` is a shutdown checkpoint. A shutdown checkpoint is
 * short, so it begins on the last page or on the page before. Also returns false if the files lack the
 * record, or if a checksum is wrong.
 */
export async function endsWithShutdown(
  walDirectory: string,
  end: Position,
  sizes: WalSizes,
): Promise<boolean> {
  await using pages = new RecoveryPages(walDirectory, { timeline: end.timeline, ancestors: [] }, sizes);
  const lastPageLsn = Math.floor((end.lsn - 1) / sizes.pageBytes) * sizes.pageBytes;
  const firstOnLastPage = (await firstRecordFrom(pages, lastPageLsn)) ?? end.lsn;
  const fromLsn =
    firstOnLastPage < end.lsn ? firstOnLastPage : await firstRecordFrom(pages, lastPageLsn - sizes.pageBytes);
  if (fromLsn === null) return false;
  let isShutdown = false;
  await readRecordChain(pages, fromLsn, (record) => {
    isShutdown = record.end === end.lsn && xlogKindOf(record.header) === XLOG_CHECKPOINT_SHUTDOWN;
    return record.end < end.lsn;
  });
  return isShutdown;
}
