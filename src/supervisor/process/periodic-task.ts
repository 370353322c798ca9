import type { Clock } from "../../base/clock.ts";

/**
 * The fraction of the interval after which `runIfDue` runs the task. It is well below 1, so that a call that
 * comes a little early does not leave the task to the next call.
 */
const DUE_INTERVAL_FRACTION = 0.55;
/** The multiple of the interval after which the task's own timer runs it. */
const OVERDUE_INTERVAL_FACTOR = 1.25;

/**
 * A periodic task that runs when the thread is awake anyway, to save wake-ups. The member's regular checks
 * wake the thread, and the task's owner then calls `runIfDue`. The task's own timer fires only if those calls
 * fail to come.
 */
export class PeriodicTask {
  /** The interval of the task. The task's owner may change it. */
  everyMs: number;
  readonly #work: () => void;
  readonly #clock: Pick<Clock, "nowMs">;
  #lastRunAtMs = 0;
  /** Null before the task is started, and after it is stopped. */
  #timer: Timer | null = null;

  constructor(intervalMs: number, clock: Pick<Clock, "nowMs">, work: () => void) {
    this.everyMs = intervalMs;
    this.#clock = clock;
    this.#work = work;
  }

  /** Runs the task now, and periodically from now on. */
  start(): void {
    this.stop();
    this.#lastRunAtMs = this.#clock.nowMs();
    this.#timer = setTimeout(() => this.start(), this.everyMs * OVERDUE_INTERVAL_FACTOR);
    this.#work();
  }

  /** Runs the task if it is started and due. */
  runIfDue(): void {
    if (
      this.#timer !== null &&
      this.#clock.nowMs() - this.#lastRunAtMs >= this.everyMs * DUE_INTERVAL_FRACTION
    )
      this.start();
  }

  stop(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
  }
}
