/**
 * Decides whether a slot on a publisher is still the one that a dropped subscription left there, so that it
 * is safe to drop. The decision is a pure function.
 */
import type { LeftSlot, ObservedPublisher } from "../../cluster/replication/subscriptions.ts";

export interface LeftSlotVerdict {
  /** The slots that provably belong to the dropped subscription, and can be dropped. */
  readonly drops: readonly string[];
  /** A clause that says why a slot cannot be dropped. Null if no slot remains once `drops` are dropped. */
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
 * @param isHeld true if a subscription of this cluster uses the slot.
 */
export function judgeLeftSlot(
  left: LeftSlot,
  { system, isStandby, slots }: Pick<ObservedPublisher, "system" | "isStandby" | "slots">,
  isHeld: boolean,
): LeftSlotVerdict {
  const stays = (why: string) => ({ drops: [], stays: why });
  if (isStandby) return stays("that server is a standby");
  if (system !== (left.system ?? system)) return stays("a different server answers at that address now");
  // A hand-written connection string with a Unix socket may lead to a server other than this one.
  if (left.system === null && left.source.hosts === undefined) return stays("its publisher is not known");
  if (isHeld) return stays("a subscription of this cluster uses the slot");
  // Invalidated slots are ignored, because they retain nothing.
  const keeping = slots.filter(({ database, isLost }) => database === left.source.database && !isLost);
  const slot = keeping.find(({ name }) => name === left.slot);
  if (slot?.isInUse === true) return { ...stays("the slot is in use"), isTaken: true };
  const isProven =
    left.system !== null && (slot?.confirmedLsn ?? Number.POSITIVE_INFINITY) <= left.receivedLsn;
  if (slot !== undefined && !isProven)
    return stays("the slot may belong to another subscriber by now, so guacamole leaves it alone");
  const copies = keeping.filter(({ name }) => new RegExp(left.copySlots).test(name));
  if (copies.some(({ isInUse }) => isInUse)) return stays("a table sync worker still uses a slot");
  return { drops: [...(slot === undefined ? [] : [slot]), ...copies].map(({ name }) => name), stays: null };
}
