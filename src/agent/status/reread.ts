/**
 * Schedules the reading of data that rarely changes. The data is read again when a cheap change indicator has
 * changed, and otherwise only at a long interval.
 */
import type { MemberStatus } from "../../cluster/observation.ts";

/** The default interval, which catches a change that the indicator does not show. */
const REREAD_INTERVAL_MS = 60_000;

export class RereadSchedule {
  #lastRead: { readonly indicator: string; readonly atMs: number } | null = null;

  /**
   * Checks whether the data must be read again.
   * @param indicator the present indicator. If it is null, the reading is always due.
   */
  isDue(indicator: string | null, nowMs: number, intervalMs = REREAD_INTERVAL_MS): boolean {
    return (
      this.#lastRead === null ||
      this.#lastRead.indicator !== indicator ||
      nowMs - this.#lastRead.atMs >= intervalMs
    );
  }

  /**
   * Records a reading.
   * @param indicator the indicator from before the reading. If it is null, the reading stays due.
   */
  recordRead(indicator: string | null, nowMs: number): void {
    this.#lastRead = indicator === null ? null : { indicator, atMs: nowMs };
  }
}

/**
 * Returns a change indicator for the catalogs, which cannot change without WAL. Returns null if no server
 * reports its WAL position.
 */
export function walIndicatorOf(status: MemberStatus | null): string | null {
  const postgres = status?.postgres;
  if (postgres?.kind === "primary") return `${status?.instance} wrote ${postgres.writtenLsn}`;
  return postgres?.kind === "standby" ? `${status?.instance} replayed ${postgres.replayedLsn}` : null;
}
