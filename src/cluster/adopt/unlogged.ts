/** The part of an adoption's plan that covers unlogged tables and sequences. */

import { formatFirstNames } from "../../base/first-names.ts";
import { UNLOGGED_TABLES_LISTED_MAX, type UnloggedTables } from "../failover/impact-facts.ts";
import type { AdoptionInput } from "./host.ts";
import type { PlanPart } from "./part.ts";

/**
 * Returns the unlogged tables with contents, for the impact of the adoption. Returns null if they are not
 * known.
 */
export function filledUnloggedTablesOf({ unlogged }: AdoptionInput["server"]): UnloggedTables | null {
  if (unlogged === undefined) return null;
  const filledRelations = unlogged.filter(({ isFilled }) => isFilled).map(({ name }) => name);
  return {
    count: filledRelations.length,
    filled: filledRelations.length,
    first: filledRelations.slice(0, UNLOGGED_TABLES_LISTED_MAX),
    unreadDatabases: 0,
  };
}

/**
 * Reports that unlogged tables are emptied, which is an obstacle unless the operator has accepted the loss.
 * The cluster's first primary starts as a standby, and PostgreSQL then empties unlogged tables. The operator
 * may not expect that, because an ordinary restart preserves them.
 */
export function planUnloggedTables({ server: { unlogged = [] }, choices }: AdoptionInput): PlanPart {
  if (unlogged.length === 0) return {};
  const filledRelations = unlogged.filter(({ isFilled }) => isFilled);
  const change = {
    member: null,
    subject: `unlogged tables and sequences (${namesOf(unlogged)})`,
    before: "keep their contents through a restart",
    after: "are emptied, now and at each change of the primary",
    why: "they are not WAL-logged, and the primary starts as a standby",
  };
  const obstacle = `The takeover would empty these unlogged tables and sequences: ${namesOf(filledRelations)}. Keep each with ALTER TABLE … SET LOGGED or ALTER SEQUENCE … SET LOGGED, or accept the loss with 'guacamole adopt --empty-unlogged'.`;
  return {
    changes: [change],
    obstacles: filledRelations.length === 0 || choices.emptyUnlogged === true ? [] : [obstacle],
  };
}

function namesOf(relations: readonly { readonly name: string }[]): string {
  const names = relations.map(({ name }) => name);
  return formatFirstNames(names, UNLOGGED_TABLES_LISTED_MAX);
}
