/** A change to `quorum` makes no failover less safe (F29, F37). The simulation holds each step to its invariants. */
import { expect, test } from "bun:test";
import { liveAmbush } from "./history.ts";
import { quorumDuringStandbyCheckpoints, quorumWhileStandbysLag } from "./mode-changes.ts";

/** The other seeds begin with synchronous replication. */
const ASYNC_SEEDS = [1, 4, 7];
const STEPS_TO_HEAL = 60_000;

test.each(ASYNC_SEEDS)("standbys that lag are not promoted because quorum was asked for: seed %d", (seed) => {
  const { world } = liveAmbush(seed, "none", "all", quorumWhileStandbysLag);
  expect(world.leader.process?.decision?.reason).toBe("successor-too-far-behind");
});

test.each(ASYNC_SEEDS)("a successor with a busy checkpointer acknowledges nothing alone: seed %d", (seed) => {
  const simulation = liveAmbush(seed, "none", "patient", quorumDuringStandbyCheckpoints);
  for (const { postgres } of simulation.world.hosts) postgres.isCheckpointerBusy = false;
  simulation.heal();
  for (let step = 0; step < STEPS_TO_HEAL && !simulation.isWhole(); step += 1) simulation.step(false);
  expect(simulation.isWhole(), simulation.describe()).toBe(true);
  expect(simulation.failovers).toBeGreaterThan(0);
});
