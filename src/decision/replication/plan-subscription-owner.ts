/** Who owns a declared subscription. PostgreSQL runs code of its tables with that role's rights. Pure. */
import type { SubscriptionOwnership, SubscriptionRole } from "../../cluster/replication/subscriptions.ts";

/** In 15 an owner can give its subscription any connection, so no role is without powers there. */
export const OWN_ROLE_FROM = 16;

/**
 * Null: it stays as it is. `to: null`: it goes to the superuser, for tables of powerful roles. Never after it has had an ordinary role's
 * table: whoever changes the publication could otherwise bring that about. So its role keeps its last memberships.
 */
export function nextOwner(present: SubscriptionOwnership): { readonly to: SubscriptionRole | null } | null {
  const { role, owner, runsAsOwner, tableOwners, powerfulOwners, memberOf, closedSchemas, isReady } = present;
  if (owner === "other" || (owner === "superuser" && (runsAsOwner || powerfulOwners.length > 0))) return null;
  const ordinary = tableOwners.filter((each) => !powerfulOwners.includes(each));
  if (powerfulOwners.length > 0 && ordinary.length + memberOf.length === 0) return { to: null };
  const joins = ordinary.filter((each) => !memberOf.includes(each));
  const leaves = ordinary.length === 0 ? [] : memberOf.filter((each) => !tableOwners.includes(each));
  const isDone = owner === "role" && isReady && joins.length + leaves.length + closedSchemas.length === 0;
  return isDone ? null : { to: { role, joins, leaves, schemas: closedSchemas } };
}

/** Why some of its tables get no changes, as the end of a sentence. Empty: its owner writes them all. */
export function whyNotWritten(
  name: string,
  { owner, powerfulOwners, memberOf }: SubscriptionOwnership,
): readonly string[] {
  const refused = owner === "role" ? powerfulOwners.filter((each) => !memberOf.includes(each)) : [];
  return refused.length === 0
    ? []
    : [
        `it runs unprivileged, so it cannot write to tables owned by the privileged role ${refused.join(", ")}, and their changes wait. Make an ordinary role their owner. Or, if the owners of all its tables may be trusted with superuser access: ALTER SUBSCRIPTION "${name}" OWNER TO postgres`,
      ];
}
