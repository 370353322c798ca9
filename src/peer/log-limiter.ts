/** Limits repeated messages in the log, so that a misconfigured member cannot fill it. */

const REPEAT_INTERVAL_MS = 60_000;
/**
 * More distinct messages than this suggest an attack. The limiter then forgets all of them, so that its
 * memory is bounded.
 */
const TRACKED_MESSAGES_MAX = 256;

export class LogLimiter {
  readonly #loggedAtMs = new Map<string, number>();

  /**
   * Returns true if the message should be logged, because it was not logged within the last
   * `REPEAT_INTERVAL_MS`.
   */
  isNew(source: string, reason: string, nowMs: number): boolean {
    const key = `${source} ${reason}`;
    const loggedAtMs = this.#loggedAtMs.get(key);
    if (loggedAtMs !== undefined && nowMs - loggedAtMs < REPEAT_INTERVAL_MS) return false;
    if (this.#loggedAtMs.size >= TRACKED_MESSAGES_MAX) this.#loggedAtMs.clear();
    this.#loggedAtMs.set(key, nowMs);
    return true;
  }
}
