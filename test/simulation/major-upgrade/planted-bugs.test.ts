import { test } from "bun:test";
import { InvariantBroken } from "../control-plane/world.ts";
import { expectToFind } from "../search.ts";
import { live } from "./history.ts";
import { PLANTED_BUGS, type PlantedBug } from "./planted-bugs.ts";

const SEED_MAX = 300;

function shows(seed: number, bug: PlantedBug): boolean {
  const [invariant, which] = PLANTED_BUGS[bug];
  try {
    live(seed, which, bug);
    return false;
  } catch (error) {
    if (error instanceof InvariantBroken) return error.message.startsWith(invariant);
    throw error;
  }
}

test.each(Object.keys(PLANTED_BUGS) as PlantedBug[])("finds the planted bug '%s'", (bug) => {
  expectToFind({
    seedMax: SEED_MAX,
    shows: (seed) => shows(seed, bug),
    liveSound: (seed) => live(seed, PLANTED_BUGS[bug][1]),
  });
});
