import type { Clock } from "../base/clock.ts";
import type { Consensus } from "../cluster/consensus.ts";

/**
 * The abort reason with which a sleep is interrupted. Without a reason, each wake-up would create an error
 * with a stack trace, some hundred times a second.
 */
const WOKEN = "woken";

/**
 * The delay between the end of a loop's idle state and its next iteration. What ends the idle state is mostly
 * a promotion, which gets the processor and PostgreSQL to itself for this long.
 */
const RESUME_DELAY_MS = 500;

/**
 * The result of an iteration that has found no work. The loop runs no iteration until there is work again.
 */
export interface Idle {
  /**
   * Returns whether the loop has work again. If the loop listens to consensus, this is called at each change,
   * including each new status of this member.
   */
  readonly until: () => boolean;
  /** The longest time for which the loop stays idle. If absent, no timer is set. */
  readonly atMostMs?: number;
}

export const IDLE_FOREVER: Idle = { until: () => false };

/**
 * The result of an iteration: the milliseconds until the next iteration, or `Idle` if none is needed for now.
 */
export type IterationPause = number | Idle;

/**
 * Returns the time until the first multiple of `intervalMs` that is at least `minimumMs` away. Loops that
 * align their sleep to the same interval share one wake-up of their thread.
 */
export function untilAlignedTickMs(nowMs: number, intervalMs: number, minimumMs: number): number {
  return Math.ceil(Math.ceil((nowMs + minimumMs) / intervalMs) * intervalMs - nowMs);
}

/**
 * A loop that runs an iteration after each wake-up, and at the latest after the pause that the last iteration
 * returned.
 *
 * Iterations never overlap. All wake-ups during an iteration cause one more iteration. An error terminates
 * the process, as it must in the member's loop and the leader's loop. All other loops run in `side-loops.ts`,
 * which catches their errors.
 */
export class WakeableLoop {
  readonly #clock: Clock;
  readonly #iterate: () => Promise<IterationPause>;
  readonly #stop = new AbortController();
  #wake: AbortController = new AbortController();
  #idle: { readonly until: () => boolean; readonly over: AbortController } | null = null;
  #delayedWake: AbortController | null = null;
  #finished: Promise<void> = Promise.resolve();
  #unsubscribe: () => void = () => {};

  /**
   * `iterate` runs one iteration, and resolves with the pause before the next one. A wake-up cuts that pause
   * short.
   */
  constructor(clock: Clock, iterate: () => Promise<IterationPause>) {
    this.#clock = clock;
    this.#iterate = iterate;
  }

  start(): void {
    this.#finished = this.#run();
  }

  /**
   * Subscribes to consensus. Each change after which `wakeKey` returns a different string starts an
   * iteration.
   */
  listen(consensus: Pick<Consensus, "onChange">, wakeKey: () => string): void {
    let previousKey = "";
    this.#unsubscribe = consensus.onChange(() => {
      if (this.#idle?.until() === true) this.#idle.over.abort(WOKEN);
      const currentKey = wakeKey();
      if (currentKey === previousKey) return;
      previousKey = currentKey;
      this.wake();
    });
  }

  /** Starts another iteration as soon as the current one has finished. */
  wake(): void {
    this.#wake.abort(WOKEN);
    this.#idle?.over.abort(WOKEN);
  }

  /** Wakes the loop after `delayMs`, unless an iteration has started by then. */
  wakeWithin(delayMs: number): void {
    if (this.#delayedWake !== null) return;
    const delayedWake = new AbortController();
    this.#delayedWake = delayedWake;
    void this.#sleep(delayMs, delayedWake).then(() => {
      if (!delayedWake.signal.aborted) this.wake();
    });
  }

  /**
   * Stops the loop, so that no further iteration starts. Resolves when the current iteration has finished.
   */
  async stop(): Promise<void> {
    this.#unsubscribe();
    this.#stop.abort(WOKEN);
    this.wake();
    await this.#finished;
  }

  async #run(): Promise<void> {
    while (!this.#stop.signal.aborted) {
      this.#wake = new AbortController();
      this.#delayedWake?.abort(WOKEN);
      this.#delayedWake = null;
      const pause = await this.#iterate();
      if (this.#stop.signal.aborted) return;
      await (typeof pause === "number" ? this.#sleep(pause) : this.#waitWhileIdle(pause));
    }
  }

  async #waitWhileIdle({ until, atMostMs }: Idle): Promise<void> {
    if (!this.#wake.signal.aborted && !until()) {
      const over = new AbortController();
      this.#idle = { until, over };
      await (atMostMs === undefined
        ? new Promise((resolve) => over.signal.addEventListener("abort", resolve))
        : this.#sleep(atMostMs, over));
      this.#idle = null;
      if (!over.signal.aborted) return;
    }
    await this.#sleep(RESUME_DELAY_MS);
  }

  async #sleep(delayMs: number, { signal } = this.#wake): Promise<void> {
    if (signal.aborted) return;
    try {
      await this.#clock.sleep(delayMs, signal);
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }
}
