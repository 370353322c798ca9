/** Learners do not count for the majority, and a standby that may not become the primary is synchronous only in reserve. */
import { expect, test } from "bun:test";
import { DEFAULT_TAGS } from "../../../../src/cluster/member.ts";
import { DEFAULT_QUORUM, DEFAULT_SPEC } from "../../../../src/cluster/spec/spec.ts";
import { standbyNameOf } from "../../../../src/cluster/state.ts";
import { decideSyncStandbys } from "../../../../src/decision/failover/decide-sync-standbys.ts";
import { explainLoss } from "../../../../src/decision/failover/explain.ts";
import { judgePrimary } from "../../../../src/decision/failover/suspicion.ts";
import {
  clusterState,
  clusterView,
  cohort,
  id,
  member,
  pledgedStandby,
  primary,
  reign,
  standby,
} from "../../../support/situation.ts";

test("the leader and the prediction count the same voters", () => {
  const state = clusterState({ members: ["m1", "m2", "m3", "m4", "m5"].map((name) => member(name)) });
  const seeing = (...names) => {
    const seen = Object.fromEntries(names.map((name) => [name, { postgres: pledgedStandby() }]));
    const view = clusterView(state, seen, { voterIds: ["m1", "m2", "m3"].map(id) });
    return [judgePrimary(view, state.reign).reason, explainLoss(view, new Set([id("m1")]), id("m2")).outcome];
  };
  expect(seeing("m2", "m3")).toEqual(["member-lost", "failover"]);
  expect(seeing("m2", "m4", "m5")).toEqual(["most-members-silent", "held"]);
});

/** Returns the next rule while m3 may not become the primary, or null if the rule stays. */
function nextRule(rule, streaming, ofState = {}) {
  const members = [
    ["m1", "a"],
    ["m2", "a"],
    ["m3", "b"],
  ].map(([name, zone]) => member(name, { tags: { ...DEFAULT_TAGS, zone, isNoFailover: name === "m3" } }));
  const state = clusterState({ members, reign: reign({ cohort: rule }), ...ofState });
  const [connection] = primary(1, ["m2"]).standbys;
  const postgres = primary(1, [], {
    standbys: streaming.map((name) => ({ ...connection, name: standbyNameOf(state, id(name)) })),
  });
  const seen = Object.fromEntries(streaming.map((name) => [name, { postgres: standby() }]));
  return (
    decideSyncStandbys(
      clusterView(state, { m1: { postgres }, ...seen }, { selfId: id("m1") }),
      state.reign,
      postgres,
    )?.change.cohort ?? null
  );
}

test("a standby that may not become the primary leaves the rule, and returns when too few others stream", () => {
  expect(nextRule(cohort(1, "m2", "m3"), ["m2", "m3"])).toEqual(cohort(1, "m2"));
  expect(nextRule(cohort(1, "m2"), ["m2", "m3"])).toBeNull();
  expect(nextRule(cohort(1, "m2"), ["m3"])).toEqual(cohort(1, "m2", "m3"));
});

test.each([
  ["zones", { spec: { ...DEFAULT_SPEC, durability: { ...DEFAULT_QUORUM, acrossZones: true } } }],
  ["a restart", { restart: {} }],
  ["an initialization", { operations: [{ kind: "initialize", status: "running" }] }],
])("it joins the rule for the sake of %s", (_, ofState) => {
  expect(nextRule(cohort(1, "m2"), ["m2", "m3"], ofState)).toEqual(cohort(1, "m2", "m3"));
});
