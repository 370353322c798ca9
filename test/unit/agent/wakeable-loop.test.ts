import { expect, test } from "bun:test";
import { WakeableLoop } from "../../../src/agent/wakeable-loop.ts";
import type { Clock } from "../../../src/base/clock.ts";

/** A clock whose sleeps end only when they are aborted. */
const frozen: Clock = {
  nowMs: () => 0,
  wallMs: () => 0,
  sleep: (_durationMs, signal) =>
    new Promise((_resolve, reject) => signal?.addEventListener("abort", () => reject(signal.reason))),
};

/** Lets everything that is ready run. */
async function settle(): Promise<void> {
  for (let round = 0; round < 20; round += 1) await Promise.resolve();
}

test("wake-ups during a turn lead to exactly one more turn", async () => {
  let turns = 0;
  const gate = Promise.withResolvers<void>();
  const loop = new WakeableLoop(frozen, async () => {
    turns += 1;
    if (turns === 1) await gate.promise;
    return 1_000;
  });
  loop.start();
  loop.wake();
  loop.wake();
  await settle();
  expect(turns).toBe(1);
  gate.resolve();
  await settle();
  expect(turns).toBe(2);
  await loop.stop();
});

test("turns never overlap", async () => {
  let inside = 0;
  let widest = 0;
  const loop = new WakeableLoop(frozen, async () => {
    inside += 1;
    widest = Math.max(widest, inside);
    await Promise.resolve();
    inside -= 1;
    return 1_000;
  });
  loop.start();
  for (let round = 0; round < 10; round += 1) {
    loop.wake();
    await settle();
  }
  expect(widest).toBe(1);
  await loop.stop();
});

test("no turn starts after stop()", async () => {
  let turns = 0;
  const loop = new WakeableLoop(frozen, async () => {
    turns += 1;
    return 1_000;
  });
  loop.start();
  await settle();
  await loop.stop();
  loop.wake();
  await settle();
  expect(turns).toBe(1);
});
