import { describe, expect, test } from "bun:test";
import { DEFAULT_TAGS } from "../../../../src/cluster/member.ts";
import { DEFAULT_QUORUM } from "../../../../src/cluster/spec/spec.ts";
import type { ClusterState, FailoverRecord } from "../../../../src/cluster/state.ts";
import type { ClusterSnapshot } from "../../../../src/decision/cluster-snapshot.ts";
import { decideSyncStandbys } from "../../../../src/decision/failover/decide-sync-standbys.ts";
import { usualFailoverMs } from "../../../../src/decision/failover/explain.ts";
import {
  predictLoss,
  predictStop,
  reliableStandbyIds,
} from "../../../../src/decision/failover/prediction.ts";
import {
  clusterState,
  clusterView,
  cohort,
  id,
  member,
  primary,
  reign,
  type Seen,
  SHORT_SPEC,
  standby,
} from "../../../support/situation.ts";

const HEALTHY: Readonly<Record<string, Seen>> = {
  m1: { postgres: primary(1, ["m2", "m3"]) },
  m2: { postgres: standby() },
  m3: { postgres: standby() },
};
const NOT_STREAMING = {
  m1: { postgres: primary(1, ["m2"]) },
  m3: { postgres: standby({ walReceiver: null }) },
};
const DEGRADE = { ...SHORT_SPEC, durability: { ...DEFAULT_QUORUM, onQuorumLoss: "degrade" as const } };

/** What m2 sees while it leads. */
function snapshotOf(
  seen: Readonly<Record<string, Seen>>,
  state: ClusterState = clusterState(),
): ClusterSnapshot {
  const view = clusterView(state, { ...HEALTHY, ...seen });
  const raft = { voterIds: view.voterIds, leaderId: view.selfId } as ClusterSnapshot["raft"];
  return { ...view, selfStatus: null, raft, appliedIndex: 0 };
}

/** Returns the answers for the loss of m1, m2 and m3, and for their planned stop. */
function answersOf(snapshot: ClusterSnapshot) {
  const ids = ["m1", "m2", "m3"].map(id);
  return {
    lost: ids.map((each) => predictLoss(snapshot, [each]).writes),
    stopped: ids.map((each) => predictStop(snapshot, each).writes),
  };
}

describe("a loss and a planned stop get the same answer", () => {
  const full = {
    place: "data",
    lastSyncMs: 1,
    pendingMs: null,
    freeBytes: 0,
    totalBytes: 1,
    isFull: true,
  } as const;
  test.each<[string, Record<string, Seen>, string]>([
    ["is sound", {}, "available"],
    ["runs but does not stream", NOT_STREAMING, "blocked"],
    ["has a full disk", { m3: { postgres: standby(), more: { disks: [full] } } }, "blocked"],
    ["has just lost its connection", { m3: { postgres: standby(), isConnected: false } }, "unknown"],
    ["is overdue", { m3: { postgres: standby(), silentMs: 900 } }, "unknown"],
    ["is gone", { ...NOT_STREAMING, m3: { postgres: standby(), silentMs: 60_000 } }, "blocked"],
  ])("while m3 %s", (_, seen, answer) => {
    const answers = [answer, answer, "available"];
    expect(answersOf(snapshotOf(seen))).toEqual({ lost: answers, stopped: answers } as ReturnType<
      typeof answersOf
    >);
  });
});

test("an unknown answer names the silent member, and neither a successor nor a downtime", () => {
  const snapshot = snapshotOf({ m3: { postgres: standby(), isConnected: false } });
  expect(predictLoss(snapshot, [id("m1")])).toMatchObject({
    outcome: "unknown",
    detail: expect.stringMatching(/^m3 /),
    successorId: null,
    writableAfterMs: null,
  });
  expect(reliableStandbyIds(snapshot, id("m2"))).toEqual([id("m2")]);
});

test("a silent member on which nothing depends leaves the answer known", () => {
  const standbys = ["m2", "m3", "m4", "m5"];
  const members = ["m1", ...standbys].map((name) => member(name));
  const state = clusterState({ members, reign: reign({ cohort: cohort(1, "m2", "m3", "m4") }) });
  const seen = {
    m1: { postgres: primary(1, standbys) },
    m4: { postgres: standby() },
    m5: { postgres: standby(), isConnected: false },
  };
  expect(predictLoss(snapshotOf(seen, state), [id("m1")]).writes).toBe("available");
});

