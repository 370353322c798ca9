/** No commit is acknowledged that no standby has, although first checkpoints take long (F28, F29). The simulation holds each step to F1. */
import { expect, test } from "bun:test";
import { crashLoop, firstRuleDuringCheckpoint, standbyAheadOfSuccessor } from "./false-confirmations.ts";
import { liveAmbush } from "./history.ts";

/** The other seeds begin with asynchronous replication. */
const QUORUM_SEEDS = [2, 3, 5, 6, 9, 11];
const ASYNC_SEEDS = [1, 4, 7];
const STEPS_TO_HEAL = 60_000;

test.each([
  ["a crash loop", crashLoop, QUORUM_SEEDS],
  ["a standby that is ahead of the successor", standbyAheadOfSuccessor, QUORUM_SEEDS],
  ["a first rule during a checkpoint", firstRuleDuringCheckpoint, ASYNC_SEEDS],
])("%s loses nothing, and every member comes back with its data", (_, ambush, seeds) => {
  let failovers = 0;
  for (const seed of seeds) {
    const simulation = liveAmbush(seed, "none", "patient", ambush);
    for (const { postgres } of simulation.world.hosts) postgres.isCheckpointerBusy = false;
    simulation.heal();
    for (let step = 0; step < STEPS_TO_HEAL && !simulation.isWhole(); step += 1) simulation.step(false);
    expect(simulation.isWhole(), `seed ${seed}\n${simulation.describe()}`).toBe(true);
    expect(simulation.trace.filter((line) => / clone \d+ \(/.test(line))).toEqual([]);
    failovers += simulation.failovers;
  }
  expect(failovers).toBeGreaterThanOrEqual(seeds.length);
});
