/**
 * Whether a standby will admit sessions at a position. Otherwise PostgreSQL does not pause at a recovery target there, but promotes itself.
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
 * It admits none while it has known only of transactions with more than 64 subtransactions since its start. Mostly the first records decide.
 *
 * @param endLsn the first record that is not replayed.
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
