/** A preferred zone among all faults. The simulation holds each step to F1 to F10. */
import { expect, test } from "bun:test";
import { memberById } from "../../../src/cluster/state.ts";
import { Simulation } from "./simulation.ts";

const HISTORIES = Number(process.env["ZONE_SEEDS"] ?? 8);
const STEPS = 2_500;
const STEPS_TO_HEAL = 60_000;

/** m1 and m2 are in zone a, all others in b. */
function live(seed: number, zone: string): Simulation {
  const simulation = new Simulation(seed, seed % 4 < 2 ? 3 : 5, "none", "all");
  for (let step = 0; step < 300; step += 1) simulation.step(false);
  simulation.preferZone(zone, seed % 3 !== 0);
  // A return begins only in a healthy cluster, so the faults come in bursts.
  for (let step = 0; step < STEPS; step += 1) simulation.step(step % 600 >= 450);
  simulation.heal();
  for (let step = 0; step < STEPS_TO_HEAL && !simulation.isWhole(); step += 1) simulation.step(false);
  return simulation;
}

test("the primary returns only to its zone and never while paused, nothing is lost, and the cluster heals", () => {
  let arrived = 0;
  for (let seed = 1; seed <= HISTORIES; seed += 1) {
    const zone = seed % 2 === 0 ? "a" : "b";
    const simulation = live(seed, zone);
    const { agreed } = simulation;
    expect([seed, simulation.isWhole()]).toEqual([seed, true]);
    for (const [at, state] of agreed.entries()) {
      const { zoneReturn, scheduledSwitchover, pauses = [] } = state;
      if (zoneReturn === undefined || zoneReturn.operationId === agreed[at - 1]?.zoneReturn?.operationId)
        continue;
      const targetId = scheduledSwitchover?.targetId;
      expect([seed, targetId && memberById(state, targetId)?.tags.zone, pauses]).toEqual([seed, zone, []]);
      const operations = agreed.flatMap((each) => each.operations);
      if (operations.some(({ id, status }) => id === zoneReturn.operationId && status === "succeeded"))
        arrived += 1;
    }
  }
  // Only every second history prefers a zone in which the first primary is not.
  expect(arrived).toBeGreaterThanOrEqual(HISTORIES / 4);
});
