/**
 * Measures how long a program has made no progress, from the kernel's CPU and I/O counters. These counters
 * also work while the program reports no progress itself, as during a recovery or a sync.
 */
import { activityFingerprintOf, groupActivityFingerprintOf } from "./own-processes.ts";

export class InactivityTimer {
  /** The program's pid, which is also the id of its process group. */
  readonly pid: number;
  readonly #checkIntervalMs: number;
  #activity: string | null = null;
  #activeAtMs: number;
  #checkedAtMs: number;

  /**
   * Starts measuring at `nowMs`.
   * @param checkIntervalMs the process table is read only after the program has reported no progress for this
   * long, and at most once in this interval.
   */
  constructor(pid: number, nowMs: number, checkIntervalMs: number) {
    this.pid = pid;
    this.#checkIntervalMs = checkIntervalMs;
    this.#activeAtMs = nowMs;
    this.#checkedAtMs = nowMs;
  }

  recordProgress(nowMs: number): void {
    this.#activeAtMs = nowMs;
    this.#checkedAtMs = nowMs;
  }

  /**
   * Returns how long the program had been inactive at the latest check.
   * @param children whether the activity of the program's child processes is included.
   */
  stillMs(nowMs: number, children: "count" | "ignored"): number {
    if (nowMs - this.#checkedAtMs >= this.#checkIntervalMs) {
      const activity =
        children === "count" ? groupActivityFingerprintOf(this.pid) : activityFingerprintOf(this.pid);
      if (activity !== this.#activity) this.#activeAtMs = nowMs;
      this.#activity = activity;
      this.#checkedAtMs = nowMs;
    }
    return Math.round(this.#checkedAtMs - this.#activeAtMs);
  }
}
