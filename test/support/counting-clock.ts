/**
 * A clock that only moves when it is told to, and counts what is done meanwhile, by the side loop or the source file that began it. It also stands in for
 * the runtime's timers, so that nothing in `src` wakes up without being counted.
 */

import { spyOn } from "bun:test";
import { AsyncLocalStorage } from "node:async_hooks";
import { LoopDriver } from "../../src/agent/side-loops.ts";
import { WakeableLoop } from "../../src/agent/wakeable-loop.ts";
import type { Clock } from "../../src/base/clock.ts";

interface Alarm {
  readonly atMs: number;
  readonly ring: () => void;
}

const loopName = new AsyncLocalStorage<string>();

function callerName(): string {
  const names = [...(new Error().stack ?? "").matchAll(/\/src\/(?:[\w-]+\/)*([\w-]+)\.ts/g)];
  return names.map(([, name]) => name).find((name) => name !== "wakeable-loop") ?? "the test";
}

export class CountingClock implements Clock, Disposable {
  /** By `FILE: WHAT`. */
  readonly counts = new Map<string, number>();
  readonly #alarms = new Set<Alarm>();
  readonly #spies: readonly { mockRestore(): void }[];
  #nowMs: number;

  constructor(nowMs: number) {
    this.#nowMs = nowMs;
    const { start } = WakeableLoop.prototype;
    const { start: drive } = LoopDriver.prototype;
    const set = (isRepeated: boolean) => (ring: () => void, delayMs: number) =>
      this.#set(ring, delayMs, isRepeated);
    const clear = (timer?: { readonly clear?: () => void } | null) => timer?.clear?.();
    this.#spies = [
      spyOn(WakeableLoop.prototype, "start").mockImplementation(function (this: WakeableLoop) {
        loopName.run(loopName.getStore() ?? callerName(), () => start.call(this));
      }),
      spyOn(LoopDriver.prototype, "start").mockImplementation(function (this: LoopDriver, consensus) {
        loopName.run(this.loop.name, () => drive.call(this, consensus));
      }),
      spyOn(globalThis, "setTimeout").mockImplementation(set(false) as never),
      spyOn(globalThis, "setInterval").mockImplementation(set(true) as never),
      spyOn(globalThis, "clearTimeout").mockImplementation(clear as never),
      spyOn(globalThis, "clearInterval").mockImplementation(clear as never),
    ];
  }

  nowMs = (): number => this.#nowMs;
  wallMs = (): number => this.#nowMs;

  sleep = (durationMs: number, signal?: AbortSignal): Promise<void> =>
    new Promise((resolve, reject) => {
      // A loop that events wake lets no timer ring.
      if (loopName.getStore() !== undefined) this.count("turns");
      const timer = this.#set(resolve, durationMs, false);
      signal?.addEventListener("abort", () => {
        timer.clear();
        reject(signal.reason);
      });
    });

  /** Counts something for the loop that does it. */
  count(what: string, name = loopName.getStore() ?? callerName()): void {
    const key = `${name}: ${what}`;
    this.counts.set(key, (this.counts.get(key) ?? 0) + 1);
  }

  async pass(durationMs: number): Promise<void> {
    const untilMs = this.#nowMs + durationMs;
    for (;;) {
      await new Promise(setImmediate);
      const [next] = [...this.#alarms].sort((a, b) => a.atMs - b.atMs);
      if (next === undefined || next.atMs > untilMs) break;
      this.#alarms.delete(next);
      this.#nowMs = next.atMs;
      next.ring();
    }
    this.#nowMs = untilMs;
  }

  [Symbol.dispose](): void {
    for (const spy of this.#spies) spy.mockRestore();
  }

  #set(ring: () => void, delayMs: number, isRepeated: boolean) {
    const name = loopName.getStore() === undefined ? callerName() : null;
    const next = (): Alarm => ({
      atMs: this.#nowMs + Math.max(1, delayMs),
      ring: () => {
        if (name !== null) this.count("wake-ups", name);
        if (isRepeated) {
          alarm = next();
          this.#alarms.add(alarm);
        }
        ring();
      },
    });
    let alarm = next();
    this.#alarms.add(alarm);
    const timer = { clear: () => void this.#alarms.delete(alarm), unref: () => timer };
    return timer;
  }
}
