/**
 * The source of time. The running program uses `systemClock`. Tests and the simulator substitute their own
 * clocks.
 */
export interface Clock {
  /**
   * Returns monotonic milliseconds since an arbitrary start, for durations and deadlines. The value never
   * decreases.
   */
  nowMs(): number;
  /**
   * Returns the milliseconds since 1970, to show to people and to compare with times that people have set.
   * Never use the wall clock for a duration or a deadline.
   */
  wallMs(): number;
  /** Resolves after `durationMs`. Rejects with the signal's reason if the signal is aborted first. */
  sleep(durationMs: number, signal?: AbortSignal): Promise<void>;
}
