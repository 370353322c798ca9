/** Writes changes of publications, subscriptions and logical slots as SQL. */
import { unreachable } from "../base/assert.ts";
import type { LogicalStatement } from "../cluster/catalog.ts";
import { slotMark } from "../cluster/logical-replication.ts";
import { publicationSql } from "./publication-catalog.ts";
import { identifier, literal } from "./quote-sql.ts";

export interface LogicalSql {
  /** One statement each, for the extended protocol: it takes no second one, whatever a condition says. */
  readonly texts: readonly string[];
  /** All or none of them. Absent: PostgreSQL refuses them in a transaction. */
  readonly isTransaction?: true;
}

/** @param major of PostgreSQL. */
export function renderLogicalStatement(statement: LogicalStatement, major: number): LogicalSql {
  switch (statement.kind) {
    case "create-publication":
    case "set-publication":
    case "replace-publication":
    case "drop-publication":
      return { texts: publicationSql(statement), isTransaction: true };
    case "create-subscription": {
      const { subscription, source, publications, isEnabled, copiesData, hasSlot, isKept } = statement;
      const options = [
        `enabled = ${isEnabled}`,
        `copy_data = ${copiesData}`,
        `slot_name = ${literal(subscription)}`,
        ...(hasSlot ? ["create_slot = false"] : []),
        ...(isKept ? ["failover = true"] : []),
      ];
      const of = publications.map(identifier).join(", ");
      return {
        texts: [
          `CREATE SUBSCRIPTION ${identifier(subscription)} CONNECTION ${literal(source)} PUBLICATION ${of} WITH (${options.join(", ")})`,
        ],
      };
    }
    case "set-subscription": {
      const { source, publications, isEnabled, refreshes } = statement;
      const alter = `ALTER SUBSCRIPTION ${identifier(statement.subscription)}`;
      const of = (publications ?? []).map(identifier).join(", ");
      return {
        texts: [
          ...(source === undefined ? [] : [`${alter} CONNECTION ${literal(source)}`]),
          ...(isEnabled === undefined ? [] : [`${alter} ${isEnabled ? "ENABLE" : "DISABLE"}`]),
          ...(publications === undefined ? [] : [`${alter} SET PUBLICATION ${of} WITH (refresh = false)`]),
          ...(refreshes ? [`${alter} REFRESH PUBLICATION`] : []),
        ],
      };
    }
    case "drop-subscription": {
      const name = identifier(statement.subscription);
      const drop = `DROP SUBSCRIPTION ${name}`;
      if (statement.isDetached !== true) return { texts: [drop] };
      const alter = `ALTER SUBSCRIPTION ${name}`;
      return { texts: [`${alter} DISABLE`, `${alter} SET (slot_name = NONE)`, drop], isTransaction: true };
    }
    case "create-logical-slot": {
      const { slot, plugin } = statement;
      const isKept = major >= 17 ? ", false, false, true" : "";
      return {
        texts: [
          // Before the slot: a lost one must never be taken for one that was not created yet.
          `SELECT pg_replication_origin_create(${literal(slotMark(slot))})`,
          `SELECT pg_create_logical_replication_slot(${literal(slot)}, ${literal(plugin)}${isKept})`,
        ],
      };
    }
    case "drop-logical-slot": {
      const { slot, isMarked, isThere } = statement;
      return {
        texts: [
          ...(isThere ? [`SELECT pg_drop_replication_slot(${literal(slot)})`] : []),
          ...(isMarked ? [`SELECT pg_replication_origin_drop(${literal(slotMark(slot))})`] : []),
        ],
      };
    }
    default:
      return unreachable(statement);
  }
}
