import type { Clock } from "../../base/clock.ts";

/** Of the interval: after so much an offer is taken, so that one which comes a little early does not wait for the next. */
const DUE_SHARE = 0.55;
const OVERDUE_SHARE = 1.25;

/** Regular work that is done when the thread is awake anyway, which the member's looks see to. Its timer rings only if they stay away. */
export class Chore {
  /** Its owner may change it. */
  everyMs: number;
  readonly #work: () => void;
  readonly #clock: Pick<Clock, "nowMs">;
  #doneAtMs = 0;
  /** Null: it is not started, or stopped. */
  #timer: Timer | null = null;

  constructor(everyMs: number, clock: Pick<Clock, "nowMs">, work: () => void) {
    this.everyMs = everyMs;
    this.#clock = clock;
    this.#work = work;
  }

  /** Does it now, and from now on. */
  start(): void {
    this.stop();
    this.#doneAtMs = this.#clock.nowMs();
    this.#timer = setTimeout(() => this.start(), this.everyMs * OVERDUE_SHARE);
    this.#work();
  }

  /** Does it if it is due. */
  offer(): void {
    if (this.#timer !== null && this.#clock.nowMs() - this.#doneAtMs >= this.everyMs * DUE_SHARE)
      this.start();
  }

  stop(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
  }
}
