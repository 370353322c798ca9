/**
 * Disables the subscriptions of restored data (`cluster/replication/paused-subscriptions.ts`). Each gets a replication origin as a mark, so every later
 * primary knows why. `pg_subscription` is shared by all databases: unlike ALTER SUBSCRIPTION, one UPDATE reaches them all.
 */

import { err, ok, type Result } from "../../base/result.ts";
import { saidOf } from "../parameters/try-config.ts";
import { runScratch, type ScratchServer } from "../scratch-server.ts";

/** The name of a subscription's mark, as SQL. */
export const MARK = "'guacamole_paused_' || pg_subscription.oid";

/** One transaction, on one line: a single-user server ends a command there. */
export const PAUSE = [
  `SELECT pg_replication_origin_create(${MARK}) FROM pg_subscription WHERE ${MARK} NOT IN (SELECT roname FROM pg_replication_origin)`,
  "UPDATE pg_subscription SET subenabled = false WHERE subenabled",
].join("; ");

/** Whatever the cluster's configuration says. */
export const ALONE = {
  synchronous_commit: "local",
  default_transaction_read_only: "off",
  search_path: "pg_catalog",
  statement_timeout: "0",
  // A prepared transaction may hold a subscription, and nobody could end it.
  lock_timeout: "10s",
};

/** After a server has ended its recovery, and was shut down. The error says why it failed. */
export async function pauseInCopy({ scratch }: ScratchServer): Promise<Result<null, string>> {
  const paused = await runScratch({ ...scratch, settings: { ...scratch.settings, ...ALONE } }, PAUSE);
  if (paused.ok) return ok(null);
  return err(`its subscriptions could not be paused: ${saidOf(paused.error.stderr) || paused.error.message}`);
}
