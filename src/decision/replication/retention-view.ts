import type { MemberId } from "../../base/ids.ts";
import type { Observation } from "../../cluster/observation.ts";
import type { SeenSlots } from "../../cluster/replication/replication-slots.ts";
import {
  isRetentionSlot,
  neededFrom,
  retainingMembers,
  retentionSlotOf,
} from "../../cluster/replication/retention-slots.ts";
import type { ClusterState } from "../../cluster/state.ts";
import type { SlotsView } from "./plan-slots.ts";

/**
 * Builds the input of `planSlots` for the slots that retain WAL on this member for the other members. Each
 * slot is advanced to the position that its member reports.
 */
export function retentionView(
  state: ClusterState,
  selfId: MemberId,
  observations: ReadonlyMap<MemberId, Observation>,
  { slots: seen, redoLsn }: SeenSlots,
): SlotsView {
  const ids = retainingMembers(state).map(({ id }) => id);
  const owners = ids.includes(selfId) ? ids.filter((id) => id !== selfId) : [];
  const declared = owners.map(retentionSlotOf);
  const positions = new Map(
    owners.flatMap((id) => {
      const lsn = neededFrom(state, observations.get(id)?.status);
      return lsn === null ? [] : [[retentionSlotOf(id), lsn]];
    }),
  );
  const dropped = seen
    .map(({ name }) => name)
    .filter((name) => isRetentionSlot(name) && !declared.includes(name));
  return { declared, dropped, seen, positions, redoLsn, heldElsewhere: new Set() };
}
