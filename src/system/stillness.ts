/** For how long a program has done nothing. The kernel knows that also where the program tells no progress, as in a recovery or a sync. */
import { activityOf, activityOfGroup } from "./own-processes.ts";

export class Stillness {
  /** Also of its process group. */
  readonly pid: number;
  readonly #lookMs: number;
  #activity: string | null = null;
  #movedAtMs: number;
  #lookedAtMs: number;

  /** @param lookMs the process table is read only for a program that has told nothing for so long, and not more often. */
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

  /** @param children whether their work counts. */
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
