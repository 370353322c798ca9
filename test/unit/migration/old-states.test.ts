/**
 * Every state in the recorded logs of the migrated releases, compared with what the previous release makes of it when it raises the
 * feature level, or migrates it. `make record-release TESTS=test/unit/migration/old-states.test.ts` has the previous release's own code write that.
 */
import { beforeAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import { apply } from "../../../src/cluster/apply.ts";
import { verifiedVersionsOf } from "../../../src/cluster/spec/spec-history.ts";
import { beginMigration, finishMigration, migratedForRecovery } from "../../../src/migration/phases.ts";
import { IS_RECORDING, readFixture, writeFixture } from "../../support/releases/fixtures.ts";
import {
  continued,
  loadPreviousRules,
  type OldState,
  oldStatesOf,
  RAISE,
  RAISED_STATES,
  type RaisedState,
  raisedBy,
} from "../../support/releases/old-states.ts";
import {
  FIRST_RELEASE,
  LAST_RELEASE,
  MIGRATED_RELEASES,
  type Release,
} from "../../support/releases/releases.ts";
import { inMemory } from "../store/sample.ts";
import { durabilityChange, THREE_STANDBYS } from "./old-store.ts";

function record(): Promise<void> {
  return inMemory(async (directory) => {
    const previous = await loadPreviousRules(join(directory, "release"));
    for (const release of MIGRATED_RELEASES) {
      const lines = oldStatesOf(release).map(({ state, next }) => {
        // The JSON round trip is the one that a stored state takes.
        const raised = JSON.parse(JSON.stringify(raisedBy(previous, state)));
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
      withSortedKeys(migratedForRecovery(state, RAISE)),
      withSortedKeys(raised),
    ]);
  });

  test("the next command, which an old log may have left unapplied, does not throw", () => {
    const failed = cases.filter(({ state, next }) =>
      continued(apply, beginMigration(state, RAISE), next).answers.some(
        ({ outcome }) => !outcome.ok && outcome.code === "command-failed",
      ),
    );
    expect(failed.map(({ place }) => place)).toEqual([]);
  });

  test("X17: a change of the spec that an old log has left unapplied is kept, and is in the spec's history", () => {
    expectSame(cases, ({ state }) => {
      const applied = apply(beginMigration(state, RAISE), durabilityChange(state));
      const migrated = finishMigration(defined(applied.state, "it is formed"), RAISE).state;
      const isRecorded = migrated.specHistory?.some(({ generation }) => generation === state.generation + 1);
      return [
        [applied.outcome, migrated.spec.durability, isRecorded, verifiedVersionsOf(migrated).ok],
        [{ ok: true }, THREE_STANDBYS, true, true],
      ];
    });
  });

  test(`once ${LAST_RELEASE.version} has raised them, the next command does what it does in that release`, () => {
    expectSame(cases, (each) => [continued(apply, each.raised, each.next), each.continued]);
  });
});

test("a migration that the previous release has begun ends at that release's level, whose members may still run", () => {
  const { state } = defined(oldStatesOf(FIRST_RELEASE).at(-1), "there are states");
  const begun = { ...beginMigration(state, RAISE), featureLevel: LAST_RELEASE.featureLevel };
  expect(finishMigration(begun, RAISE).state).toEqual(migratedForRecovery(state, RAISE));
});
