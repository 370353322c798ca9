/** The steps for publications, subscriptions and logical slots of a database. Pure. */

import { isAmong, type SubscriptionPlace } from "../../cluster/replication/paused-subscriptions.ts";
import type { ObservedLogical } from "../../cluster/roles/catalog.ts";
import type { DatabaseSpec } from "../../cluster/roles/declared.ts";
import type { LogicalPlan } from "../roles/catalog-step.ts";
import { planDeclaredSlot } from "./plan-declared-slots.ts";
import { planPublications } from "./plan-publications.ts";
import { planSubscription } from "./plan-subscriptions.ts";

/** What all databases share. */
export interface LogicalView {
  readonly major: number;
  readonly featureLevel: number;
  /** Subscriptions that a restore has paused. */
  readonly held: readonly SubscriptionPlace[];
  /** The logical slots that are declared in any database. */
  readonly declaredSlots: ReadonlySet<string>;
  /** Those of them that were declared when commits were last lost. */
  readonly slotsBeforeLoss: readonly string[];
}

/** @param inside the database. */
export function planLogical(
  inside: string,
  { publications = {}, subscriptions = {}, logicalSlots = {} }: DatabaseSpec,
  observed: ObservedLogical,
  { major, featureLevel, held, declaredSlots, slotsBeforeLoss }: LogicalView,
): LogicalPlan {
  const view = { inside, observed, major, featureLevel, declaredSlots };
  const plans = [
    planPublications(inside, publications, observed.publications),
    ...Object.entries(subscriptions).map(([name, spec]) =>
      planSubscription(
        { ...view, subscription: name, isHeld: isAmong(held, { database: inside, name }) },
        spec,
      ),
    ),
    ...Object.entries(logicalSlots).map(([slot, spec]) =>
      planDeclaredSlot({ ...view, slot, isBeforeLoss: slotsBeforeLoss.includes(slot) }, spec),
    ),
  ];
  return { steps: plans.flatMap(({ steps }) => steps), unmet: plans.flatMap(({ unmet }) => unmet) };
}
