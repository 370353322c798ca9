import type postgres from "postgres";
import type { Clock } from "../../base/clock.ts";
import { FREE_REPLAY_QUERY } from "../probe-query.ts";

/** How long a session takes to end that was told to, and replay to notice. */
const SESSION_END_MS = 5;

/** Ends a pause of replay, or the sessions that it waits for, one after the other. */
export async function freeReplay(
  sql: postgres.Sql,
  clock: Clock,
  onEnded: (session: string | null) => void,
): Promise<void> {
  for (;;) {
    const ended = await sql.unsafe<{ session: string | null }[]>(FREE_REPLAY_QUERY);
    for (const { session } of ended) onEnded(session);
    // After a pause of its own PostgreSQL shuts down.
    if (ended.every(({ session }) => session === null)) return;
    await clock.sleep(SESSION_END_MS);
    // Replay sleeps for up to a second before it looks whether they have ended; any signal wakes it.
    await sql.unsafe("SELECT pg_reload_conf()");
    await clock.sleep(SESSION_END_MS);
  }
}
