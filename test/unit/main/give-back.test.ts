import { describe, expect, test } from "bun:test";
import { releaseMemoryWhenIdle } from "../../../src/main/process/release-memory.ts";
import { watchRequestLoad } from "../../../src/main/process/request-load.ts";
import { CountingClock } from "../../support/counting-clock.ts";

const MINUTE_MS = 60_000;
const AT_REST = 0.005;

/** @returns lets time pass in which the process takes that share of a core, and says how often the thread gave back meanwhile. */
function threadOn(clock: CountingClock, compileEagerly = (_: boolean): void => undefined) {
  let [usedMs, sinceMs, share, shrunk] = [0, clock.nowMs(), 0, 0];
  const used = () => usedMs + share * (clock.nowMs() - sinceMs);
  void releaseMemoryWhenIdle(clock, { cpuTimeMs: used, compileEagerly, releaseMemory: () => void shrunk++ });
  return async (durationMs: number, nextShare: number) => {
    [usedMs, sinceMs, share, shrunk] = [used(), clock.nowMs(), nextShare, 0];
    await clock.pass(durationMs);
    return shrunk;
  };
}

describe("a thread gives back memory", () => {
  test("once after its start and once after a burst, and never during the work", async () => {
    using clock = new CountingClock(0);
    const pass = threadOn(clock);
    expect(await pass(MINUTE_MS, 0.5)).toBe(0);
    expect(await pass(10 * MINUTE_MS, AT_REST)).toBe(1);
    expect(await pass(10_000, 0.9)).toBe(0);
    expect(await pass(10 * MINUTE_MS, AT_REST)).toBe(1);
  });

  test("each hour at rest, and not after light work", async () => {
    using clock = new CountingClock(0);
    const pass = threadOn(clock);
    expect(await pass(MINUTE_MS, AT_REST)).toBe(1);
    expect(await pass(MINUTE_MS, 0.05)).toBe(0);
    expect(await pass(50 * MINUTE_MS, AT_REST)).toBe(0);
    expect(await pass(60 * MINUTE_MS, AT_REST)).toBe(1);
  });

  test("not while work has just begun", async () => {
    using clock = new CountingClock(0);
    const pass = threadOn(clock);
    expect(await pass(6_950, AT_REST)).toBe(0);
    expect(await pass(500, 0.3)).toBe(0);
    expect(await pass(MINUTE_MS, AT_REST)).toBe(1);
  });
});

test("a thread compiles eagerly under load, and no longer at rest", async () => {
  using clock = new CountingClock(0);
  const told: boolean[] = [];
  const pass = threadOn(clock, (isEager) => told.push(isEager));
  await pass(MINUTE_MS, 0.1);
  expect(told).toEqual([]);
  await pass(MINUTE_MS, 0.5);
  expect(told.at(-1)).toBe(true);
  await pass(MINUTE_MS, AT_REST);
  expect(told.at(-1)).toBe(false);
});

test("requests are load only while they come quickly", async () => {
  using clock = new CountingClock(0);
  const told: boolean[] = [];
  const note = watchRequestLoad(clock, (isLoad) => told.push(isLoad));
  for (const apartMs of [100, 1, 100])
    for (let count = 0; count < 100; count++) {
      await clock.pass(apartMs);
      note();
    }
  expect(told).toEqual([false, true, false]);
});
