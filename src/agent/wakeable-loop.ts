import type { Clock } from "../base/clock.ts";
import type { Consensus } from "../cluster/consensus.ts";

/** Why a sleep ended. Without a reason each wake-up would create an error with its stack, some hundred times a second. */
const WOKEN = "woken";

/**
 * A loop whose turn starts after an event, and at the latest after the time that the last turn asked for.
 *
 * Turns never overlap. All wake-ups during a turn lead to one more.
 */
export class WakeableLoop {
  readonly #clock: Clock;
  readonly #turn: () => Promise<number>;
  readonly #stop = new AbortController();
  #wake: AbortController = new AbortController();
  #ended: Promise<void> = Promise.resolve();
  #unsubscribe: () => void = () => {};

  /** `turn` does the work and resolves with the milliseconds until the next turn, if nothing wakes it earlier. */
  constructor(clock: Clock, turn: () => Promise<number>) {
    this.#clock = clock;
    this.#turn = turn;
  }

  start(): void {
    this.#ended = this.#run();
  }

  /** The same, and each change in consensus after which `describe` gives another text starts a turn. */
  startWith(consensus: Pick<Consensus, "onChange">, describe: () => string): void {
    let before = "";
    this.#unsubscribe = consensus.onChange(() => {
      const now = describe();
      if (now === before) return;
      before = now;
      this.wake();
    });
    this.start();
  }

  /** Starts another turn as soon as the present one has ended. */
  wake(): void {
    this.#wake.abort(WOKEN);
  }

  /** No turn starts after this. Resolves when the present one has ended. */
  async stop(): Promise<void> {
    this.#unsubscribe();
    this.#stop.abort(WOKEN);
    this.wake();
    await this.#ended;
  }

  async #run(): Promise<void> {
    while (!this.#stop.signal.aborted) {
      this.#wake = new AbortController();
      const delayMs = await this.#turn();
      if (this.#stop.signal.aborted) return;
      await this.#sleep(delayMs);
    }
  }

  async #sleep(delayMs: number): Promise<void> {
    const { signal } = this.#wake;
    if (signal.aborted) return;
    try {
      await this.#clock.sleep(delayMs, signal);
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }
}
