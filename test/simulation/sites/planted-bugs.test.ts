import { afterAll, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { InvariantBroken } from "../control-plane/world.ts";
import { live } from "./history.ts";
import { PLANTED_BUGS, type PlantedBug } from "./planted-bugs.ts";
import type { Weather } from "./two-sites.ts";

const upTo = (count: number) => Array.from({ length: count }, (_, at) => at + 1);
const { RECORD } = process.env;

/** The history that showed a bug last is tried first. After a change the search may take minutes, until `make record` has written it down. */
const FILE = join(import.meta.dir, "planted-seeds.json");
const known: Partial<Record<PlantedBug, number>> = JSON.parse(readFileSync(FILE, "utf8"));
const SEARCHED = upTo(300);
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
  const found = [...new Set([known[bug] ?? 1, ...SEARCHED])].find((seed) => shows(seed, bug));
  if (found === undefined) throw new Error("no history breaks a promise");
  // A history that breaks a promise anyway says nothing about the bug.
  expect(() => live(found, weatherOf(bug))).not.toThrow();
  if (RECORD === "1") known[bug] = found;
});

afterAll(() => {
  if (RECORD === "1") writeFileSync(FILE, `${JSON.stringify(known, [...PLANTED_BUGS], 2)}\n`);
});
