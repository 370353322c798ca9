import type postgres from "postgres";
import type { Clock } from "../../base/clock.ts";
import { UNBLOCK_REPLAY_QUERY } from "../probe-query.ts";

/** The time that a terminated session takes to exit, and that WAL replay takes to notice the exit. */
const SESSION_EXIT_MS = 5;

/**
 * Unblocks a standby's WAL replay: resumes paused replay, or terminates the sessions that replay waits for,
 * one after the other.
 * @param onEnded is called with a description of each terminated session, and with null for a pause that was
 * ended.
 */
export async function unblockWalReplay(
  sql: postgres.Sql,
  clock: Clock,
  onEnded: (session: string | null) => void,
): Promise<void> {
  for (;;) {
    const removedBlockers = await sql.unsafe<{ session: string | null }[]>(UNBLOCK_REPLAY_QUERY);
    for (const { session } of removedBlockers) onEnded(session);
    // No further query follows a resume. If PostgreSQL had paused replay by itself, it shuts down when replay
    // is resumed.
    if (removedBlockers.every(({ session }) => session === null)) return;
    await clock.sleep(SESSION_EXIT_MS);
    // Replay sleeps for up to a second before it checks whether the sessions have exited. Any signal wakes
    // it, and a reload sends one.
    await sql.unsafe("SELECT pg_reload_conf()");
    await clock.sleep(SESSION_EXIT_MS);
  }
}
