/** Runs the check of the connections about once a second, if possible when the thread is awake anyway. */
import { CONNECTION_CHECK_INTERVAL_MS } from "./connection.ts";

/**
 * A check may run this much early. The timer fires this much late, so that another wake-up of the thread
 * usually comes first.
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
