/** Maintenance windows among all faults, clocks that jump included. The simulation holds each step to F1 to F10. */
import { expect, test } from "bun:test";
import { Simulation } from "./simulation.ts";

const HISTORIES = 8;
const STEPS = 2_500;
const STEPS_TO_HEAL = 60_000;

function live(seed: number): Simulation {
  const simulation = new Simulation(seed, 3, "none", "all");
  for (let step = 0; step < 300; step += 1) simulation.step(false);
  simulation.leaveToWindow();
  // A window begins only in a healthy cluster, so the faults come in bursts.
  for (let step = 0; step < STEPS; step += 1) simulation.step(step % 600 >= 450);
  simulation.heal();
  for (let step = 0; step < STEPS_TO_HEAL && !simulation.isWhole(); step += 1) simulation.step(false);
  return simulation;
}

test("no window begins two restarts, nothing is lost, and the cluster heals", () => {
  let begun = 0;
  for (let seed = 1; seed <= HISTORIES; seed += 1) {
    const simulation = live(seed);
    const starts = simulation.windowRestarts.map((id) => id.replace(/-\d+$/, ""));
    expect([seed, simulation.isWhole(), starts]).toEqual([seed, true, [...new Set(starts)]]);
    begun += starts.length;
  }
  expect(begun).toBeGreaterThan(HISTORIES / 4);
});
