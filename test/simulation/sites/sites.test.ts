/** Two linked clusters, with handovers to and fro. `SITE_SEEDS` says how many histories; `SEED` repeats one. */

import { expect, test } from "bun:test";
import { shareOf } from "../../support/share.ts";
import { live } from "./history.ts";

const upTo = (count: number) => Array.from({ length: count }, (_, at) => at + 1);
const { SEED, SITE_SEEDS = "2" } = process.env;
const SEEDS = SEED === undefined ? shareOf(upTo(Number(SITE_SEEDS))) : [Number(SEED)];

test.each(SEEDS.slice(0, Math.ceil(SEEDS.length / 4)))(
  "Y4: handovers without troubles clone nobody (seed %d)",
  (seed) => {
    const { counts, ledger } = live(seed, "calm");
    expect(counts.get("take-offer")).toBeGreaterThanOrEqual(2);
    expect(ledger.acknowledgedCount).toBeGreaterThan(0);
    expect(ledger.clones).toBe(0);
  },
);

for (const weather of ["lagging", "troubled", "forced"] as const) {
  test.each(SEEDS)(`Y1 to Y4 hold in ${weather} histories (seed %d)`, (seed) => {
    expect(live(seed, weather).ledger.acknowledgedCount).toBeGreaterThan(0);
  });
}
