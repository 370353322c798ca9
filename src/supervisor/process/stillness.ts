/** For how long a program has done nothing. The kernel knows that also where the program tells no progress, as in a recovery or a sync. */
import { activityOf, activityOfGroup, processStat } from "../../outside/own-processes.ts";

/** The process table is read only for a program that has told nothing for so long, and not more often. */
const LOOK_MS = 1_000;

export class Stillness {
  readonly #pid: number;
  #activity = "";
  #movedAtMs: number;
  #lookedAtMs: number;

  /** @param pid also of its process group. */
  constructor(pid: number, nowMs: number) {
    this.#pid = pid;
    this.#movedAtMs = nowMs;
    this.#lookedAtMs = nowMs;
  }

  noteProgress(nowMs: number): void {
    this.#movedAtMs = nowMs;
    this.#lookedAtMs = nowMs;
  }

  /** @param children whether their work counts. @returns null if the program has ended. */
  stillMs(nowMs: number, children: "count" | "ignored"): number | null {
    const state = processStat(this.#pid)?.[0];
    if (state === undefined) return null;
    if (nowMs - this.#lookedAtMs >= LOOK_MS) {
      const activity = children === "count" ? activityOfGroup(this.#pid) : activityOf(this.#pid);
      // It waits for this host's disk, as in the sync of a large file. Ending it would not end that wait.
      if (activity !== this.#activity || state === "D") this.#movedAtMs = nowMs;
      this.#activity = activity;
      this.#lookedAtMs = nowMs;
    }
    return Math.round(this.#lookedAtMs - this.#movedAtMs);
  }
}
