/** Runs a look about once a second, if possible in a wake-up that the thread has anyway. */
import { LOOK_EVERY_MS } from "./connection.ts";

/** A look may be so much early, and its timer is so much late. */
const LEEWAY_MS = 40;

export class LookTimer {
  readonly #look: () => void;
  readonly #timer: ReturnType<typeof setInterval>;
  #lookedAtMs = performance.now();

  constructor(look: () => void) {
    this.#look = look;
    this.#timer = setInterval(() => this.offer(), LOOK_EVERY_MS + LEEWAY_MS);
  }

  /** The thread is awake. */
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
