/**
 * What one member does about the declared replication slots on its server. The primary creates them. A standby has them too, and moves them
 * on to where the primary's are, so that it keeps no more WAL than the primary, and whoever uses a slot continues there after a failover.
 *
 * Only its user moves a slot on the primary. A primary that lacks a slot must not make up a position: standbys would move on to it, and
 * remove WAL that the user still needs. (Found by the simulation, theme slots, seed 35.)
 */
import type { Lsn } from "../../base/lsn.ts";
import type { SeenSlot, SlotStatus, SlotStep } from "../../cluster/replication/replication-slots.ts";

export interface SlotsView {
  readonly declared: readonly string[];
  /** No longer declared. */
  readonly dropped: readonly string[];
  /** Those of them that still keep WAL for a standby that is being taken over. Absent: none. */
  readonly awaited?: readonly string[];
  /** The slots with these names. */
  readonly seen: readonly SeenSlot[];
  /** How far the slots' users are, where that is known. Null: they move the slots themselves, as on the primary. */
  readonly positions: ReadonlyMap<string, Lsn> | null;
  /** Slots for which another member keeps WAL. */
  readonly heldElsewhere: ReadonlySet<string>;
  /** Every other member has just told its slots, so `heldElsewhere` is complete. Absent: not. */
  readonly areOthersKnown?: boolean;
  /** As in `SeenSlots`. */
  readonly redoLsn: Lsn;
}

export function planSlots(view: SlotsView): readonly SlotStep[] {
  const { declared, dropped, awaited = [], seen, positions, heldElsewhere, areOthersKnown, redoLsn } = view;
  const slotOf = (name: string) => seen.find((slot) => slot.name === name);
  const mayDrop = (slot: SeenSlot | undefined) => slot?.isPhysical === true && !slot.isActive;
  const gone = dropped.filter((name) => !awaited.includes(name) && mayDrop(slotOf(name)));
  return [
    ...gone.map((name) => ({ kind: "drop", name }) as const),
    ...declared.flatMap((name): readonly SlotStep[] => {
      const slot = slotOf(name);
      const wantedLsn = positions?.get(name);
      if (slot === undefined) {
        if (positions === null) return [{ kind: "create", name, isReserving: !heldElsewhere.has(name) }];
        // A slot that begins later than its user is would be of no use to it.
        const isCovering = wantedLsn !== undefined && redoLsn <= wantedLsn;
        return isCovering ? [{ kind: "create", name, isReserving: true }] : [];
      }
      if (!mayDrop(slot)) return [];
      // Its user has to begin anew in any case, and a lost slot never works again.
      if (slot.isLost) return [{ kind: "drop", name }];
      // It keeps no WAL for the sake of a member that has been cloned since, as after a restore. The next one does.
      const isIdle = positions === null && slot.restartLsn === null;
      if (isIdle && areOthersKnown === true && !heldElsewhere.has(name)) return [{ kind: "drop", name }];
      const isBehind = wantedLsn !== undefined && slot.restartLsn !== null && slot.restartLsn < wantedLsn;
      return isBehind ? [{ kind: "advance", name, toLsn: wantedLsn }] : [];
    }),
  ];
}

/** The declared slots whose users have missed WAL, and have not come back since. */
export function lostSlots(
  before: readonly string[],
  { declared, seen }: Pick<SlotsView, "declared" | "seen">,
): readonly string[] {
  return declared.filter((name) => {
    const slot = seen.find((each) => each.name === name && each.isPhysical);
    return slot?.isLost === true || (before.includes(name) && slot?.isActive !== true);
  });
}

/** The slots as the member reports them: those that exist, and those that could not be created. */
export function describeSlots(
  { declared, dropped, seen }: Pick<SlotsView, "declared" | "dropped" | "seen">,
  failures: ReadonlyMap<string, string>,
): readonly SlotStatus[] {
  const none = { restartLsn: null, keptBytes: 0, isActive: false };
  return [...declared, ...dropped].flatMap((name): readonly SlotStatus[] => {
    const slot = seen.find((each) => each.name === name);
    const isDeclared = declared.includes(name);
    if (slot?.isPhysical === false)
      return isDeclared ? [{ name, ...none, problem: "a logical replication slot has this name" }] : [];
    const failure = failures.get(name);
    if (slot === undefined)
      return isDeclared && failure !== undefined ? [{ name, ...none, problem: failure }] : [];
    const { restartLsn, keptBytes, isActive } = slot;
    const problem = failure ?? (isDeclared || !isActive ? null : "it is dropped when its client disconnects");
    return [{ name, restartLsn, keptBytes, isActive, ...(problem === null ? {} : { problem }) }];
  });
}
