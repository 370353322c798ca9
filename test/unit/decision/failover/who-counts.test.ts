/** Learners do not count for the majority, and a standby that may not become the primary is synchronous only in reserve. */

import { expect, test } from "bun:test";
import { DEFAULT_TAGS } from "../../../../src/cluster/member.ts";
import type { SyncStandbys } from "../../../../src/cluster/safety/epoch-state.ts";
import { DEFAULT_QUORUM } from "../../../../src/cluster/spec/spec.ts";
import type { ClusterSnapshot } from "../../../../src/decision/cluster-snapshot.ts";
import { decideSyncStandbys } from "../../../../src/decision/failover/decide-sync-standbys.ts";
import { explainLoss } from "../../../../src/decision/failover/explain.ts";
import { predictPrimaryLoss } from "../../../../src/decision/failover/prediction.ts";
import { judgePrimary } from "../../../../src/decision/failover/suspicion.ts";
import {
  clusterState,
  clusterView,
  cohort,
  id,
  lsn,
  member,
  observation,
  pledgedStandby,
  primary,
  reign,
  SHORT_SPEC,
  standby,
} from "../../../support/situation.ts";

test("the leader and the prediction count the same voters", () => {
  const state = clusterState({ members: ["m1", "m2", "m3", "m4", "m5"].map((name) => member(name)) });
  const seeing = (...names: string[]) => {
    const seen = Object.fromEntries(names.map((name) => [name, { postgres: pledgedStandby() }]));
    const view = clusterView(state, seen, { voterIds: ["m1", "m2", "m3"].map(id) });
    return [judgePrimary(view, reign()), explainLoss(view, new Set([id("m1")]), id("m2")).outcome];
  };
  expect(seeing("m2", "m3")).toMatchObject([{ reason: "member-lost" }, "failover"]);
  expect(seeing("m2", "m4", "m5")).toMatchObject([{ reason: "most-members-silent" }, "held"]);
});

/** Returns the leader's view while m3 may not become the primary, with the primary's status and the epoch. */
function situation(rule: SyncStandbys, streaming: string[], ofState = {}, ofView = {}) {
  const members = Object.entries({ m1: "a", m2: "a", m3: "b" }).map(([name, zone]) =>
    member(name, { tags: { ...DEFAULT_TAGS, zone, isNoFailover: name === "m3" } }),
  );
  const [present, postgres] = [reign({ cohort: rule }), primary(1, streaming)];
  const state = clusterState({ members, reign: present, ...ofState });
  const seen = Object.fromEntries(streaming.map((name) => [name, { postgres: standby() }]));
  return [
    clusterView(state, { m1: { postgres }, ...seen }, { selfId: id("m1"), ...ofView }),
    present,
    postgres,
  ] as const;
}

/** Returns the next rule, or null if the rule stays. */
function nextRule(...given: Parameters<typeof situation>) {
  const decision = decideSyncStandbys(...situation(...given));
  return decision?.kind === "propose" && decision.change.kind === "change-cohort"
    ? decision.change.cohort
    : null;
}

test("a standby that may not become the primary leaves the rule, and returns when too few others stream", () => {
  expect(nextRule(cohort(1, "m2", "m3"), ["m2", "m3"])).toEqual(cohort(1, "m2"));
  expect(nextRule(cohort(1, "m2"), ["m2", "m3"])).toBeNull();
  expect(nextRule(cohort(1, "m2"), ["m3"])).toEqual(cohort(1, "m2", "m3"));
});

test.each([
  ["zones", { spec: { ...SHORT_SPEC, durability: { ...DEFAULT_QUORUM, acrossZones: true } } }],
  ["a restart", { restart: {} }],
  ["an initialization", { operations: [{ kind: "initialize", status: "running" }] }],
])("it joins the rule for the sake of %s", (_, ofState) => {
  expect(nextRule(cohort(1, "m2"), ["m2", "m3"], ofState)).toEqual(cohort(1, "m2", "m3"));
});

test("it stays in the rule if the other standby's loss would cost the majority that lets it join", () => {
  const withVoter = (name: string) =>
    nextRule(cohort(1, "m2", "m3"), ["m2", "m3"], {}, { voterIds: [id(name)] });
  expect([withVoter("m2"), withVoter("m1")]).toEqual([null, cohort(1, "m2")]);
});

test("the prediction counts on it only while a majority is left", () => {
  const withVoters = (...names: string[]) => {
    const [view] = situation(cohort(1, "m2"), ["m2", "m3"], {}, { voterIds: names.map(id) });
    return explainLoss(view, new Set([id("m2")]), id("m1")).outcome;
  };
  expect([withVoters("m1", "m2", "m3"), withVoters("m2")]).toEqual(["goes-on", "commits-wait"]);
});

test("a failover counts as possible while it is ahead of the successor, because it rejoins by itself", () => {
  const [{ state, observations, nowMs, nowWallMs, voterIds }] = situation(cohort(1, "m2"), ["m2", "m3"]);
  const ahead = observation("m3", { postgres: standby({ receivedLsn: lsn(200) }) });
  const snapshot = {
    state,
    nowMs,
    nowWallMs,
    selfId: id("m1"),
    selfStatus: null,
    raft: { voterIds, leaderId: id("m2") },
    observations: new Map([...observations, [id("m3"), ahead]]),
  };
  expect(predictPrimaryLoss(snapshot as unknown as ClusterSnapshot)?.writes).toBe("available");
});
