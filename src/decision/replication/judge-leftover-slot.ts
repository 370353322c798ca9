/**
 * Decides whether a slot on a publisher is still the one that a dropped subscription left there, so that it
 * is safe to drop. The decision is a pure function.
 */
import type { LeftoverSlot, ObservedPublisher } from "../../cluster/replication/subscriptions.ts";

export interface LeftoverSlotVerdict {
  /** The slots that provably belong to the dropped subscription, and can be dropped. */
  readonly drops: readonly string[];
  /**
   * A clause that says why a slot cannot be dropped. Null if no slot remains once the listed slots are
   * dropped.
   */
  readonly stays: string | null;
  /**
   * Set if another consumer has used the slot, so that it can never again be proven to be the subscription's.
   */
  readonly isTaken?: true;
}

/**
 * Decides which of a dropped subscription's slots can be dropped.
 *
 * PostgreSQL does not record who owns a slot. But the subscription cannot have confirmed more than it had
 * received. A later slot of the same name starts beyond that position, and another consumer confirms changes
 * beyond it. So a slot is the subscription's only if its confirmed position is not past the received one.
 * `restart_lsn` would prove nothing, because it follows a consumer with a long delay.
 *
 * @param isUsedByCluster true if a subscription of this cluster uses the slot.
 */
export function judgeLeftoverSlot(
  leftover: LeftoverSlot,
  { system, isStandby, slots }: Pick<ObservedPublisher, "system" | "isStandby" | "slots">,
  isUsedByCluster: boolean,
): LeftoverSlotVerdict {
  const keepBecause = (why: string) => ({ drops: [], stays: why });
  if (isStandby) return keepBecause("that server is a standby");
  if (system !== (leftover.system ?? system))
    return keepBecause("a different server answers at that address now");
  // A hand-written connection string with a Unix socket may lead to a server other than this one.
  if (leftover.system === null && leftover.source.hosts === undefined)
    return keepBecause("its publisher is not known");
  if (isUsedByCluster) return keepBecause("a subscription of this cluster uses the slot");
  // Invalidated slots are ignored, because they retain nothing.
  const validSlots = slots.filter(({ database, isLost }) => database === leftover.source.database && !isLost);
  const slot = validSlots.find(({ name }) => name === leftover.slot);
  if (slot?.isInUse === true) return { ...keepBecause("the slot is in use"), isTaken: true };
  const isOwnershipProven =
    leftover.system !== null && (slot?.confirmedLsn ?? Number.POSITIVE_INFINITY) <= leftover.receivedLsn;
  if (slot !== undefined && !isOwnershipProven)
    return keepBecause("the slot may belong to another subscriber by now, so guacamole leaves it alone");
  const tableSyncSlots = validSlots.filter(({ name }) => new RegExp(leftover.copySlots).test(name));
  if (tableSyncSlots.some(({ isInUse }) => isInUse))
    return keepBecause("a table sync worker still uses a slot");
  return {
    drops: [...(slot === undefined ? [] : [slot]), ...tableSyncSlots].map(({ name }) => name),
    stays: null,
  };
}
