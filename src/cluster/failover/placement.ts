/**
 * The primary's preferred zone, and the record of its automatic failbacks to that zone
 * (`roadmap/0009-planned-switchovers.md`). Stored names call a failback a *return*.
 */

export interface PlacementSpec {
  readonly preferredZone: string;
  /**
   * How long a member in the preferred zone must have been ready for promotion before the primary fails back
   * to it. If absent, a failback happens only on request.
   */
  readonly returnAfterMs?: number;
}

/** The last failback that the leader has started, whatever its outcome. */
export interface FailbackRecord {
  readonly operationId: string;
  /** When the failback was started, by the leader's wall clock. */
  readonly atMs: number;
  /** How many failbacks were started in a row, each within `COUNT_RESET_AFTER_MS` of the previous one. */
  readonly count: number;
}

/** What a failback is waiting for. */
export interface FailbackWait {
  /** The reason for the wait, as a clause. */
  readonly why: string;
  /** When the wait ends, by the leader's wall clock. Absent if the passing of time does not end it. */
  readonly untilMs?: number;
  /**
   * Sentences about the unlogged rows and slots that the failback would or may lose. Absent if its impact is
   * not the obstacle.
   */
  readonly losses?: readonly string[];
}

/** The author that is recorded for the switchovers of an automatic failback. */
export const FAILBACK_AUTHOR = "preferred zone";

const FAILBACK_DELAY_MS_MIN = 60_000;
const FAILBACK_DELAY_MS_MAX = 6 * 3_600_000;
const COUNT_RESET_AFTER_MS = 2 * FAILBACK_DELAY_MS_MAX;

/** Returns the record after another failback has started. */
export function withFailback(
  lastFailback: FailbackRecord | undefined,
  operationId: string,
  atMs: number,
): FailbackRecord {
  const isRecent = lastFailback !== undefined && Math.abs(atMs - lastFailback.atMs) < COUNT_RESET_AFTER_MS;
  return { operationId, atMs, count: isRecent ? lastFailback.count + 1 : 1 };
}

/**
 * Returns the time before which no failback may start. The delay doubles with each failback, even a
 * successful one, so that a zone that keeps losing its primary gets it back less and less often. Null if
 * there was no failback, the delay is over, or the clock was set back by more than the delay.
 */
export function failbackDelayedUntilMs(
  lastFailback: FailbackRecord | undefined,
  afterMs: number,
  nowMs: number,
): number | null {
  if (lastFailback === undefined) return null;
  const delayMs = Math.min(
    FAILBACK_DELAY_MS_MAX,
    Math.max(FAILBACK_DELAY_MS_MIN, afterMs) * 2 ** (lastFailback.count - 1),
  );
  return Math.abs(nowMs - lastFailback.atMs) < delayMs ? lastFailback.atMs + delayMs : null;
}
