/**
 * Disables the subscriptions of restored data (`cluster/replication/paused-subscriptions.ts`). A replication
 * origin for each subscription records the pause, so every later primary knows why the subscription is
 * disabled. `pg_subscription` is shared by all databases, so one `UPDATE` reaches all subscriptions, which
 * `ALTER SUBSCRIPTION` cannot.
 */

import { err, ok, type Result } from "../../base/result.ts";
import { failureMessagesOf } from "../parameters/validate-config.ts";
import { runScratch, type ScratchServer } from "../scratch-server.ts";

/** The SQL expression for the name of the replication origin that records a subscription's pause. */
export const PAUSE_ORIGIN_NAME = "'guacamole_paused_' || pg_subscription.oid";

/**
 * Creates the replication origins and disables all subscriptions, in one transaction. The text is one line,
 * because a single-user server ends a command at a line break.
 */
export const PAUSE_SUBSCRIPTIONS_SQL = [
  `SELECT pg_replication_origin_create(${PAUSE_ORIGIN_NAME}) FROM pg_subscription WHERE ${PAUSE_ORIGIN_NAME} NOT IN (SELECT roname FROM pg_replication_origin)`,
  "UPDATE pg_subscription SET subenabled = false WHERE subenabled",
].join("; ");

/** The settings of a single-user server. They override the cluster's configuration. */
export const SINGLE_USER_SETTINGS = {
  synchronous_commit: "local",
  default_transaction_read_only: "off",
  search_path: "pg_catalog",
  statement_timeout: "0",
  // A prepared transaction may hold a lock on a subscription, and in single-user mode nobody could end that
  // transaction.
  lock_timeout: "10s",
};

/**
 * Pauses the subscriptions of a recovered copy, in single-user mode. The copy's server must have finished
 * recovery and shut down. The error says why the pause failed.
 */
export async function pauseSubscriptionsInCopy({
  singleUserOptions: scratch,
}: ScratchServer): Promise<Result<null, string>> {
  const result = await runScratch(
    { ...scratch, settings: { ...scratch.settings, ...SINGLE_USER_SETTINGS } },
    PAUSE_SUBSCRIPTIONS_SQL,
  );
  if (result.ok) return ok(null);
  return err(
    `its subscriptions could not be paused: ${failureMessagesOf(result.error.stderr) || result.error.message}`,
  );
}
