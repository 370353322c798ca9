/**
 * Drops the logical slots that an earlier epoch of a linked site has left on a member, so that they are not
 * mistaken for part of a later epoch.
 */

import type { MemberView } from "../member-view.ts";
import { restartStandby } from "../members/planned-stops.ts";
import type { Plan } from "../plan.ts";
import { hasSlotsToDrop, isSlotSynchronizer } from "./copy-slots.ts";
import { observedSourcePrimary } from "./follow-source.ts";

/**
 * Plans a restart that drops stale logical slots, or returns null if there are none to drop.
 *
 * A logical slot from before the other site was the primary site would send changes again that its consumer
 * has already received there. PostgreSQL cannot drop a synchronized slot on a running standby, so that takes
 * a restart. Slots that were created on the server itself are dropped while it runs
 * (`plan-logical-slots.ts`), and by a restart only if one remains when the member is to pledge.
 *
 * @param view the view that `withSourceAsPrimary` returns.
 */
export function decideDropStaleSlots(view: MemberView): Plan | null {
  const { state, postgres } = view;
  const { following, link, reign } = state;
  if (following == null || link == null || reign === null) return null;
  if (postgres.kind !== "standby" || postgres.isPromoting === true) return null;
  const hasStaleSlots =
    following.ending === null
      ? postgres.logicalSlots === "copies" && !keepsSynchronizedSlots(view)
      : hasSlotsToDrop(state, view.selfId, postgres);
  if (!hasStaleSlots) return null;
  const plan = restartStandby(view, reign);
  return {
    ...plan,
    detail: "it has logical replication slots that must be dropped, because no consumer may use them",
    actions: plan.actions.map((each) =>
      each.kind === "start" ? { ...each, dropsLogicalSlots: true } : each,
    ),
  };
}

/**
 * Checks whether this member keeps its synchronized slots. As long as the source allows synchronization,
 * PostgreSQL advances the standby leader's copies, and drops those whose slots are gone.
 */
function keepsSynchronizedSlots(view: MemberView): boolean {
  const logical = observedSourcePrimary(view)?.logical;
  return (
    isSlotSynchronizer(view) && (logical === undefined || logical.hasSiteSlot || logical.slots.length > 0)
  );
}
