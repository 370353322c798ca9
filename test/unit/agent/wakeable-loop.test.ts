import { expect, test } from "bun:test";
import { WakeableLoop } from "../../../src/agent/wakeable-loop.ts";
import type { Clock } from "../../../src/base/clock.ts";
import { CountingClock } from "../../support/counting-clock.ts";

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

test("an idle loop takes no turn until it has work, it is woken, or its longest pause is over", async () => {
  using clock = new CountingClock(0);
  let [turns, hasWork, changed] = [0, false, () => {}];
  const loop = new WakeableLoop(clock, async () => {
    turns += 1;
    hasWork = false;
    return { until: () => hasWork, ...(turns === 3 ? { atMostMs: 5_000 } : {}) };
  });
  loop.listen(
    {
      onChange: (listener) => {
        changed = listener;
        return () => {};
      },
    },
    () => "",
  );
  loop.start();
  changed();
  await clock.pass(60_000);
  expect(turns).toBe(1);
  hasWork = true;
  changed();
  await clock.pass(1_000);
  expect(turns).toBe(2);
  loop.wake();
  await clock.pass(0);
  expect(turns).toBe(3);
  await clock.pass(60_000);
  expect(turns).toBe(4);
  await loop.stop();
});

test("a later wake-up comes once, and not after a turn that began meanwhile", async () => {
  using clock = new CountingClock(0);
  let turns = 0;
  const loop = new WakeableLoop(clock, async () => {
    turns += 1;
    return 60_000;
  });
  loop.start();
  loop.wakeWithin(100);
  loop.wakeWithin(100);
  await clock.pass(99);
  expect(turns).toBe(1);
  await clock.pass(1_000);
  expect(turns).toBe(2);
  loop.wakeWithin(100);
  loop.wake();
  await clock.pass(1_000);
  expect(turns).toBe(3);
  await loop.stop();
});
