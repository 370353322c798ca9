/** Runs the check of the connections about once a second, if possible when the thread is awake anyway. */
import { LOOK_EVERY_MS } from "./connection.ts";

/**
 * A check may run this much early. The timer fires this much late, so that another wake-up of the thread
 * usually comes first.
 */
const LEEWAY_MS = 40;

export class LookTimer {
  readonly #look: () => void;
  readonly #timer: ReturnType<typeof setInterval>;
  #lookedAtMs = performance.now();

  constructor(look: () => void) {
    this.#look = look;
    this.#timer = setInterval(() => this.offer(), LOOK_EVERY_MS + LEEWAY_MS);
  }

  /** Runs the check if it is due. Call this when the thread is awake anyway. */
  offer(): void {
    const nowMs = performance.now();
    if (nowMs - this.#lookedAtMs < LOOK_EVERY_MS - LEEWAY_MS) return;
    this.#lookedAtMs = nowMs;
    this.#timer.refresh();
    this.#look();
  }

  stop(): void {
    clearInterval(this.#timer);
  }
}
