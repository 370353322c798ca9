/**
 * Tracks the longest duration that was measured in the last ten seconds, and how many durations exceeded a
 * limit.
 */

const BUCKET_MS = 1000;
const BUCKET_COUNT = 10;

/** How long a measurement remains in the window. */
export const SLIDING_WINDOW_MS = BUCKET_MS * BUCKET_COUNT;

interface Bucket {
  number: number;
  worstMs: number;
  count: number;
  slowCount: number;
}

export class SlidingMax {
  readonly #slowMs: number;
  readonly #buckets: Bucket[] = [];

  /** @param slowMs the duration above which a measurement is counted as slow. */
  constructor(slowMs: number) {
    this.#slowMs = slowMs;
  }

  add(durationMs: number, nowMs: number): void {
    const number = Math.floor(nowMs / BUCKET_MS);
    let bucket = this.#buckets.at(-1);
    if (bucket === undefined || bucket.number < number) {
      bucket = { number, worstMs: 0, count: 0, slowCount: 0 };
      this.#buckets.push(bucket);
      if (this.#buckets.length > BUCKET_COUNT) this.#buckets.shift();
    }
    bucket.worstMs = Math.max(bucket.worstMs, durationMs);
    bucket.count += 1;
    if (durationMs > this.#slowMs) bucket.slowCount += 1;
  }

  /** Returns the longest duration in the window, or 0 if there is no measurement. */
  worstMs(nowMs: number): number {
    return this.#recentBuckets(nowMs).reduce((worst, bucket) => Math.max(worst, bucket.worstMs), 0);
  }

  slowCount(nowMs: number): number {
    return this.#recentBuckets(nowMs).reduce((sum, bucket) => sum + bucket.slowCount, 0);
  }

  count(nowMs: number): number {
    return this.#recentBuckets(nowMs).reduce((sum, bucket) => sum + bucket.count, 0);
  }

  #recentBuckets(nowMs: number): readonly Bucket[] {
    const lastExpiredNumber = Math.floor(nowMs / BUCKET_MS) - BUCKET_COUNT;
    return this.#buckets.filter(({ number }) => number > lastExpiredNumber);
  }
}
