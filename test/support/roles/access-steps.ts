/** These are the steps that are drawn for the model of `access-model.ts`. */
import * as fc from "fast-check";
import type { Name, Person, Source, Step, Wish } from "./access-model.ts";

/** Most steps are for one person, because the faults lie between two commands for the same role. */
const person = fc.constantFrom<Person>("ann", "ann", "ann", "ann", "ann", "bob");
const anyone = fc.constantFrom<Name>("ann", "ann", "ann", "team", "team", "bob");

const is = fc.constant;

const set = (...wishes: readonly Wish[]): fc.Arbitrary<Step> =>
  fc.record({ kind: is("set"), role: person, wish: fc.constantFrom(...wishes) });

const bringBack = (source: Source): fc.Arbitrary<Step> =>
  fc.record({ kind: is("bring-back"), role: person, source: is(source), back: fc.nat(6) });

/** The steps for an overlap are allowed only after a rotation, so they come with one. */
const overlap: fc.Arbitrary<Step> = fc.oneof(
  fc.record({ kind: is("rotate"), role: person, hasOverlap: is(true) }),
  fc.record({ kind: fc.constantFrom("rotate", "rotate-again"), role: person, hasOverlap: fc.boolean() }),
  fc.record({ kind: fc.constantFrom("end-overlap", "end-overlap", "forget-rotation"), role: person }),
);

/** A kind that stands twice is chosen twice as often. */
const KINDS: readonly fc.Arbitrary<Step>[] = [
  set({ login: false }, { login: false }, { login: true }),
  set({ isExpired: true }, { isExpired: true }, { isExpired: false }),
  set({ hasNoConnections: true }, { hasNoConnections: false }),
  set({ inherits: false }, { inherits: false }, { inherits: true }),
  set({ isInTeam: false }, { isInTeam: true }),
  fc.oneof(set({ hasSetting: true }), fc.record({ kind: is("drop-database"), role: person })),
  fc.record({ kind: is("password"), role: person, isRemoved: fc.constantFrom(false, false, true) }),
  fc.record({ kind: is("rotate"), role: person, hasOverlap: fc.boolean() }),
  overlap,
  overlap,
  fc.record({
    kind: is("grant"),
    role: anyone,
    on: fc.constantFrom("all", "orders"),
    isGiven: fc.constantFrom(true, true, false),
  }),
  fc.record({ kind: is("grant"), role: anyone, on: fc.constantFrom("all", "orders"), isGiven: fc.boolean() }),
  fc.oneof(
    fc.record({ kind: is("drop"), role: anyone }),
    anyone.map((role): Step => ({ kind: "set", role, wish: role === "team" ? {} : { login: true } })),
  ),
  fc.record({ kind: fc.constantFrom("absent-in-file", "absent-in-file", "forget"), role: anyone }),
  fc.oneof(
    fc.record({
      kind: is("write-back"),
      role: person,
      route: fc.constantFrom("put", "patch", "all-roles", "spec", "role-from-spec"),
    }),
    bringBack("document"),
  ),
  bringBack("kept"),
  bringBack("exported"),
  bringBack("rollback"),
];

/**
 * Each seed draws from only a few kinds of steps. So those meet each other often, and one frequent fault does not hide all others.
 * A step is not shrunk, because each attempt takes seconds and no step is simpler than another.
 */
export async function stepsOfSeed(seed: number): Promise<readonly fc.Arbitrary<Step>[]> {
  const some = fc.shuffledSubarray([...KINDS], { minLength: 4, maxLength: 8 });
  const [kinds = []] = await fc.sample(fc.noBias(some), { seed, numRuns: 1 });
  return kinds.map((kind) => fc.noBias(fc.noShrink(kind)));
}
