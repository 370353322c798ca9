/** Renders changes of subscriptions and logical slots as SQL. */
import { unreachable } from "../../base/assert.ts";
import { slotCreationOriginOf } from "../../cluster/replication/logical-replication.ts";
import type { SlotStatement, SubscriptionStatement } from "../../cluster/replication/subscriptions.ts";
import { quoteSqlIdentifier, quoteSqlLiteral } from "../quote-sql.ts";
import { changeSubscriptionOwnerSql, dropSubscriptionRoleSql } from "./subscription-owner.ts";

export interface LogicalSql {
  /** The statements. Each text is a single statement, as the extended query protocol requires. */
  readonly texts: readonly string[];
  /**
   * True if the statements must run in one transaction. If absent, they run one by one, because PostgreSQL
   * refuses some of them in a transaction.
   */
  readonly isTransaction?: true;
}

/**
 * Turns the timeouts off for the creation of a slot. A new slot waits for all open transactions, in the same
 * way as for a lock. If the creation is cancelled, the slot may remain on the publisher.
 */
const DISABLE_TIMEOUTS = ["SET lock_timeout = 0", "SET statement_timeout = 0"];
/**
 * Makes the next commit wait for the synchronous standbys, because the next primary must have the replication
 * origin that records a slot's creation.
 */
const SET_SYNCHRONOUS_COMMIT = "SET synchronous_commit = on";

/** Renders one change of a subscription or a logical slot. @param major the major version of PostgreSQL. */
export function renderLogicalStatement(
  statement: SubscriptionStatement | SlotStatement,
  major: number,
): LogicalSql {
  return "subscription" in statement
    ? renderSubscriptionStatement(statement)
    : { texts: renderSlotStatement(statement, major) };
}

/**
 * Returns the statements that create a logical slot. From PostgreSQL 17 on it is a failover slot, which
 * standbys synchronize.
 */
export function createLogicalSlotSql(slot: string, plugin: string, major: number): readonly string[] {
  const failoverArguments = major >= 17 ? ", false, false, true" : "";
  return [
    ...DISABLE_TIMEOUTS,
    `SELECT pg_create_logical_replication_slot(${quoteSqlLiteral(slot)}, ${quoteSqlLiteral(plugin)}${failoverArguments})`,
  ];
}

/** Returns the statement that drops a slot. The statement fails while a consumer is connected. */
export function dropSlotSql(slot: string): string {
  return `SELECT pg_drop_replication_slot(${quoteSqlLiteral(slot)})`;
}

function renderSlotStatement(statement: SlotStatement, major: number): readonly string[] {
  const originName = quoteSqlLiteral(slotCreationOriginOf(statement.slot));
  // The replication origin may exist already. guacamole may read the catalog after the slot is created but
  // before its origin is, and then two sessions create the origin.
  const createOriginIfMissing = `BEGIN PERFORM pg_replication_origin_create(${originName}); EXCEPTION WHEN unique_violation THEN NULL; END`;
  const originStatements = [SET_SYNCHRONOUS_COMMIT, `DO ${quoteSqlLiteral(createOriginIfMissing)}`];
  switch (statement.kind) {
    case "create-logical-slot":
      return [...createLogicalSlotSql(statement.slot, statement.plugin, major), ...originStatements];
    case "mark-logical-slot":
      return originStatements;
    case "drop-logical-slot":
      return [
        ...(statement.isThere ? [dropSlotSql(statement.slot)] : []),
        SET_SYNCHRONOUS_COMMIT,
        `SELECT pg_replication_origin_drop(${originName})`,
      ];
    default:
      return unreachable(statement);
  }
}

function renderSubscriptionStatement(statement: SubscriptionStatement): LogicalSql {
  const name = quoteSqlIdentifier(statement.subscription);
  const alter = `ALTER SUBSCRIPTION ${name}`;
  switch (statement.kind) {
    case "create-subscription": {
      const { source, publications, slot, isEnabled, copiesData, ownSource, isKept } = statement;
      const options = [
        `enabled = ${isEnabled}`,
        `copy_data = ${copiesData}`,
        `slot_name = ${quoteSqlLiteral(slot)}`,
        // The subscription must confirm only what the synchronous standbys have, because a publisher never
        // resends a confirmed change.
        "synchronous_commit = on",
        ...(ownSource === null ? [] : ["create_slot = false"]),
        ...(isKept ? ["failover = true"] : []),
      ];
      const publicationList = publications.map(quoteSqlIdentifier).join(", ");
      const create = `CREATE SUBSCRIPTION ${name} CONNECTION ${quoteSqlLiteral(source)} PUBLICATION ${publicationList} WITH (${options.join(", ")})`;
      return { texts: [...DISABLE_TIMEOUTS, create] };
    }
    case "set-subscription": {
      const { source, publications, isEnabled, isSafe, comment } = statement;
      const publicationList = (publications ?? []).map(quoteSqlIdentifier).join(", ");
      const texts = [
        ...(source === undefined ? [] : [`${alter} CONNECTION ${quoteSqlLiteral(source)}`]),
        ...(isSafe === undefined ? [] : [`${alter} SET (synchronous_commit = on)`]),
        ...(publications === undefined
          ? []
          : [`${alter} SET PUBLICATION ${publicationList} WITH (refresh = false)`]),
        ...(isEnabled === undefined ? [] : [`${alter} ${isEnabled ? "ENABLE" : "DISABLE"}`]),
        ...(comment === undefined ? [] : [`COMMENT ON SUBSCRIPTION ${name} IS ${quoteSqlLiteral(comment)}`]),
      ];
      return { texts, isTransaction: true };
    }
    case "own-subscription":
      return { texts: changeSubscriptionOwnerSql(statement), isTransaction: true };
    case "refresh-subscription":
      return { texts: [`${alter} REFRESH PUBLICATION`] };
    case "drop-subscription": {
      const drop = [`DROP SUBSCRIPTION ${name}`, dropSubscriptionRoleSql(statement.subscription)];
      if (statement.isDetached !== true) return { texts: drop };
      return { texts: [`${alter} DISABLE`, `${alter} SET (slot_name = NONE)`, ...drop], isTransaction: true };
    }
    default:
      return unreachable(statement);
  }
}
