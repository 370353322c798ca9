import { test } from "bun:test";
import { InvariantBroken } from "../control-plane/world.ts";
import { expectToFind } from "../search.ts";
import { live } from "./history.ts";
import { PLANTED_BUGS, type PlantedBug } from "./planted-bugs.ts";
import type { Weather } from "./two-sites.ts";

const SEED_MAX = 300;
const WEATHERS: Partial<Record<PlantedBug, Weather>> = {
  "take-without-the-inherited-rule": "lagging",
  "forget-the-takeover-point": "lagging",
  "win-every-tie": "forced",
};
const weatherOf = (bug: PlantedBug) => WEATHERS[bug] ?? "troubled";

function shows(seed: number, bug: PlantedBug): boolean {
  try {
    live(seed, weatherOf(bug), bug);
    return false;
  } catch (error) {
    if (error instanceof InvariantBroken) return true;
    // A bug may also leave the sites stuck. The search goes on for a history in which it loses something.
    if (error instanceof Error && error.message.includes("Y3: the sites do not become whole")) return false;
    throw error;
  }
}

test.each([...PLANTED_BUGS])("finds the planted bug '%s'", (bug) => {
  expectToFind({
    seedMax: SEED_MAX,
    shows: (seed) => shows(seed, bug),
    liveSound: (seed) => live(seed, weatherOf(bug)),
  });
});
