import type { SubscriptionRef } from "../../cluster/replication/paused-subscriptions.ts";
import type { ObservedCatalog } from "../../cluster/roles/catalog.ts";
import type { DeclaredSpec } from "../../cluster/roles/declared.ts";
import type { CatalogPlan } from "./catalog-step.ts";
import { planDatabases } from "./plan-databases.ts";
import { planRoles } from "./plan-roles.ts";

/**
 * Compares the declarations with the primary's catalogs, and returns the necessary steps in order: owners
 * before their objects, and drops last.
 *
 * The function is pure, so the same input gives the same plan. Once a plan and its follow-up plans have been
 * carried out, only impossible declarations remain.
 * @param pausedSubscriptions the subscriptions that a restore has paused.
 * @param slotsBeforeLoss the logical slots that were declared when commits were last lost, and that must not
 * be created again.
 */
export function planCatalog(
  declared: DeclaredSpec,
  observed: ObservedCatalog,
  pausedSubscriptions: readonly SubscriptionRef[] = [],
  slotsBeforeLoss: readonly string[] = [],
): CatalogPlan {
  const roles = planRoles(declared, observed);
  const databases = planDatabases(declared, observed, pausedSubscriptions, slotsBeforeLoss);
  return {
    steps: [
      ...roles.attributes,
      ...databases.creations,
      ...roles.memberships,
      ...databases.changes,
      ...roles.settings,
      ...databases.inside,
      ...databases.drops,
      ...roles.drops,
    ],
    impossible: [...roles.impossible, ...databases.impossible],
  };
}
