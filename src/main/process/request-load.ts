import type { Clock } from "../../base/clock.ts";

/** So many requests within so long are load. Load balancers and scrapers stay far below. */
const LOAD = { requests: 100, withinMs: 2_000 };

/**
 * @param tell hears after every hundred requests whether they were load.
 * @returns what to call for each request.
 */
export function watchRequestLoad(clock: Clock, tell: (isLoad: boolean) => void): () => void {
  let count = 0;
  let sinceMs = clock.nowMs();
  return () => {
    if (++count < LOAD.requests) return;
    const nowMs = clock.nowMs();
    tell(nowMs - sinceMs <= LOAD.withinMs);
    [count, sinceMs] = [0, nowMs];
  };
}
