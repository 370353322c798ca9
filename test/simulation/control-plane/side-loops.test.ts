import { expect, spyOn, test } from "bun:test";
import { MemberProcess } from "./member-process.ts";
import { Simulation } from "./simulation.ts";

test("failovers complete, and the cluster heals, while side loops fail on every member", () => {
  let failures = 0;
  const fail = (): never => {
    failures += 1;
    throw new Error("planted");
  };
  using _ = spyOn(MemberProcess, "moreLoops").mockImplementation(() => [
    { name: "turns", iterate: fail },
    { name: "listens", onChange: fail },
    { name: "reports", reports: fail },
    { name: "rests", iterate: () => ({ until: fail }) },
  ]);
  let failovers = 0;
  for (let seed = 1; seed <= 4; seed += 1) {
    const simulation = new Simulation(seed, 3, "none", "all");
    for (let step = 0; step < 3_000; step += 1) simulation.step(step >= 500);
    simulation.heal();
    for (let step = 0; step < 60_000 && !simulation.isWhole(); step += 1) simulation.step(false);
    expect([seed, simulation.isWhole()]).toEqual([seed, true]);
    failovers += simulation.agreed.at(-1)?.failovers?.length ?? 0;
  }
  expect(Math.min(failures, failovers)).toBeGreaterThan(0);
});
