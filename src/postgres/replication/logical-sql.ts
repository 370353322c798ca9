/** Writes changes of subscriptions and logical slots as SQL. */
import { unreachable } from "../../base/assert.ts";
import { slotMark } from "../../cluster/replication/logical-replication.ts";
import type { SlotStatement, SubscriptionStatement } from "../../cluster/replication/subscriptions.ts";
import { identifier, literal } from "../quote-sql.ts";
import { ownerChange, roleRemoval } from "./subscription-owner.ts";

export interface LogicalSql {
  /** One statement each, for the extended protocol. */
  readonly texts: readonly string[];
  /** All or none of them. Absent: PostgreSQL refuses them in a transaction. */
  readonly isTransaction?: true;
}

/** A new slot waits for all open transactions, as for a lock. One that is given up on a publisher may be left there. */
const PATIENT = ["SET lock_timeout = 0", "SET statement_timeout = 0"];
/** The next primary must know of the mark. */
const REPLICATED = "SET synchronous_commit = on";

/** @param major of PostgreSQL. */
export function renderLogicalStatement(
  statement: SubscriptionStatement | SlotStatement,
  major: number,
): LogicalSql {
  return "subscription" in statement ? ofSubscription(statement) : { texts: ofSlot(statement, major) };
}

/** From 17 on standbys get a copy of it. */
export function slotCreation(slot: string, plugin: string, major: number): readonly string[] {
  const isKept = major >= 17 ? ", false, false, true" : "";
  return [
    ...PATIENT,
    `SELECT pg_create_logical_replication_slot(${literal(slot)}, ${literal(plugin)}${isKept})`,
  ];
}

/** It fails while a consumer is connected. */
export function slotRemoval(slot: string): string {
  return `SELECT pg_drop_replication_slot(${literal(slot)})`;
}

function ofSlot(statement: SlotStatement, major: number): readonly string[] {
  const mark = literal(slotMark(statement.slot));
  // A look may come between the end of a creation and its mark, and then two sessions set it.
  const once = `BEGIN PERFORM pg_replication_origin_create(${mark}); EXCEPTION WHEN unique_violation THEN NULL; END`;
  const marking = [REPLICATED, `DO ${literal(once)}`];
  switch (statement.kind) {
    case "create-logical-slot":
      return [...slotCreation(statement.slot, statement.plugin, major), ...marking];
    case "mark-logical-slot":
      return marking;
    case "drop-logical-slot":
      return [
        ...(statement.isThere ? [slotRemoval(statement.slot)] : []),
        REPLICATED,
        `SELECT pg_replication_origin_drop(${mark})`,
      ];
    default:
      return unreachable(statement);
  }
}

function ofSubscription(statement: SubscriptionStatement): LogicalSql {
  const name = identifier(statement.subscription);
  const alter = `ALTER SUBSCRIPTION ${name}`;
  switch (statement.kind) {
    case "create-subscription": {
      const { source, publications, slot, isEnabled, copiesData, ownSource, isKept } = statement;
      const options = [
        `enabled = ${isEnabled}`,
        `copy_data = ${copiesData}`,
        `slot_name = ${literal(slot)}`,
        // The publisher never sends again what was confirmed.
        "synchronous_commit = on",
        ...(ownSource === null ? [] : ["create_slot = false"]),
        ...(isKept ? ["failover = true"] : []),
      ];
      const of = publications.map(identifier).join(", ");
      const create = `CREATE SUBSCRIPTION ${name} CONNECTION ${literal(source)} PUBLICATION ${of} WITH (${options.join(", ")})`;
      return { texts: [...PATIENT, create] };
    }
    case "set-subscription": {
      const { source, publications, isEnabled, isSafe, comment } = statement;
      const of = (publications ?? []).map(identifier).join(", ");
      const texts = [
        ...(source === undefined ? [] : [`${alter} CONNECTION ${literal(source)}`]),
        ...(isSafe === undefined ? [] : [`${alter} SET (synchronous_commit = on)`]),
        ...(publications === undefined ? [] : [`${alter} SET PUBLICATION ${of} WITH (refresh = false)`]),
        ...(isEnabled === undefined ? [] : [`${alter} ${isEnabled ? "ENABLE" : "DISABLE"}`]),
        ...(comment === undefined ? [] : [`COMMENT ON SUBSCRIPTION ${name} IS ${literal(comment)}`]),
      ];
      return { texts, isTransaction: true };
    }
    case "own-subscription":
      return { texts: ownerChange(statement), isTransaction: true };
    case "refresh-subscription":
      return { texts: [`${alter} REFRESH PUBLICATION`] };
    case "drop-subscription": {
      const drop = [`DROP SUBSCRIPTION ${name}`, roleRemoval(statement.subscription)];
      if (statement.isDetached !== true) return { texts: drop };
      return { texts: [`${alter} DISABLE`, `${alter} SET (slot_name = NONE)`, ...drop], isTransaction: true };
    }
    default:
      return unreachable(statement);
  }
}
