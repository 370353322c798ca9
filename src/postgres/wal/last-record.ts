import type { Position } from "../../base/lsn.ts";
import { RecoveryPages } from "./recovery-pages.ts";
import { firstRecordFrom, readChain } from "./replay-end.ts";
import { kindOf } from "./wal-records.ts";
import type { WalForm } from "./wal-segments.ts";

const XLOG_CHECKPOINT_SHUTDOWN = 0x00;

/**
 * Checks whether the record that ends exactly at `end` is a shutdown checkpoint. A shutdown checkpoint is
 * short, so it begins on the last page or on the page before. Also returns false if the files lack the
 * record, or if a checksum is wrong.
 */
export async function endsWithShutdown(walDirectory: string, end: Position, form: WalForm): Promise<boolean> {
  await using pages = new RecoveryPages(walDirectory, { timeline: end.timeline, ancestors: [] }, form);
  const lastPage = Math.floor((end.lsn - 1) / form.pageBytes) * form.pageBytes;
  const onLast = (await firstRecordFrom(pages, lastPage)) ?? end.lsn;
  const from = onLast < end.lsn ? onLast : await firstRecordFrom(pages, lastPage - form.pageBytes);
  if (from === null) return false;
  let isShutdown = false;
  await readChain(pages, from, (record) => {
    isShutdown = record.end === end.lsn && kindOf(record.header) === XLOG_CHECKPOINT_SHUTDOWN;
    return record.end < end.lsn;
  });
  return isShutdown;
}
