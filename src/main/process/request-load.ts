import type { Clock } from "../../base/clock.ts";

/**
 * The API is under load if it gets this number of requests within this time. Load balancers and scrapers of
 * metrics stay far below that rate.
 */
const LOAD_THRESHOLD = { requests: 100, withinMs: 2_000 };

/**
 * Detects whether the API is under load.
 * @param onMeasured is called after every hundred requests, with whether they came fast enough to be load.
 * @returns the function to call for each request.
 */
export function watchRequestLoad(clock: Clock, onMeasured: (isLoad: boolean) => void): () => void {
  let count = 0;
  let sinceMs = clock.nowMs();
  return () => {
    if (++count < LOAD_THRESHOLD.requests) return;
    const nowMs = clock.nowMs();
    onMeasured(nowMs - sinceMs <= LOAD_THRESHOLD.withinMs);
    [count, sinceMs] = [0, nowMs];
  };
}
