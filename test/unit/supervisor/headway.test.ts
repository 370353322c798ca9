import { expect, test } from "bun:test";
import type { Clock } from "../../../src/base/clock.ts";
import { checkpointUntilShort } from "../../../src/postgres/checkpoint.ts";
import { bytesReadAndWrittenBy, hasAdvanced } from "../../../src/supervisor/process/progress-watch.ts";

test.each([
  ["writes between two sleeps", "S", { state: "S", bytes: 1e6, waits: 9 }, true, true],
  ["polls for WAL", "S", { state: "S", bytes: 50_000, waits: 5 }, true, false],
  ["polls, and is caught awake", "R", { state: "R", bytes: 0, waits: 50 }, true, false],
  ["computes, or waits for a processor", "R", { state: "R", bytes: 0, waits: 0 }, true, true],
  ["syncs one file after another", "D", { state: "D", bytes: 0, waits: 3 }, false, true],
  ["syncs one large file", "D", { state: "D", bytes: 0, waits: 0 }, true, true],
  ["waits for a disk that hangs", "D", { state: "D", bytes: 0, waits: 0 }, false, false],
  ["is stopped", "T", { state: "T", bytes: 0, waits: 0 }, true, false],
])("a worker that %s", (_, state, now, doDisksWork, advances) => {
  const before = { atMs: 0, state, bytes: 0, waits: 0 };
  expect(hasAdvanced(before, { ...now, atMs: 500 }, 500, doDisksWork)).toBe(advances);
});

test.each(["R", "D"])(
  "a worker in state %s whose counters have not moved for a minute stands still",
  (state) => {
    const before = { atMs: 0, state, bytes: 0, waits: 0 };
    expect(hasAdvanced(before, { ...before, atMs: 500 }, 60_000, true)).toBe(false);
  },
);

test.each([
  ["an idle server", [20, 10], 1],
  ["rounds that shrink", [60_000, 9_000, 1_000, 90, 10], 4],
  ["a load that dirties as fast", [9_000, 6_000, 5_900, 10], 3],
])("the checkpoints before a stop end with %s", async (_, durations, count) => {
  let [nowMs, rounds] = [0, 0];
  const checkpoint = async () => {
    nowMs += durations[rounds] ?? 0;
    rounds += 1;
  };
  await checkpointUntilShort(checkpoint, { nowMs: () => nowMs } as Clock);
  expect(rounds).toBe(count);
});

test("what a child has read, such as a restore_command, is not its parent's work", () => {
  const before = bytesReadAndWrittenBy(process.pid);
  expect(Bun.spawnSync(["head", "-c", "64M", "/dev/zero"], { stdout: "ignore" }).exitCode).toBe(0);
  expect(bytesReadAndWrittenBy(process.pid) - before).toBeLessThan(2 ** 24);
});
