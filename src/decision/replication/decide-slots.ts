import { type ClusterDecision, propose } from "../cluster-decision.ts";
import { type ClusterView, stayingDataMembers } from "../cluster-view.ts";

/**
 * Proposes to remove slots from `droppedSlots` once every member with PostgreSQL has reported that it no
 * longer has them.
 */
export function decideForgetSlots({ state, observations }: ClusterView): ClusterDecision | null {
  const droppedEverywhere = (state.droppedSlots ?? []).filter(({ name, generation }) =>
    stayingDataMembers(state).every(({ id }) => {
      const slotsStatus = observations.get(id)?.status.slots;
      return (
        slotsStatus !== undefined &&
        slotsStatus.generation >= generation &&
        !slotsStatus.slots.some((slot) => slot.name === name)
      );
    }),
  );
  return droppedEverywhere.length === 0
    ? null
    : propose({ kind: "forget-slots", slots: droppedEverywhere }, "slots-dropped");
}
