/**
 * Schedules the reading of data that rarely changes. The data is read again when a cheap change indicator has
 * changed, and otherwise only at a long interval.
 */
import type { MemberStatus } from "../../cluster/observation.ts";

/** The default interval, which catches a change that the indicator does not show. */
const ANYWAY_MS = 60_000;

export class Reread {
  #last: { readonly sign: string; readonly atMs: number } | null = null;

  /**
   * Checks whether the data must be read again.
   * @param sign the present indicator. If it is null, the reading is always due.
   */
  isDue(sign: string | null, nowMs: number, anywayMs = ANYWAY_MS): boolean {
    return this.#last === null || this.#last.sign !== sign || nowMs - this.#last.atMs >= anywayMs;
  }

  /**
   * Records a reading.
   * @param sign the indicator from before the reading. If it is null, the reading stays due.
   */
  note(sign: string | null, nowMs: number): void {
    this.#last = sign === null ? null : { sign, atMs: nowMs };
  }
}

/**
 * Returns a change indicator for the catalogs, which cannot change without WAL. Returns null if no server
 * reports its WAL position.
 */
export function walSignOf(status: MemberStatus | null): string | null {
  const postgres = status?.postgres;
  if (postgres?.kind === "primary") return `${status?.instance} wrote ${postgres.writtenLsn}`;
  return postgres?.kind === "standby" ? `${status?.instance} replayed ${postgres.replayedLsn}` : null;
}
