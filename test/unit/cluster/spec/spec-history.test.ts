import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { hashJson } from "../../../../src/base/json-hash.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import type { HbaRule } from "../../../../src/cluster/hba/hba-rule.ts";
import type { ClusterSpec } from "../../../../src/cluster/spec/spec.ts";
import {
  blame,
  changesBetween,
  specAtGeneration,
  verifiedVersionsOf,
  withChangesUndone,
} from "../../../../src/cluster/spec/spec-history.ts";
import type { SpecVersion } from "../../../../src/cluster/spec/spec-version.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { clusterState } from "../../../support/situation.ts";

const BEGIN = clusterState();

function changed(state: ClusterState, spec: ClusterSpec, reason?: string): ClusterState {
  const change: Change = { kind: "change-spec", generation: state.generation, spec };
  const asked = { address: null, request: "PATCH /v1/topology", ...(reason === undefined ? {} : { reason }) };
  const applied = apply(state, { id: `c${state.generation}`, atMs: 1_000, by: "ann", change, asked });
  if (applied.state === null || !applied.outcome.ok) throw new Error("it was refused");
  return applied.state;
}

const voters = (spec: ClusterSpec, votersMax: number): ClusterSpec => ({ ...spec, consensus: { votersMax } });
function toldOf(state: ClusterState): readonly SpecVersion[] {
  const told = verifiedVersionsOf(state);
  if (!told.ok) throw new Error(told.error);
  return told.value;
}
const parameters = (spec: ClusterSpec, cluster: Record<string, string>): ClusterSpec => ({
  ...spec,
  postgres: { parameters: { cluster } },
});

describe("the chain of versions", () => {
  const second = changed(BEGIN, voters(BEGIN.spec, 3), "fewer");
  const third = changed(second, parameters(second.spec, { work_mem: "8MB", wal_level: "logical" }));
  const fourth = changed(third, parameters(voters(third.spec, 5), { work_mem: "16MB" }), "INC-1");

  test("names the author and reason of each version, and can restore each", () => {
    const history = fourth.specHistory ?? [];
    expect(history.map(({ generation, by, reason }) => [generation, by, reason] as const)).toEqual([
      [2, "ann", "fewer"],
      [3, "ann", null],
      [4, "ann", "INC-1"],
    ] as never);
    expect(history.at(-1)?.changes.map(({ path }) => path.join("."))).toEqual([
      "consensus.votersMax",
      "postgres.parameters.cluster.wal_level",
      "postgres.parameters.cluster.work_mem",
    ]);
    const told = toldOf(fourth);
    expect(told.map(({ checksum }) => checksum)).toEqual(history.map(({ checksum }) => checksum));
    expect(told.map(({ changes }) => changes)).toEqual(
      [BEGIN, second, third].map(({ spec }, index) =>
        changesBetween(spec, [second, third, fourth][index]?.spec),
      ),
    );
    for (const state of [second, third, fourth])
      expect(specAtGeneration(fourth, state.generation)).toEqual({ ok: true, value: state.spec });
    expect(specAtGeneration(fourth, 1)).toEqual({ ok: false, error: "unknown-generation" });
    expect(specAtGeneration(fourth, 5)).toEqual({ ok: false, error: "unknown-generation" });
  });

  test("finds for each value the version that last set it", () => {
    const found = (path: string) => blame(fourth).find((each) => each.path.join(".") === path)?.version;
    expect(found("postgres.parameters.cluster.work_mem")?.generation).toBe(4 as never);
    expect(found("consensus.votersMax")?.reason).toBe("INC-1");
    expect(found("durability.mode")).toBeNull();
  });

  test.each([
    ["the spec itself", { ...fourth, spec: voters(fourth.spec, 7) }],
    ["who changed it", tampered({ by: "eve" })],
    ["the reason", tampered({ reason: "because" })],
    [
      "what was there before",
      tampered({ changes: [{ path: ["consensus", "votersMax"], before: 9, after: 3 }] }, 2),
    ],
    ["the chain", { ...fourth, specHistory: fourth.specHistory?.toSpliced(1, 1) }],
  ] as const)("shows that %s was altered", (_what, state) => {
    expect(specAtGeneration(state as ClusterState, 2)).toEqual({ ok: false, error: "chain-broken" });
    expect(verifiedVersionsOf(state as ClusterState)).toEqual({ ok: false, error: "chain-broken" });
  });

  function tampered(extra: object, at = 1): ClusterState {
    const specHistory = (fourth.specHistory ?? []).map((each, index) =>
      index === at ? { ...each, ...extra } : each,
    );
    return { ...fourth, specHistory };
  }

  test("includes the present spec", () => {
    const altered = { ...fourth, spec: voters(fourth.spec, 7) };
    expect(specAtGeneration(altered, fourth.generation)).toEqual({ ok: false, error: "chain-broken" });
  });

  test("is limited, and is still complete after the oldest versions were removed", () => {
    let state = BEGIN;
    for (let count = 0; count < 250; count += 1)
      state = changed(state, parameters(state.spec, { work_mem: `${count}MB` }));
    const history = state.specHistory ?? [];
    expect(history).toHaveLength(200);
    expect(specAtGeneration(state, history[0]?.generation ?? 0).ok).toBe(true);
    const grown = changed(state, parameters(state.spec, { "app.blob": "x".repeat(2_200_000) }));
    expect(specAtGeneration(grown, state.generation)).toEqual({ ok: true, value: state.spec });
    const large = changed(grown, state.spec);
    // More than is kept: there is no way back from here.
    expect(large.specHistory).toHaveLength(1);
    expect(specAtGeneration(large, state.generation)).toEqual({ ok: false, error: "unknown-generation" });
    expect(specAtGeneration(large, large.generation).ok).toBe(true);
  });

  test("has no version for a change without effect", () =>
    expect(changed(fourth, structuredClone(fourth.spec)).specHistory).toEqual(fourth.specHistory));
});

