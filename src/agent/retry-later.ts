const FIRST_MS = 50;
const LAST_MS = 10_000;
/**
 * A plan that failed after running at least this long is not repeated immediately, even if other plans ran in
 * between.
 */
const LONG_MS = 1_000;
const LONG_PAUSE_MS_MAX = 10 * 60_000;
const FAILURES_MAX = 8;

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
export class RetryLater {
  readonly #failures = new Map<string, Failure>();
  #key = "";
  #count = 0;
  #doneAtMs = 0;

  /**
   * Returns the milliseconds until the plan with this key may be carried out again, or 0 if it may run now.
   */
  delayMs(key: string, nowMs: number): number {
    const failedMs = Math.max(0, (this.#failures.get(key)?.untilMs ?? 0) - nowMs);
    if (key !== this.#key) return failedMs;
    const pauseMs = Math.min(FIRST_MS * 2 ** (this.#count - 1), LAST_MS);
    return Math.max(failedMs, this.#doneAtMs + pauseMs - nowMs);
  }

  /**
   * Returns the error of the long work that this plan is delayed for. Null if the plan has not failed, or its
   * delay is over.
   */
  whyHeld(key: string, nowMs: number): string | null {
    const failure = this.#failures.get(key);
    return failure === undefined || failure.untilMs <= nowMs ? null : failure.why;
  }

  /**
   * Records that the plan was carried out, and took `durationMs`. `why` is its error, or null if it
   * succeeded.
   */
  done(key: string, nowMs: number, durationMs = 0, why: string | null = null): void {
    const count = (this.#failures.get(key)?.count ?? 0) + 1;
    this.#failures.delete(key);
    if (why !== null && durationMs >= LONG_MS) {
      const pauseMs = Math.min(durationMs * 2 ** count, LONG_PAUSE_MS_MAX);
      this.#failures.set(key, { count, untilMs: nowMs + pauseMs, why });
      const [oldest] = this.#failures.keys();
      if (this.#failures.size > FAILURES_MAX && oldest !== undefined) this.#failures.delete(oldest);
    }
    this.#count = key === this.#key ? this.#count + 1 : 1;
    this.#key = key;
    this.#doneAtMs = nowMs;
  }
}
