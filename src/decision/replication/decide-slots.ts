import { type ClusterDecision, propose } from "../cluster-decision.ts";
import { type ClusterView, stayingDataMembers } from "../cluster-view.ts";

/**
 * Proposes to remove slots from `droppedSlots` once every member with PostgreSQL has reported that it no
 * longer has them.
 */
export function decideSlots({ state, observations }: ClusterView): ClusterDecision | null {
  const gone = (state.droppedSlots ?? []).filter(({ name, generation }) =>
    stayingDataMembers(state).every(({ id }) => {
      const seen = observations.get(id)?.status.slots;
      return (
        seen !== undefined && seen.generation >= generation && !seen.slots.some((slot) => slot.name === name)
      );
    }),
  );
  return gone.length === 0 ? null : propose({ kind: "forget-slots", slots: gone }, "slots-dropped");
}
