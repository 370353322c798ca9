/** An idle server may never fill its last page of WAL, so its last commits are in no complete one. */
import { basename, dirname, join } from "node:path";
import type { Lsn } from "../../base/lsn.ts";
import type { WalPage, WalTail } from "../../cluster/failover/noted-data.ts";
import { RecoveryPages } from "./recovery-pages.ts";
import { firstRecordFrom, readChain } from "./replay-end.ts";
import { hashOfWal } from "./wal-pages.ts";
import { parseWalSegment, segmentName, type WalForm } from "./wal-segments.ts";

/** A record's end is aligned to this. What lies in the padding is no part of it. */
const PADDING_BYTES = 8;

/**
 * The whole records in the page after the newest complete one, with their file. They are found by their links and checksums: on a standby
 * the rest of the page is left from a recycled file.
 *
 * @returns null if there are none.
 */
export async function walTailAfter(
  { page, file }: { readonly page: WalPage; readonly file: string },
  form: WalForm,
): Promise<{ readonly tail: WalTail; readonly file: string } | null> {
  const { pageBytes, segmentBytes } = form;
  const timeline = parseWalSegment(basename(file), segmentBytes)?.timeline;
  if (timeline === undefined) return null;
  await using pages = new RecoveryPages(dirname(file), { timeline, ancestors: [] }, form);
  const start = await firstRecordFrom(pages, page.lsn);
  // Only in a complete page a record is genuine without a link to the one before.
  if (start === null || start >= page.lsn + pageBytes) return null;
  // A busy server is not followed for long. A switch of segments skips pages, so these are counted.
  const begun = new Set<number>();
  const end = await readChain(pages, start, (record) => begun.add(pageOf(record.start, form)).size <= 3);
  if (end === null || end % pageBytes === 0) return null;
  const [lsn, bytes] = [pageOf(end, form), (end % pageBytes) - PADDING_BYTES];
  const last = lsn > page.lsn ? await pages.at(lsn) : null;
  if (last === null) return null;
  const hash = hashOfWal(new Uint8Array(last.buffer, last.byteOffset, bytes));
  return {
    tail: { lsn, bytes, hash },
    file: join(dirname(file), segmentName(timeline, lsn, segmentBytes)),
  };
}

function pageOf(lsn: number, { pageBytes }: WalForm): Lsn {
  return (lsn - (lsn % pageBytes)) as Lsn;
}
