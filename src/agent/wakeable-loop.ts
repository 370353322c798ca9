import type { Clock } from "../base/clock.ts";
import type { Consensus } from "../cluster/consensus.ts";

/** Why a sleep ended. Without a reason each wake-up would create an error with its stack, some hundred times a second. */
const WOKEN = "woken";

/** What ends idleness is mostly a promotion, which has the processor and PostgreSQL to itself for so long. */
const SETTLE_MS = 500;

/** A loop has no work, and takes no turn before it has. */
export interface Idle {
  /** Whether it has. Asked at each change in consensus, the member's own status included, of a loop that listens. */
  readonly until: () => boolean;
  /** Absent: no timer is set. */
  readonly atMostMs?: number;
}

export const FOR_EVER: Idle = { until: () => false };

/** What a turn asks for: the milliseconds until the next one, or none for now. */
export type Pause = number | Idle;

/** Until the first beat that is at least `leastMs` away. Loops that sleep until a beat of the same pace share one wake-up of their thread. */
export function untilBeatMs(nowMs: number, paceMs: number, leastMs: number): number {
  return Math.ceil(Math.ceil((nowMs + leastMs) / paceMs) * paceMs - nowMs);
}

/**
 * A loop whose turn starts after an event, and at the latest after the time that the last turn asked for.
 *
 * Turns never overlap. All wake-ups during a turn lead to one more. An error ends the process, as it must in the member's loop and the
 * leader's: all others run in `side-loops.ts`.
 */
export class WakeableLoop {
  readonly #clock: Clock;
  readonly #turn: () => Promise<Pause>;
  readonly #stop = new AbortController();
  #wake: AbortController = new AbortController();
  #idle: { readonly until: () => boolean; readonly over: AbortController } | null = null;
  #later: AbortController | null = null;
  #ended: Promise<void> = Promise.resolve();
  #unsubscribe: () => void = () => {};

  /** `turn` does the work and resolves with the pause before the next turn, which a wake-up ends. */
  constructor(clock: Clock, turn: () => Promise<Pause>) {
    this.#clock = clock;
    this.#turn = turn;
  }

  start(): void {
    this.#ended = this.#run();
  }

  /** Each change in consensus after which `describe` gives another text starts a turn. */
  listen(consensus: Pick<Consensus, "onChange">, describe: () => string): void {
    let before = "";
    this.#unsubscribe = consensus.onChange(() => {
      if (this.#idle?.until() === true) this.#idle.over.abort(WOKEN);
      const now = describe();
      if (now === before) return;
      before = now;
      this.wake();
    });
  }

  /** Starts another turn as soon as the present one has ended. */
  wake(): void {
    this.#wake.abort(WOKEN);
    this.#idle?.over.abort(WOKEN);
  }

  /** The same after this time, unless a turn has begun by then. */
  wakeWithin(delayMs: number): void {
    if (this.#later !== null) return;
    const later = new AbortController();
    this.#later = later;
    void this.#sleep(delayMs, later).then(() => {
      if (!later.signal.aborted) this.wake();
    });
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
      this.#later?.abort(WOKEN);
      this.#later = null;
      const pause = await this.#turn();
      if (this.#stop.signal.aborted) return;
      await (typeof pause === "number" ? this.#sleep(pause) : this.#rest(pause));
    }
  }

  async #rest({ until, atMostMs }: Idle): Promise<void> {
    if (!this.#wake.signal.aborted && !until()) {
      const over = new AbortController();
      this.#idle = { until, over };
      await (atMostMs === undefined
        ? new Promise((resolve) => over.signal.addEventListener("abort", resolve))
        : this.#sleep(atMostMs, over));
      this.#idle = null;
      if (!over.signal.aborted) return;
    }
    await this.#sleep(SETTLE_MS);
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