describe("two thousand rules for connections", () => {
  const rules = (network: number): readonly HbaRule[] =>
    Array.from({ length: 2_000 }, (_, index) => ({
      type: "hostssl",
      databases: [`db${index % 40}`],
      users: [`user${index}`],
      address: `10.${network}.${index >> 8}.${index & 255}/32`,
      method: "scram-sha-256",
    }));
  const withRules = (state: ClusterState, hba: readonly HbaRule[]) =>
    changed(state, { ...state.spec, access: { revision: state.generation + 1, hba } });
  const first = withRules(BEGIN, rules(1));
  const second = withRules(first, rules(2));

  test("can be restored exactly after others replaced them, and so can the others", () => {
    const back = specAtGeneration(second, first.generation);
    if (!back.ok) throw new Error(back.error);
    expect(JSON.stringify(back.value.access)).toBe(JSON.stringify(first.spec.access));
    // As a member that was started again has it.
    const third = JSON.parse(JSON.stringify(withRules(second, back.value.access?.hba ?? []))) as ClusterState;
    const again = specAtGeneration(third, second.generation);
    if (!again.ok) throw new Error(again.error);
    expect(JSON.stringify(again.value.access?.hba)).toBe(JSON.stringify(rules(2)));
    expect(toldOf(third).at(-1)?.changes).toEqual(changesBetween(second.spec, third.spec));
    expect(blame(third).find(({ path }) => path.join(".") === "access.hba")?.version?.generation).toBe(
      third.generation,
    );
  });

  test("cost the state the size of the replaced rules, once", () => {
    const sizeOf = (value: unknown) => JSON.stringify(value).length;
    expect(sizeOf(second) - sizeOf(first)).toBeLessThan(sizeOf(rules(1)) + 1_000);
    const one = withRules(second, rules(2).with(1_000, { ...(rules(2)[7] as HbaRule), method: "reject" }));
    expect(sizeOf(one) - sizeOf(second)).toBeLessThan(1_000);
  });
});

test("versions that also contain the new values can still be read", () => {
  const spec = (hba: readonly HbaRule[]): ClusterSpec => ({ ...BEGIN.spec, access: { revision: 1, hba } });
  const rule = (user: string): HbaRule => ({
    type: "local",
    databases: ["all"],
    users: [user],
    method: "md5",
  });
  const specs = [spec([rule("a"), rule("b")]), spec([rule("a"), rule("c"), rule("d")])] as const;
  let parent: string | null = null;
  const specHistory = specs.map((each, index) => {
    const said = {
      ...{ generation: (index + 2) as never, parent, specHash: hashJson(each), by: "ann", byName: null },
      ...{
        reason: null,
        request: null,
        atMs: 1,
        changes: changesBetween(specs[index - 1] ?? BEGIN.spec, each),
      },
    };
    parent = hashJson(said);
    return { ...said, checksum: parent };
  });
  const state = { ...BEGIN, generation: 3 as never, spec: specs[1], specHistory };
  expect(specAtGeneration(state, 2)).toEqual({ ok: true, value: specs[0] });
  expect(toldOf(state)).toEqual(specHistory);
});

const json = fc.jsonValue({ maxDepth: 4 }) as fc.Arbitrary<unknown>;

describe("the changes between two values", () => {
  test("restore the first value when they are undone, whatever the two are", async () => {
    await fc.assert(
      fc.property(fc.dictionary(fc.string(), json), fc.dictionary(fc.string(), json), (before, after) => {
        const back = withChangesUndone(after, changesBetween(before, after));
        expect(hashJson(back)).toBe(hashJson(before));
      }),
    );
  });

  test("are empty if only the order of keys differs", () => {
    const [a, b] = [
      { x: [1, { p: 1, q: 2 }], y: null },
      { y: null, x: [1, { q: 2, p: 1 }] },
    ];
    expect(changesBetween(a, b)).toEqual([]);
    expect(hashJson(a)).toBe(hashJson(b));
    expect(hashJson({ x: 1 })).not.toBe(hashJson({ x: "1" }));
  });

  test("of a list cover the part between the common beginning and the common end", () => {
    const [before, after] = [
      ["a", "b", "c", "d"],
      ["a", "x", "d"],
    ];
    expect(changesBetween({ list: before }, { list: after })).toEqual([
      { path: ["list"], at: 1, before: ["b", "c"], after: ["x"] },
    ]);
  });
});
