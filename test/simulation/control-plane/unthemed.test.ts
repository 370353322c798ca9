/** Histories without a theme. A few of them already show something, so `make test` runs this file. */

import { expect, test } from "bun:test";
import { live, liveWhole } from "./history.ts";
import { ENOUGH_SEEDS, ONE_SEED, seeds } from "./seeds.ts";

test(`F1 to F10: ${seeds.length} histories lose no acknowledged commit, have one writer per epoch, and recover`, () => {
  let failovers = 0;
  let acknowledged = 0;
  let removed = 0;
  let restarts = 0;
  let cutOff = 0;
  for (const seed of seeds) {
    const world = liveWhole(seed);
    failovers += world.failovers;
    acknowledged += world.acknowledgedCount;
    removed += world.removed;
    restarts += world.restarts;
    cutOff += world.cutOff;
  }
  // The histories must contain what they are about.
  if (ONE_SEED === undefined) {
    expect(failovers).toBeGreaterThan(seeds.length / 2);
    expect(acknowledged).toBeGreaterThan(seeds.length * 20);
    expect(removed).toBeGreaterThan(seeds.length / 2);
  }
  if (seeds.length >= ENOUGH_SEEDS) {
    expect(restarts).toBeGreaterThan(seeds.length / 8);
    expect(cutOff).toBeGreaterThan(seeds.length / 20);
  }
});

test("the same seed gives the same history", () => {
  expect(live(7).trace).toEqual(live(7).trace);
});
