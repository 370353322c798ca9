/**
 * Measures how late this thread wakes up. A busy host or a long iteration of the event loop delays the Raft
 * heartbeats by the same time.
 */

/** Enough samples for ten seconds of a leader's wake-ups. */
const SAMPLES_MAX = 200;
/**
 * With fewer samples, the second largest delay is meaningless. An idle follower gets one sample for each
 * status that its member publishes.
 */
const SAMPLES_MIN = 4;
const WINDOW_MS = 10_000;

interface Sample {
  readonly atMs: number;
  readonly lateMs: number;
}

export class EventLoopDelay {
  readonly #samples: Sample[] = [];
  #lateSinceMs: number | null = null;
  #lastLateAtMs = Number.NEGATIVE_INFINITY;

  /**
   * Records a wake-up at `nowMs` that was `lateMs` late. `limitMs` is the delay above which the thread is
   * considered late.
   */
  add(lateMs: number, nowMs: number, limitMs: number): void {
    this.#samples.push({ atMs: nowMs, lateMs: Math.max(0, lateMs) });
    if (this.#samples.length > SAMPLES_MAX) this.#samples.shift();
    if (lateMs > limitMs) this.#lastLateAtMs = nowMs;
    if (nowMs - this.#lastLateAtMs > WINDOW_MS || this.p99Ms(nowMs) <= limitMs) this.#lateSinceMs = null;
    else this.#lateSinceMs ??= nowMs;
  }

  /** Returns the 99th percentile of the delays in the last ten seconds, or 0 if there are too few samples. */
  p99Ms(nowMs: number): number {
    while (this.#samples[0] !== undefined && this.#samples[0].atMs < nowMs - WINDOW_MS) this.#samples.shift();
    if (this.#samples.length < SAMPLES_MIN) return 0;
    // With at most 200 samples, the second largest delay stands for the 99th percentile.
    let largestMs = 0;
    let secondLargestMs = 0;
    for (const { lateMs } of this.#samples) {
      if (lateMs > largestMs) {
        secondLargestMs = largestMs;
        largestMs = lateMs;
      } else if (lateMs > secondLargestMs) {
        secondLargestMs = lateMs;
      }
    }
    return secondLargestMs;
  }

  /** Since when the 99th percentile has been above the limit. Null if it is not above the limit. */
  get lateSinceMs(): number | null {
    return this.#lateSinceMs;
  }
}
