/**
 * Pauses subscriptions on a running primary after a restore, and lists those that are still paused.
 * `pause-subscriptions.ts` has the statements, and pauses subscriptions in a recovered copy.
 */
import type postgres from "postgres";
import {
  APPLIED_PAUSE_ORIGIN_PREFIX,
  appliedPauseOriginOf,
  type RestorePause,
  type SubscriptionRef,
} from "../../cluster/replication/paused-subscriptions.ts";
import { PAUSE_ORIGIN_NAME, PAUSE_SUBSCRIPTIONS_SQL } from "./pause-subscriptions.ts";

/**
 * Drops the replication origins that record a pause, for subscriptions that somebody has enabled or dropped
 * since.
 */
const DROP_STALE_PAUSE_ORIGINS = `
  SELECT pg_replication_origin_drop(roname) FROM pg_replication_origin
  WHERE starts_with(roname, 'guacamole_paused_') AND roname NOT IN (SELECT ${PAUSE_ORIGIN_NAME} FROM pg_subscription WHERE NOT subenabled)`;

const PAUSED_SUBSCRIPTIONS_QUERY = `
  SELECT datname AS database, subname AS name
  FROM pg_subscription JOIN pg_database ON pg_database.oid = subdbid JOIN pg_replication_origin ON roname = ${PAUSE_ORIGIN_NAME}
  WHERE NOT subenabled ORDER BY datname, subname`;

/**
 * Returns the subscriptions on a primary that are still paused. Restored data that needed no recovery never
 * went through `pauseSubscriptionsInCopy`, so this function also pauses the subscriptions, once for each
 * restore. Rejects with PostgreSQL's message.
 *
 * @param pause the pause of the latest restore. Null if no restore is known.
 */
export async function pauseAndListSubscriptions(
  sql: postgres.Sql,
  pause: RestorePause | null,
): Promise<readonly SubscriptionRef[]> {
  if (pause !== null) await applyRestorePauseOnce(sql, pause);
  await sql.unsafe(DROP_STALE_PAUSE_ORIGINS);
  return [...(await sql.unsafe<SubscriptionRef[]>(PAUSED_SUBSCRIPTIONS_QUERY))];
}

/**
 * Drops the logical slots that `pause` lists and disables all subscriptions, unless that was already done on
 * this data for the same restore. The replication origin that records the pause as done is created in the
 * transaction that disables the subscriptions, so a failover loses both or neither.
 */
async function applyRestorePauseOnce(sql: postgres.Sql, pause: RestorePause): Promise<void> {
  const { slots = [], slotsSinceMs = Number.POSITIVE_INFINITY } = pause;
  const doneOrigin = appliedPauseOriginOf(pause);
  const doneOrigins = await sql.unsafe<{ roname: string }[]>(
    `SELECT roname FROM pg_replication_origin WHERE starts_with(roname, '${APPLIED_PAUSE_ORIGIN_PREFIX}')`,
  );
  if (doneOrigins.some(({ roname }) => roname === doneOrigin)) return;
  const hasDroppedSlots = doneOrigins.some(({ roname }) => Number(roname.split("_").at(-1)) >= slotsSinceMs);
  if (slots.length > 0 && !hasDroppedSlots) await dropSlots(sql, slots);
  await sql.unsafe(`
    ${PAUSE_SUBSCRIPTIONS_SQL};
    SELECT pg_replication_origin_drop(roname) FROM pg_replication_origin WHERE starts_with(roname, '${APPLIED_PAUSE_ORIGIN_PREFIX}');
    SELECT pg_replication_origin_create('${doneOrigin}')`);
  // A worker that has already started, and is copying a table, would notice the pause only after the copy.
  await sql.unsafe("SELECT pg_terminate_backend(pid) FROM pg_stat_subscription WHERE pid IS NOT NULL");
}

/**
 * Drops each of the logical slots in `$1`, or terminates its WAL sender if the slot is in use. A slot in use
 * cannot be dropped, and its consumer reconnects at once, so the statement is repeated quickly.
 */
const TERMINATE_OR_DROP_SLOTS = `
  SELECT CASE WHEN active THEN pg_terminate_backend(active_pid)::text ELSE pg_drop_replication_slot(slot_name)::text END
  FROM pg_replication_slots WHERE slot_type = 'logical' AND slot_name = ANY (string_to_array($1, ','))`;
const DROP_ATTEMPTS_MAX = 500;

async function dropSlots(sql: postgres.Sql, slots: readonly string[]): Promise<void> {
  for (let attempts = 0; attempts < DROP_ATTEMPTS_MAX; attempts++) {
    if ((await sql.unsafe(TERMINATE_OR_DROP_SLOTS, [slots.join()])).length === 0) return;
    await sql.unsafe("SELECT pg_sleep(0.005)");
  }
  throw new Error(`one of these logical slots is still in use: ${slots.join(", ")}`);
}
