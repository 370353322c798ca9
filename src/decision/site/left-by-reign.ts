/** What an earlier reign of a linked site has left on a member must not pass for part of a later one. */

import type { MemberView } from "../member-view.ts";
import { restartStandby } from "../members/planned-stops.ts";
import type { Plan } from "../plan.ts";
import { hasSlotsToLose, isCopier } from "./copy-slots.ts";
import { seenSource } from "./follow-source.ts";

/**
 * A logical slot from before the other site wrote would send changes again that its consumer got there. PostgreSQL drops no copy of a slot
 * on a standby, so that takes a restart. A server's own slots are dropped while it runs (`plan-logical-slots.ts`), and this way only if one
 * is left when it is to pledge. Null: there is nothing to do.
 *
 * @param view as `asFollower` gives it.
 */
export function decideOldSlots(view: MemberView): Plan | null {
  const { state, postgres } = view;
  const { following, link, reign } = state;
  if (following == null || link == null || reign === null) return null;
  if (postgres.kind !== "standby" || postgres.isPromoting === true) return null;
  const isToDrop =
    following.ending === null
      ? postgres.logicalSlots === "copies" && !keepsCopies(view)
      : hasSlotsToLose(state, view.selfId, postgres);
  if (!isToDrop) return null;
  const plan = restartStandby(view, reign);
  return {
    ...plan,
    detail: "it has logical replication slots that must be dropped, because no consumer may use them",
    actions: plan.actions.map((each) =>
      each.kind === "start" ? { ...each, dropsLogicalSlots: true } : each,
    ),
  };
}

/** PostgreSQL moves the head's copies on, and drops those whose slots are gone, as long as the source lets it. */
function keepsCopies(view: MemberView): boolean {
  const logical = seenSource(view)?.logical;
  return isCopier(view) && (logical === undefined || logical.hasSiteSlot || logical.slots.length > 0);
}
