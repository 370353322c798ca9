import type { MemberId } from "../../base/ids.ts";
import type { PostgresStatus } from "../../cluster/observation.ts";
import { memberSlotOf, NONEXISTENT_SLOT } from "../../cluster/replication/logical-slots.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { type ClusterState, standbyNameOf } from "../../cluster/state.ts";

/**
 * Returns the slots for `synchronized_standby_slots`: those of the standbys that must have a change before a
 * logical replication consumer receives it.
 *
 * Listing k of the synchronous standbys is enough. A failover needs the pledges of all but k - 1 of them, and
 * thus of at least one listed standby. PostgreSQL waits for every listed slot, so standbys that stream
 * through their slot are preferred. If fewer than k standbys do so, consumers wait although commits do not.
 */
export function slotsToAwait(
  state: ClusterState,
  { cohort, pendingCohort }: EpochState,
  postgres: PostgresStatus,
): readonly string[] {
  const standbys = postgres.kind === "primary" ? postgres.standbys : [];
  const streamsThroughSlot = (id: MemberId) => {
    const name = standbyNameOf(state, id).toLowerCase();
    return standbys.some((each) => each.name.toLowerCase() === name && each.usesSlot === true);
  };
  const chosenIds = new Set<MemberId>();
  const rank = (id: MemberId) => Number(streamsThroughSlot(id)) * 2 + Number(chosenIds.has(id));
  const syncStandbySets = pendingCohort === null ? [cohort] : [cohort, pendingCohort];
  for (const { k, standbyIds } of syncStandbySets) {
    // A standby that is in both the present and the pending set of synchronous standbys is preferred, so that
    // one slot serves both sets.
    const ranked = standbyIds.toSorted((a, b) => rank(b) - rank(a) || (a < b ? -1 : 1));
    for (const id of ranked.slice(0, k)) chosenIds.add(id);
  }
  const isAnyMissing = syncStandbySets.some(({ k, standbyIds }) => standbyIds.length < k);
  return [...[...chosenIds].map(memberSlotOf), ...(isAnyMissing ? [NONEXISTENT_SLOT] : [])].sort();
}
