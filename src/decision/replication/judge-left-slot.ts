/** Whether a slot on a publisher is still the one that a dropped subscription has left there. Pure. */
import type { LeftSlot, ObservedPublisher } from "../../cluster/replication/subscriptions.ts";

export interface LeftSlotVerdict {
  /** The slots that are proven to be the subscription's. */
  readonly drops: readonly string[];
  /** Why one stays, as the end of a sentence. Null: none does after `drops`. */
  readonly stays: string | null;
  /** Somebody else has used it, so it is never proven again. */
  readonly isTaken?: true;
}

/**
 * Nothing says whose a slot is. But the subscription has confirmed no more than it has received. A later slot of the same name begins beyond that
 * position, and another consumer confirms changes beyond it. `restart_lsn` would prove nothing: it follows a consumer much later.
 *
 * @param isHeld a subscription of this cluster has that slot.
 */
export function judgeLeftSlot(
  left: LeftSlot,
  { system, isStandby, slots }: Pick<ObservedPublisher, "system" | "isStandby" | "slots">,
  isHeld: boolean,
): LeftSlotVerdict {
  const stays = (why: string) => ({ drops: [], stays: why });
  if (isStandby) return stays("that server is a standby");
  if (system !== (left.system ?? system)) return stays("a different server answers at that address now");
  // A connection string that was written by hand may lead elsewhere than to this server.
  if (left.system === null && left.source.hosts === undefined) return stays("its publisher is not known");
  if (isHeld) return stays("a subscription of this cluster uses the slot");
  // A slot that PostgreSQL has given up keeps nothing.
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
