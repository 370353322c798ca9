import { expect, test } from "bun:test";
import { InvariantBroken } from "../control-plane/world.ts";
import { live } from "./history.ts";
import { PLANTED_BUGS, type PlantedBug } from "./planted-bugs.ts";

const SEARCHED = 12;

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
  const found = Array.from({ length: SEARCHED }, (_, at) => at + 1).find((seed) => shows(seed, bug));
  if (found === undefined) throw new Error("no history breaks a promise");
  // A history that breaks a promise anyway says nothing about the bug.
  expect(() => live(found, PLANTED_BUGS[bug][1])).not.toThrow();
});
