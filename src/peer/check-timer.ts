/**
 * Runs the liveness check of the connections between members about once a second, if possible when the thread
 * is awake anyway.
 */
import { CONNECTION_CHECK_INTERVAL_MS } from "./connection.ts";

/**
 * A connection check may run early by this margin. The timer fires late by the same margin, so that another
 * wake-up of the thread usually runs the check first.
 */
const LEEWAY_MS = 40;

export class ConnectionCheckTimer {
  readonly #check: () => void;
  readonly #timer: ReturnType<typeof setInterval>;
  #checkedAtMs = performance.now();

  constructor(check: () => void) {
    this.#check = check;
    this.#timer = setInterval(() => this.runIfDue(), CONNECTION_CHECK_INTERVAL_MS + LEEWAY_MS);
  }

  /** Runs the check if it is due. Call this when the thread is awake anyway. */
  runIfDue(): void {
    const nowMs = performance.now();
    if (nowMs - this.#checkedAtMs < CONNECTION_CHECK_INTERVAL_MS - LEEWAY_MS) return;
    this.#checkedAtMs = nowMs;
    this.#timer.refresh();
    this.#check();
  }

  stop(): void {
    clearInterval(this.#timer);
  }
}
