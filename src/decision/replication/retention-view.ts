import type { MemberId } from "../../base/ids.ts";
import type { Observation } from "../../cluster/observation.ts";
import type { ObservedSlots } from "../../cluster/replication/replication-slots.ts";
import {
  isRetentionSlot,
  membersWithRetentionSlots,
  neededWalStartOf,
  retentionSlotOf,
} from "../../cluster/replication/retention-slots.ts";
import type { ClusterState } from "../../cluster/state.ts";
import type { SlotsView } from "./plan-slots.ts";

/**
 * Builds the input of `planSlots` for the slots that retain WAL on this member for the other members. Each
 * slot is advanced to the position that its member reports.
 */
export function retentionSlotsViewOf(
  state: ClusterState,
  selfId: MemberId,
  observations: ReadonlyMap<MemberId, Observation>,
  { slots: observedSlots, redoLsn }: ObservedSlots,
): SlotsView {
  const retainingIds = membersWithRetentionSlots(state).map(({ id }) => id);
  const otherMemberIds = retainingIds.includes(selfId) ? retainingIds.filter((id) => id !== selfId) : [];
  const declared = otherMemberIds.map(retentionSlotOf);
  const positions = new Map(
    otherMemberIds.flatMap((id) => {
      const lsn = neededWalStartOf(state, observations.get(id)?.status);
      return lsn === null ? [] : [[retentionSlotOf(id), lsn]];
    }),
  );
  const dropped = observedSlots
    .map(({ name }) => name)
    .filter((name) => isRetentionSlot(name) && !declared.includes(name));
  return { declared, dropped, seen: observedSlots, positions, redoLsn, retainedElsewhere: new Set() };
}
