import { expect, test } from "bun:test";
import { RetryBackoff } from "../../../src/agent/retry-backoff.ts";

test("a new plan is carried out at once", () => {
  expect(new RetryBackoff().delayMs("promote", 1_000)).toBe(0);
});

test("the same plan waits twice as long after each failure, ten seconds at most", () => {
  const retry = new RetryBackoff();
  const waits: number[] = [];
  let nowMs = 0;
  for (let round = 0; round < 10; round += 1) {
    retry.recordRun("promote", nowMs);
    waits.push(retry.delayMs("promote", nowMs));
    nowMs += 60_000;
  }
  expect(waits).toEqual([50, 100, 200, 400, 800, 1_600, 3_200, 6_400, 10_000, 10_000]);
});

test("another plan does not wait, and resets the first one's delay", () => {
  const retry = new RetryBackoff();
  retry.recordRun("promote", 0);
  retry.recordRun("promote", 0);
  expect(retry.delayMs("stop", 0)).toBe(0);
  retry.recordRun("stop", 0);
  expect(retry.delayMs("promote", 0)).toBe(0);
  retry.recordRun("promote", 0);
  expect(retry.delayMs("promote", 20)).toBe(30);
});

test("long work that failed waits longer than it took, and twice as long each time, whatever runs in between", () => {
  const retry = new RetryBackoff();
  const waits: number[] = [];
  let nowMs = 0;
  for (let round = 0; round < 8; round += 1) {
    nowMs += 5_000;
    retry.recordRun("clone", nowMs, 5_000, "no room");
    retry.recordRun("start", nowMs);
    expect(retry.whyDelayed("clone", nowMs)).toBe("no room");
    waits.push(retry.delayMs("clone", nowMs));
    nowMs += waits.at(-1) ?? 0;
    expect(retry.whyDelayed("clone", nowMs)).toBeNull();
  }
  expect(waits).toEqual([10_000, 20_000, 40_000, 80_000, 160_000, 320_000, 600_000, 600_000]);
  retry.recordRun("clone", nowMs, 5_000);
  retry.recordRun("start", nowMs);
  expect(retry.delayMs("clone", nowMs)).toBe(0);
});
