/**
 * Predicts from the WAL whether a standby will accept sessions (hot standby) when its replay reaches a given
 * LSN. If it does not, PostgreSQL does not pause at a recovery target there, but promotes itself.
 *
 * @see ProcArrayApplyRecoveryInfo in procarray.c, and recoveryPausesHere in xlogrecovery.c
 */
import type { Lsn } from "../../base/lsn.ts";
import { precedes } from "./open-effects.ts";
import type { WalSource } from "./read-ahead.ts";
import { meaningOf } from "./record-meaning.ts";
import { readChain } from "./replay-end.ts";
import { INFO_AT, MANAGER_AT } from "./wal-records.ts";

/**
 * Checks whether a standby that starts at `redoLsn` accepts sessions by `endLsn`. It accepts none while every
 * running-transactions record since its start is overflowed (a transaction has more than 64 subtransactions),
 * and a transaction from the first such record may still be open. Usually the first records decide.
 *
 * @param endLsn the LSN of the first record that is not replayed.
 */
export async function admitsSessions({ pages, major, redoLsn }: WalSource, endLsn: Lsn): Promise<boolean> {
  let awaitedXid: number | null = null;
  let admits = true;
  await readChain(pages, redoLsn, (record) => {
    if (record.start >= endLsn) return false;
    const meaning = meaningOf(record, major);
    const isShutdown = record.header[MANAGER_AT] === 0 && (record.header[INFO_AT] ?? 0) >> 4 === 0;
    if (isShutdown) admits = true;
    else if (meaning?.kind !== "running") return true;
    else {
      awaitedXid ??= meaning.nextXid;
      admits = !meaning.isOverflowed || !precedes(meaning.oldestXid, awaitedXid);
    }
    return !admits;
  });
  return admits;
}
