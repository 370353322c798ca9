/**
 * Plans what one member does about the declared physical replication slots on its server.
 *
 * The primary creates the slots. A standby has them too, and advances them to the positions of the primary's
 * slots. So a standby retains no more WAL than the primary, and a slot's consumer can continue on it after a
 * failover.
 *
 * On the primary, only the consumer advances a slot. A primary that lacks a slot must not invent a position
 * for it: the standbys would advance to that position, and remove WAL that the consumer still needs. (The
 * simulation shows this with the theme `slots` and seed 35.)
 */
import type { Lsn } from "../../base/lsn.ts";
import type { ObservedSlot, SlotStatus, SlotStep } from "../../cluster/replication/replication-slots.ts";

export interface SlotsView {
  readonly declared: readonly string[];
  /** The names of the slots that are no longer declared. */
  readonly dropped: readonly string[];
  /**
   * The dropped slots that must still retain WAL for a standby that is being adopted. If absent, there are
   * none.
   */
  readonly awaited?: readonly string[];
  /** The slots that exist on the server. */
  readonly seen: readonly ObservedSlot[];
  /**
   * The position of each slot's consumer, where it is known. Null if the consumers advance the slots
   * themselves, as on the primary.
   */
  readonly positions: ReadonlyMap<string, Lsn> | null;
  /** The slots for which another member retains WAL. */
  readonly retainedElsewhere: ReadonlySet<string>;
  /** True if every other member has recently reported its slots, so that `retainedElsewhere` is complete. */
  readonly haveAllMembersReported?: boolean;
  /** The position from which a slot that is created now would retain WAL. */
  readonly redoLsn: Lsn;
}

export function planSlots(view: SlotsView): readonly SlotStep[] {
  const {
    declared,
    dropped,
    awaited: neededForAdoption = [],
    seen: observedSlots,
    positions,
    retainedElsewhere,
    haveAllMembersReported: areOthersKnown,
    redoLsn,
  } = view;
  const slotOf = (name: string) => observedSlots.find((slot) => slot.name === name);
  const mayDrop = (slot: ObservedSlot | undefined) => slot?.isPhysical === true && !slot.isActive;
  const namesToDrop = dropped.filter((name) => !neededForAdoption.includes(name) && mayDrop(slotOf(name)));
  return [
    ...namesToDrop.map((name) => ({ kind: "drop", name }) as const),
    ...declared.flatMap((name): readonly SlotStep[] => {
      const slot = slotOf(name);
      const wantedLsn = positions?.get(name);
      if (slot === undefined) {
        if (positions === null) return [{ kind: "create", name, isReserving: !retainedElsewhere.has(name) }];
        // A slot that starts after its consumer's position would be of no use to that consumer.
        const wouldCoverConsumer = wantedLsn !== undefined && redoLsn <= wantedLsn;
        return wouldCoverConsumer ? [{ kind: "create", name, isReserving: true }] : [];
      }
      if (!mayDrop(slot)) return [];
      // An invalidated slot never works again, and its consumer has to start over in any case.
      if (slot.isLost) return [{ kind: "drop", name }];
      // A slot on the primary was created without a position because another member retained WAL for it. If
      // no member does any more, as after a restore and the clones that follow, the slot is dropped. Its
      // replacement then retains WAL.
      const isUnreservedOnPrimary = positions === null && slot.restartLsn === null;
      if (isUnreservedOnPrimary && areOthersKnown === true && !retainedElsewhere.has(name))
        return [{ kind: "drop", name }];
      const isBehind = wantedLsn !== undefined && slot.restartLsn !== null && slot.restartLsn < wantedLsn;
      return isBehind ? [{ kind: "advance", name, toLsn: wantedLsn }] : [];
    }),
  ];
}

/**
 * Returns the declared slots that were invalidated, so that their consumers have missed WAL, and whose
 * consumers have not connected since.
 * @param before the previous result.
 */
export function lostSlots(
  before: readonly string[],
  { declared, seen: observedSlots }: Pick<SlotsView, "declared" | "seen">,
): readonly string[] {
  return declared.filter((name) => {
    const slot = observedSlots.find((each) => each.name === name && each.isPhysical);
    return slot?.isLost === true || (before.includes(name) && slot?.isActive !== true);
  });
}

/**
 * Returns the slots as the member reports them: the slots that exist, and the declared slots that could not
 * be created.
 */
export function describeSlots(
  { declared, dropped, seen: observedSlots }: Pick<SlotsView, "declared" | "dropped" | "seen">,
  failures: ReadonlyMap<string, string>,
): readonly SlotStatus[] {
  const emptyStatus = { restartLsn: null, keptBytes: 0, isActive: false };
  return [...declared, ...dropped].flatMap((name): readonly SlotStatus[] => {
    const slot = observedSlots.find((each) => each.name === name);
    const isDeclared = declared.includes(name);
    if (slot?.isPhysical === false)
      return isDeclared
        ? [{ name, ...emptyStatus, problem: "a logical replication slot has this name" }]
        : [];
    const failure = failures.get(name);
    if (slot === undefined)
      return isDeclared && failure !== undefined ? [{ name, ...emptyStatus, problem: failure }] : [];
    const { restartLsn, keptBytes, isActive } = slot;
    const problem = failure ?? (isDeclared || !isActive ? null : "it is dropped when its client disconnects");
    return [{ name, restartLsn, keptBytes, isActive, ...(problem === null ? {} : { problem }) }];
  });
}