test("degrade waits only a while for a standby that runs but does not stream, and the estimate includes that", () => {
  const [usual, delayed] = [{}, NOT_STREAMING].map((seen) =>
    predictLoss(snapshotOf(seen, clusterState({ spec: DEGRADE })), [id("m1")]),
  );
  expect([delayed?.writes, delayed?.cohort?.k]).toEqual(["available", 0]);
  expect(delayed?.writableAfterMs).toBeGreaterThan((usual?.writableAfterMs ?? 0) + DEGRADE.timing.suspectMs);
  const first = reign({
    primaryId: id("m2"),
    cohort: cohort(1, "m3"),
    inheritedRules: [cohort(1, "m2", "m3")],
  });
  const successor = primary(1, [], { commitWaitMs: 60_000 });
  const view = clusterView(clusterState({ spec: DEGRADE, reign: first }), {
    m2: { postgres: successor },
    m3: NOT_STREAMING.m3,
  });
  expect(decideSyncStandbys(view, first, successor)?.kind).toBe("hold");
  const established = { ...successor, isEstablished: true } as const;
  expect(decideSyncStandbys(view, first, established)?.reason).toBe("cohort-weakening");
  const blocking = { ...view, state: { ...view.state, spec: SHORT_SPEC } };
  expect(decideSyncStandbys(blocking, first, established)?.kind).toBe("hold");
});

test("a synchronous standby that may not be promoted makes it unknown, although it is not ahead now", () => {
  const members = [
    member("m1"),
    member("m2"),
    member("m3", { tags: { ...DEFAULT_TAGS, isNoFailover: true } }),
  ];
  const writesWith = (...names: string[]) =>
    predictLoss(snapshotOf({}, clusterState({ members, reign: reign({ cohort: cohort(1, ...names) }) })), [
      id("m1"),
    ]).writes;
  expect([writesWith("m2", "m3"), writesWith("m2")]).toEqual(["unknown", "available"]);
});

test("a failover that has waited does not become the next estimate", () => {
  const lasting = (afterMs: number) =>
    ({ kind: "automatic", phases: [{ phase: "writable", afterMs }] }) as unknown as FailoverRecord;
  expect(usualFailoverMs([lasting(90_000)])).toBe(usualFailoverMs([]));
  expect(usualFailoverMs([lasting(450), lasting(90_000)])).toBe(450);
});

describe("a standby that streams, but that the primary cannot connect to", () => {
  const seen = { m1: { postgres: primary(1, ["m2", "m3"]), more: { unreachableStandbyIds: [id("m3")] } } };

  test("makes only the primary's loss unknown, although another standby would be chosen now", () => {
    expect(predictLoss(snapshotOf({}), [id("m1")]).successorId).toBe(id("m2"));
    expect(answersOf(snapshotOf(seen)).lost).toEqual(["unknown", "available", "available"]);
    expect(predictLoss(snapshotOf(seen), [id("m1")])).toMatchObject({
      outcome: "unknown",
      detail: `m3 could be promoted, but the primary cannot connect to its PostgreSQL at ${member("m3").postgresAddress}`,
      writableAfterMs: null,
    });
  });

  test("does not matter if it may not be promoted", () => {
    const barred = member("m3", { tags: { ...DEFAULT_TAGS, isNoFailover: true } });
    const members = [member("m1"), member("m2"), barred];
    const state = clusterState({ members, reign: reign({ cohort: cohort(1, "m2") }) });
    expect(predictLoss(snapshotOf(seen, state), [id("m1")]).writes).toBe("available");
  });
});

test("a primary whose PostgreSQL is down still counts for the majority", () => {
  const stopped = { postgres: { kind: "stopped" } } as Seen;
  const gone = { postgres: standby(), silentMs: 60_000 };
  expect(predictLoss(snapshotOf({ m1: stopped, m3: gone }), [])).toMatchObject({
    isMajorityLeft: true,
    reason: null,
  });
  const cutOff = { m1: { ...stopped, isConnected: false }, m2: NOT_STREAMING.m3, m3: gone };
  expect(predictLoss(snapshotOf(cutOff), [])).toMatchObject({
    isMajorityLeft: false,
    reason: "majority-lost",
  });
});

test.each([
  [true, "cohort-replacing"],
  [false, undefined],
] as const)("a stuck synchronous standby leaves the rule if its disk is full (%p)", (isFull, reason) => {
  const serving = primary(1, ["m2", "m3"]);
  const postgres = {
    ...serving,
    standbys: serving.standbys.map((each) =>
      each.name === "guacamole:m3" ? { ...each, stuckMs: 2_000 } : each,
    ),
  };
  const disk = {
    place: "data",
    lastSyncMs: 1,
    pendingMs: null,
    freeBytes: 0,
    totalBytes: 1,
    isFull,
  } as const;
  const m3 = { postgres: standby(), more: { disks: [disk] } };
  const view = clusterView(clusterState(), { ...HEALTHY, m1: { postgres }, m3 });
  expect(decideSyncStandbys(view, reign(), postgres)?.reason).toBe(reason);
});

test("a delayed standby is not counted on, even if the next primary has no other", () => {
  const spec = { ...SHORT_SPEC, replication: { delays: { m3: { ms: 60_000 } } } };
  const state = clusterState({ spec, reign: reign({ cohort: cohort(1, "m2") }) });
  expect(predictLoss(snapshotOf(NOT_STREAMING, state), [id("m1")]).writes).toBe("blocked");
});
