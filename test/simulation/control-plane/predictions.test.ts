/** What guacamole predicts for the loss of a member is what happens (F38). */
import { expect, test } from "bun:test";
import { checkPredictions, type Defect, Tally } from "./predictions.ts";
import { ONE_SEED, seeds } from "./seeds.ts";

test(`F38: ${seeds.length} histories have no false promise, and no needless warning once they are settled`, () => {
  const tally = new Tally();
  for (const seed of seeds) checkPredictions(seed, tally);
  if (ONE_SEED !== undefined) return;
  // A prediction that never commits itself would pass every comparison.
  expect(tally.promises).toBeGreaterThan(seeds.length * 3);
  expect(tally.unknown).toBeLessThan(tally.promises / 4);
});

test.each<Defect>(["firewall", "full disk"])(
  "F38: a standby that runs but stores no WAL is not counted on: %s",
  (defect) => {
    const tally = new Tally();
    checkPredictions(2, tally, {
      theme: "patient",
      size: 3,
      mayDegrade: false,
      stepsWithFaults: 0,
      isSettled: true,
      defect,
    });
    // All three members warn of the loss of the primary and of the sound standby, and of nothing else.
    expect(tally).toMatchObject({ warnings: 6, promises: 3, unknown: 0 });
  },
);
