/** Limits repeated messages in the log, so that a misconfigured member cannot fill it. */

const REPEAT_MS = 60_000;
/**
 * More distinct messages than this suggest an attack. The limiter then forgets all of them, so that its
 * memory is bounded.
 */
const KEPT_MAX = 256;

export class LogLimiter {
  readonly #saidAtMs = new Map<string, number>();

  /** Returns true if the message should be logged, because it was not logged within the last `REPEAT_MS`. */
  isNew(who: string, reason: string, nowMs: number): boolean {
    const key = `${who} ${reason}`;
    const saidAtMs = this.#saidAtMs.get(key);
    if (saidAtMs !== undefined && nowMs - saidAtMs < REPEAT_MS) return false;
    if (this.#saidAtMs.size >= KEPT_MAX) this.#saidAtMs.clear();
    this.#saidAtMs.set(key, nowMs);
    return true;
  }
}
