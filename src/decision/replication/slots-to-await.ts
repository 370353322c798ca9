import type { MemberId } from "../../base/ids.ts";
import type { PostgresStatus } from "../../cluster/observation.ts";
import { memberSlotOf, NOBODYS_SLOT } from "../../cluster/replication/logical-slots.ts";
import { type ClusterState, type Reign, standbyNameOf } from "../../cluster/state.ts";

/**
 * The standbys that must have a change before a consumer of logical replication gets it, by their slots.
 *
 * k of the cohort are enough: whoever ends the epoch needs the promises of all but k - 1 of it, and so of one of these. PostgreSQL waits
 * for each that is named, so those that stream through their slot come first. Without k of them consumers wait, and commits do not.
 */
export function slotsToAwait(
  state: ClusterState,
  { cohort, pendingCohort }: Reign,
  postgres: PostgresStatus,
): readonly string[] {
  const standbys = postgres.kind === "primary" ? postgres.standbys : [];
  const isReady = (id: MemberId) => {
    const name = standbyNameOf(state, id).toLowerCase();
    return standbys.some((each) => each.name.toLowerCase() === name && each.usesSlot === true);
  };
  const chosen = new Set<MemberId>();
  const rank = (id: MemberId) => Number(isReady(id)) * 2 + Number(chosen.has(id));
  const rules = pendingCohort === null ? [cohort] : [cohort, pendingCohort];
  for (const { k, standbyIds } of rules) {
    // One that counts for both rules is awaited once.
    const ranked = standbyIds.toSorted((a, b) => rank(b) - rank(a) || (a < b ? -1 : 1));
    for (const id of ranked.slice(0, k)) chosen.add(id);
  }
  const isAnyMissing = rules.some(({ k, standbyIds }) => standbyIds.length < k);
  return [...[...chosen].map(memberSlotOf), ...(isAnyMissing ? [NOBODYS_SLOT] : [])].sort();
}
