/**
 * Hashes the records on the last, incomplete WAL page. An idle server may never fill that page, so its last
 * commits are on no complete page.
 */
import { basename, dirname, join } from "node:path";
import type { Lsn } from "../../base/lsn.ts";
import type { WalPage, WalTail } from "../../cluster/failover/recorded-data.ts";
import { RecoveryPages } from "./recovery-pages.ts";
import { firstRecordFrom, readRecordChain } from "./replay-end.ts";
import { hashOfWal } from "./wal-pages.ts";
import { parseWalSegment, segmentName, type WalSizes } from "./wal-segments.ts";

/**
 * The end of a record is aligned to this number of bytes. The padding is not part of the record, so the hash
 * leaves out the last bytes.
 */
const PADDING_BYTES = 8;

/**
 * Hashes the complete records on the partly written page after the newest complete page, and returns the hash
 * with the path of the file. The records are found by their links and checksums, because on a standby the
 * rest of the page is left over from a recycled file.
 *
 * @returns null if there are no such records.
 */
export async function hashWalTailAfter(
  { page, file }: { readonly page: WalPage; readonly file: string },
  sizes: WalSizes,
): Promise<{ readonly tail: WalTail; readonly file: string } | null> {
  const { pageBytes, segmentBytes } = sizes;
  const timeline = parseWalSegment(basename(file), segmentBytes)?.timeline;
  if (timeline === undefined) return null;
  await using pages = new RecoveryPages(dirname(file), { timeline, ancestors: [] }, sizes);
  const start = await firstRecordFrom(pages, page.lsn);
  // The first record's link to its predecessor is not checked, so that record can be trusted only if it
  // begins on the complete page.
  if (start === null || start >= page.lsn + pageBytes) return null;
  // Reading stops after a few pages, in case the server keeps writing. The pages are counted, not the LSN
  // distance, because a WAL switch skips pages.
  const visitedPages = new Set<number>();
  const end = await readRecordChain(
    pages,
    start,
    (record) => visitedPages.add(pageLsnOf(record.start, sizes)).size <= 3,
  );
  if (end === null || end % pageBytes === 0) return null;
  const [lsn, bytes] = [pageLsnOf(end, sizes), (end % pageBytes) - PADDING_BYTES];
  const lastPage = lsn > page.lsn ? await pages.at(lsn) : null;
  if (lastPage === null) return null;
  const hash = hashOfWal(new Uint8Array(lastPage.buffer, lastPage.byteOffset, bytes));
  return {
    tail: { lsn, bytes, hash },
    file: join(dirname(file), segmentName(timeline, lsn, segmentBytes)),
  };
}

function pageLsnOf(lsn: number, { pageBytes }: WalSizes): Lsn {
  return (lsn - (lsn % pageBytes)) as Lsn;
}
