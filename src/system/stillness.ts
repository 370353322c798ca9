/**
 * Measures how long a program has made no progress, from the kernel's CPU and I/O counters. These counters
 * also work while the program reports no progress itself, as during a recovery or a sync.
 */
import { activityOf, activityOfGroup } from "./own-processes.ts";

export class Stillness {
  /** The program's pid, which is also the id of its process group. */
  readonly pid: number;
  readonly #lookMs: number;
  #activity: string | null = null;
  #movedAtMs: number;
  #lookedAtMs: number;

  /**
   * Starts measuring at `nowMs`.
   * @param lookMs the process table is read only after the program has reported no progress for this long,
   * and at most once in this interval.
   */
  constructor(pid: number, nowMs: number, lookMs: number) {
    this.pid = pid;
    this.#lookMs = lookMs;
    this.#movedAtMs = nowMs;
    this.#lookedAtMs = nowMs;
  }

  noteProgress(nowMs: number): void {
    this.#movedAtMs = nowMs;
    this.#lookedAtMs = nowMs;
  }

  /**
   * Returns how long the program had been inactive at the latest check.
   * @param children whether the activity of the program's child processes is included.
   */
  stillMs(nowMs: number, children: "count" | "ignored"): number {
    if (nowMs - this.#lookedAtMs >= this.#lookMs) {
      const activity = children === "count" ? activityOfGroup(this.pid) : activityOf(this.pid);
      if (activity !== this.#activity) this.#movedAtMs = nowMs;
      this.#activity = activity;
      this.#lookedAtMs = nowMs;
    }
    return Math.round(this.#lookedAtMs - this.#movedAtMs);
  }
}
