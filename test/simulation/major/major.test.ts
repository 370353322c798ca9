/**
 * A major upgrade with each fault at each moment. `MAJOR_SEEDS` says how many histories each case gets; without it a sample of the cases gets one.
 * `CASE` and `SEED` repeat one.
 */
import { expect, test } from "bun:test";
import { NEW_MAJOR, OLD_MAJOR } from "../control-plane/model-upgrading.ts";
import { InvariantBroken } from "../control-plane/world.ts";
import { CASES, type Case, nameOf } from "./cases.ts";
import { live } from "./history.ts";
import { PLANTED_BUGS, type PlantedBug } from "./planted-bugs.ts";

const { CASE, SEED, MAJOR_SEEDS } = process.env;
/** A prime, so that the sample has every moment and every fault. */
const SAMPLED_EVERY = 23;
const SEARCHED = 12;

const histories = CASES.flatMap((which, at) => {
  const isChosen =
    CASE === undefined ? MAJOR_SEEDS !== undefined || at % SAMPLED_EVERY === 0 : CASE === nameOf(which);
  const seeds = Array.from({ length: Number(MAJOR_SEEDS ?? 1) }, (_, round) => 10_000 * (round + 1) + at);
  return isChosen
    ? (SEED === undefined ? seeds : [Number(SEED)]).map((seed) => [nameOf(which), seed, which] as const)
    : [];
});

/** Before the commit point a fault may come too late to matter, and so may the cancel of a rollback. */
function mayEndOn({ moment, fault }: Case): readonly number[] {
  if (moment === "undoing" || moment === "rolled-back") return [OLD_MAJOR];
  const isCommitted = ["committed", "completing", "way-back", "finished"].includes(moment);
  return isCommitted && fault !== "rollback" ? [NEW_MAJOR] : [OLD_MAJOR, NEW_MAJOR];
}

test.each(histories)("Z1 to Z4 hold: %s (seed %d)", (_, seed, which) => {
  expect(mayEndOn(which)).toContain(live(seed, which));
});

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
