/**
 * Predicts from the WAL whether a standby will accept sessions (hot standby) when its replay reaches a given
 * LSN. If it does not, PostgreSQL does not pause at a recovery target there, but promotes itself.
 *
 * @see ProcArrayApplyRecoveryInfo in procarray.c, and recoveryPausesHere in xlogrecovery.c
 */
import type { Lsn } from "../../base/lsn.ts";
import { xidPrecedes } from "./open-effects.ts";
import type { WalSource } from "./read-ahead.ts";
import { readDecodedChain } from "./record-meaning.ts";
import { RECORD_INFO_OFFSET, RESOURCE_MANAGER_OFFSET } from "./wal-records.ts";

/**
 * Checks whether a standby that starts at `redoLsn` accepts sessions by `endLsn`. It accepts none while every
 * running-transactions record since its start is overflowed (a transaction has more than 64 subtransactions),
 * and a transaction from the first such record may still be open. Usually the first records decide.
 *
 * @param endLsn the LSN of the first record that is not replayed.
 */
export async function willAcceptSessionsBy(
  { pages, major, redoLsn }: WalSource,
  endLsn: Lsn,
): Promise<boolean> {
  let firstNextXid: number | null = null;
  let isAccepting = true;
  await readDecodedChain({ pages, major }, redoLsn, (record, meaning) => {
    if (record.start >= endLsn) return false;
    const isShutdownCheckpoint =
      record.header[RESOURCE_MANAGER_OFFSET] === 0 && (record.header[RECORD_INFO_OFFSET] ?? 0) >> 4 === 0;
    if (isShutdownCheckpoint) isAccepting = true;
    else if (meaning?.kind !== "running") return true;
    else {
      firstNextXid ??= meaning.nextXid;
      isAccepting = !meaning.isOverflowed || !xidPrecedes(meaning.oldestXid, firstNextXid);
    }
    return !isAccepting;
  });
  return isAccepting;
}
