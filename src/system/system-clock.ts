import type { Clock } from "../base/clock.ts";

/** The real time. It is monotonic, from `performance`; `Bun.nanoseconds` gives all threads of a process the same origin. */
export const systemClock: Clock = {
  nowMs: () => Bun.nanoseconds() / 1e6,
  wallMs: () => Date.now(),
  sleep: (durationMs, signal) =>
    new Promise((resolve, reject) => {
      if (signal?.aborted) {
        reject(signal.reason);
        return;
      }
      const onAbort = () => {
        clearTimeout(timer);
        reject(signal?.reason);
      };
      const timer = setTimeout(() => {
        signal?.removeEventListener("abort", onAbort);
        resolve();
      }, durationMs);
      signal?.addEventListener("abort", onAbort, { once: true });
    }),
};
