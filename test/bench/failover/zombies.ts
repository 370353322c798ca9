/**
 * A process that has ended stays a zombie until its parent has asked for its end. A manager that looks for a dead postmaster by its
 * process id takes it for alive that long, and fails over late: on a real host the init asks at once for those whose parent is gone,
 * and so must ours. Whose parent lives is that program's own affair.
 */
import { readdirSync } from "node:fs";
import type { Clock } from "../../../src/base/clock.ts";
import { processStat } from "../../../src/system/own-processes.ts";

const INIT = 1;
const LOOK_MS = 100;
/** Nobody who is awake on a busy machine takes longer. */
const STAYS_MS_MAX = 1_000;

export class ZombieWatch {
  readonly #clock: Clock;
  /** Since when each was seen. */
  #seen = new Map<number, number>();
  #stayed: string | null = null;
  readonly #timer: Timer;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#timer = setInterval(() => this.#look(), LOOK_MS);
  }

  /** @throws {Error} if one has stayed: what was measured meanwhile is not fair. */
  end(): void {
    clearInterval(this.#timer);
    if (this.#stayed !== null) throw new Error(this.#stayed);
  }

  #look(): void {
    const nowMs = this.#clock.nowMs();
    const now = new Map<number, number>();
    for (const name of readdirSync("/proc")) {
      if (!/^\d+$/.test(name)) continue;
      const [state, parent] = processStat(Number(name)) ?? [];
      if (state !== "Z" || Number(parent) !== INIT) continue;
      const sinceMs = this.#seen.get(Number(name)) ?? nowMs;
      now.set(Number(name), sinceMs);
      if (nowMs - sinceMs > STAYS_MS_MAX)
        this.#stayed ??= `process ${name} stays a zombie: the init does not ask for its end`;
    }
    this.#seen = now;
  }
}
