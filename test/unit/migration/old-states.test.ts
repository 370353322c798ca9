/**
 * Every state in the recorded logs of the migrated releases, compared with what the previous release makes of it when it raises the
 * feature level. `make record-release TESTS=test/unit/migration/old-states.test.ts` has the previous release's own code write that.
 */
import { beforeAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import { apply } from "../../../src/cluster/apply.ts";
import { migrateState } from "../../../src/migration/steps.ts";
import { IS_RECORDING, readFixture, writeFixture } from "../../support/releases/fixtures.ts";
import {
  continued,
  type OldState,
  oldStatesOf,
  RAISE,
  RAISED_STATES,
  type RaisedState,
} from "../../support/releases/old-states.ts";
import { loadRelease } from "../../support/releases/released-source.ts";
import { LAST_RELEASE, MIGRATED_RELEASES, type Release } from "../../support/releases/releases.ts";
import { inMemory } from "../store/sample.ts";

function record(): Promise<void> {
  return inMemory(async (directory) => {
    const previous = await loadRelease<{ apply: typeof apply }>(LAST_RELEASE, join(directory, "release"), [
      "cluster/apply",
    ]);
    for (const release of MIGRATED_RELEASES) {
      const lines = oldStatesOf(release).map(({ place, state, next }) => {
        const applied = previous.apply(state, RAISE);
        if (!applied.outcome.ok) throw new Error(`${place} is not raised: ${applied.outcome.code}`);
        // The JSON round trip is the one that a stored state takes.
        const raised = JSON.parse(JSON.stringify(applied.state));
        const line: RaisedState = { raised, continued: continued(previous.apply, raised, next) };
        return JSON.stringify(line);
      });
      writeFixture(release, RAISED_STATES, lines.join("\n"));
    }
  });
}

type Case = OldState & RaisedState;

function casesOf(release: Release): readonly Case[] {
  const lines = readFixture(release, RAISED_STATES).split("\n");
  const states = oldStatesOf(release);
  expect(lines).toHaveLength(states.length);
  return states.map((each, at) => ({
    ...each,
    ...(JSON.parse(defined(lines[at], "the lengths are equal")) as RaisedState),
  }));
}

/** Compares as JSON, so that the order of keys counts too. A failure shows the first difference, and names the places of all. */
function expectSame(
  cases: readonly Case[],
  pairOf: (each: Case) => readonly [ours: unknown, theirs: unknown],
): void {
  const different = cases.filter((each) => {
    const [ours, theirs] = pairOf(each);
    return JSON.stringify(ours) !== JSON.stringify(theirs);
  });
  const [first] = different;
  if (first === undefined) return;
  const places = different.map(({ place, next }) => `${place} (${next[0]?.change.kind ?? "end"})`).join(", ");
  const [ours, theirs] = pairOf(first).map((each) => JSON.stringify(each, null, 1));
  expect(ours, places).toBe(theirs);
}

function withSortedKeys(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withSortedKeys);
  if (typeof value !== "object" || value === null) return value;
  const entries = Object.entries(value).toSorted(([one], [other]) => (one < other ? -1 : 1));
  return Object.fromEntries(entries.map(([key, each]) => [key, withSortedKeys(each)]));
}

if (IS_RECORDING) beforeAll(record, 120_000);

describe.each([...MIGRATED_RELEASES])("the states of release $version", (release) => {
  let cases: readonly Case[];
  beforeAll(() => {
    cases = casesOf(release);
    expect(cases.length).toBeGreaterThan(500);
  });

  test(`are migrated to what ${LAST_RELEASE.version} raises them to`, () => {
    // One member migrates for all, so the order of the keys does not matter here.
    expectSame(cases, ({ state, raised }) => [
      withSortedKeys(migrateState(state, RAISE)),
      withSortedKeys(raised),
    ]);
  });

  test("the next command, which an old log may have left unapplied, does not throw", () => {
    const failed = cases.filter(({ state, next }) =>
      continued(apply, migrateState(state, RAISE), next).answers.some(
        ({ outcome }) => !outcome.ok && outcome.code === "command-failed",
      ),
    );
    expect(failed.map(({ place }) => place)).toEqual([]);
  });

  test(`once ${LAST_RELEASE.version} has raised them, the next command does what it does in that release`, () => {
    expectSame(cases, (each) => [continued(apply, each.raised, each.next), each.continued]);
  });
});
