/** Measures how late this thread wakes up. A busy host or a long turn also delays its heartbeats. */

/** Ten seconds of a leader's wake-ups. */
const SAMPLES_MAX = 200;
/** With fewer samples the second largest means nothing. A follower at rest has one for each status of its member. */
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

  /** Adds a wake-up at `nowMs` that was planned `lateMs` earlier. */
  add(lateMs: number, nowMs: number, limitMs: number): void {
    this.#samples.push({ atMs: nowMs, lateMs: Math.max(0, lateMs) });
    if (this.#samples.length > SAMPLES_MAX) this.#samples.shift();
    if (lateMs > limitMs) this.#lastLateAtMs = nowMs;
    if (nowMs - this.#lastLateAtMs > WINDOW_MS || this.p99Ms(nowMs) <= limitMs) this.#lateSinceMs = null;
    else this.#lateSinceMs ??= nowMs;
  }

  /** 0 with too few samples. */
  p99Ms(nowMs: number): number {
    while (this.#samples[0] !== undefined && this.#samples[0].atMs < nowMs - WINDOW_MS) this.#samples.shift();
    if (this.#samples.length < SAMPLES_MIN) return 0;
    // Of up to 200 samples that is the second largest.
    let worst = 0;
    let second = 0;
    for (const { lateMs } of this.#samples) {
      if (lateMs > worst) {
        second = worst;
        worst = lateMs;
      } else if (lateMs > second) {
        second = lateMs;
      }
    }
    return second;
  }

  /** Since when the 99th percentile is above the limit. Null: it is not. */
  get lateSinceMs(): number | null {
    return this.#lateSinceMs;
  }
}
