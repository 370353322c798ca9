/** What an earlier reign of a linked site has left on a member must not pass for part of a later one. */
import type { MemberView } from "../member-view.ts";
import { restartStandby } from "../members/planned-stops.ts";
import type { Plan } from "../plan.ts";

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
  const { logicalSlots } = postgres;
  if (logicalSlots === undefined || (logicalSlots === "own" && following.ending === null)) return null;
  const plan = restartStandby(view, reign);
  return {
    ...plan,
    detail: "a site that follows keeps no logical replication slots",
    actions: plan.actions.map((each) =>
      each.kind === "start" ? { ...each, dropsLogicalSlots: true } : each,
    ),
  };
}
