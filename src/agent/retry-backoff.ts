const FIRST_DELAY_MS = 50;
const DELAY_MS_MAX = 10_000;
/**
 * A plan that failed after running at least this long is not repeated immediately, even if other plans ran in
 * between.
 */
const LONG_WORK_MS = 1_000;
const LONG_WORK_DELAY_MS_MAX = 10 * 60_000;
const REMEMBERED_FAILURES_MAX = 8;

interface Failure {
  readonly count: number;
  readonly untilMs: number;
  readonly why: string;
}

/**
 * Delays a plan that is decided again and again although it was carried out, because it has no effect. The
 * delay doubles from 50 ms to 10 s, and is reset when another plan is carried out.
 *
 * Long work that has failed, such as a clone without disk space, is delayed for longer than it took, and
 * twice as long after each further failure, up to ten minutes.
 */
export class RetryBackoff {
  readonly #failures = new Map<string, Failure>();
  #lastKey = "";
  #repeatCount = 0;
  #doneAtMs = 0;

  /**
   * Returns the milliseconds until a plan may be carried out again, or 0 if it may run now.
   * @param key identifies the plan by its actions (`planFingerprintOf`).
   */
  delayMs(key: string, nowMs: number): number {
    const failureDelayMs = Math.max(0, (this.#failures.get(key)?.untilMs ?? 0) - nowMs);
    if (key !== this.#lastKey) return failureDelayMs;
    const pauseMs = Math.min(FIRST_DELAY_MS * 2 ** (this.#repeatCount - 1), DELAY_MS_MAX);
    return Math.max(failureDelayMs, this.#doneAtMs + pauseMs - nowMs);
  }

  /**
   * Returns the error of the long work that this plan is delayed for. Null if the plan has not failed, or its
   * delay is over.
   */
  whyDelayed(key: string, nowMs: number): string | null {
    const failure = this.#failures.get(key);
    return failure === undefined || failure.untilMs <= nowMs ? null : failure.why;
  }

  /**
   * Records that the plan was carried out, and took `durationMs`. `why` is its error, or null if it
   * succeeded.
   */
  recordRun(key: string, nowMs: number, durationMs = 0, why: string | null = null): void {
    const count = (this.#failures.get(key)?.count ?? 0) + 1;
    this.#failures.delete(key);
    if (why !== null && durationMs >= LONG_WORK_MS) {
      const pauseMs = Math.min(durationMs * 2 ** count, LONG_WORK_DELAY_MS_MAX);
      this.#failures.set(key, { count, untilMs: nowMs + pauseMs, why });
      const [oldest] = this.#failures.keys();
      if (this.#failures.size > REMEMBERED_FAILURES_MAX && oldest !== undefined)
        this.#failures.delete(oldest);
    }
    this.#repeatCount = key === this.#lastKey ? this.#repeatCount + 1 : 1;
    this.#lastKey = key;
    this.#doneAtMs = nowMs;
  }
}
