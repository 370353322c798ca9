/** "What if these were lost?", answered by the decisions that would be made then. */
import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Member } from "../../../../src/cluster/member.ts";
import type { Fence } from "../../../../src/cluster/safety/epoch-state.ts";
import type { ClusterSpec } from "../../../../src/cluster/spec/spec.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import type { ClusterView } from "../../../../src/decision/cluster-view.ts";
import { explainLoss } from "../../../../src/decision/failover/explain.ts";
import { HOLD_REMEDIES } from "../../../../src/decision/hold-remedies.ts";
import { REASONS } from "../../../../src/decision/reasons.ts";
import {
  clusterState,
  clusterView,
  cohort,
  id,
  lsn,
  member,
  NOW_MS,
  pledgedStandby,
  primary,
  reign,
  type Seen,
  SHORT_SPEC,
  standby,
  timeline,
} from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";

const STATE = clusterState();
const HEALTHY: Readonly<Record<string, Seen>> = {
  m1: { postgres: primary(1, ["m2", "m3"]) },
  m2: { postgres: standby({ receivedLsn: lsn(100) }) },
  m3: { postgres: standby({ receivedLsn: lsn(90) }) },
};

function ask(
  names: readonly string[],
  state: ClusterState = STATE,
  seen: Readonly<Record<string, Seen>> = HEALTHY,
  extra: Partial<ClusterView> = {},
  leader: string | null = "m2",
) {
  const leaderId = leader === null ? null : id(leader);
  return explainLoss(clusterView(state, seen, extra), new Set(names.map(id)), leaderId);
}

describe("explainLoss()", () => {
  test("of the primary: who takes over, why not another member, how fast, and that nothing is lost", () => {
    expect(ask(["m1"])).toMatchObject({
      outcome: "failover",
      successorId: id("m2"),
      passedOver: [
        { memberId: id("m1"), reason: wording("candidate-not-responding") },
        { memberId: id("m3"), reason: wording("behind-by-bytes", "10") },
      ],
      detectionMs: 1_000,
      writableAfterMs: 1_300,
      loss: null,
      isMajorityLeft: true,
    });
  });

  test("of the primary and a standby: too few are left, also in the Raft group", () => {
    expect(ask(["m1", "m3"])).toMatchObject({
      outcome: "held",
      reason: "majority-lost",
      detail: "1 of 3 voters left: m2",
      isMajorityLeft: false,
    });
    // Whoever is left hears nobody: it is not its network that is to be mended.
    expect(HOLD_REMEDIES["majority-lost"]).not.toContain("network");
    const members = [...STATE.members, member("m4", { kind: "witness" }), member("m5", { kind: "witness" })];
    const seen = {
      ...HEALTHY,
      m4: { postgres: { kind: "witness" } },
      m5: { postgres: { kind: "witness" } },
    } as const;
    expect(ask(["m1", "m3"], { ...STATE, members }, seen)).toMatchObject({
      outcome: "held",
      reason: "waiting-for-pledges",
      detail: "missing: m1, m3",
      isMajorityLeft: true,
    });
  });

  test("of a standby: writes continue, or wait, or need fewer standbys", () => {
    expect(ask(["m3"]).outcome).toBe("goes-on");
    const two = clusterState({
      reign: reign({ cohort: cohort(1, "m2") }),
      members: [member("m1"), member("m2"), member("m4", { kind: "witness" })],
    });
    const seen = {
      m1: { postgres: primary(1, ["m2"]) },
      m2: { postgres: standby() },
      m4: { postgres: { kind: "witness" } },
    } as const;
    const self = { selfId: id("m4") };
    expect(ask(["m2"], two, seen, self)).toMatchObject({ outcome: "commits-wait", reason: "quorum-lost" });
    const degrade: ClusterSpec = {
      ...SHORT_SPEC,
      durability: { mode: "quorum", synchronousStandbys: 1, onQuorumLoss: "degrade" },
    };
    expect(ask(["m2"], { ...two, spec: degrade }, seen, self).outcome).toBe("commits-weaker");
  });

  test("of all members except the primary: it continues, although nothing can be committed to the log (F9)", () => {
    const k0 = clusterState({ reign: reign({ cohort: cohort(0) }) });
    expect(
      ask(["m2", "m3"], k0, { ...HEALTHY, m1: { postgres: primary(0, []) } }, { selfId: id("m1") }),
    ).toMatchObject({
      outcome: "goes-on",
      isMajorityLeft: false,
    });
  });

  test("under a lease: the failover waits for its end, and the possible loss is named", () => {
    const spec: ClusterSpec = { ...SHORT_SPEC, durability: { mode: "async", maxLagBytes: 50 } };
    const leased = clusterState({ spec, reign: reign({ cohort: { standbyIds: [], k: 0, isLeased: true } }) });
    expect(ask(["m1"], leased)).toMatchObject({ outcome: "failover", writableAfterMs: 6_300 });
    expect(ask(["m1"], leased).loss).toContain("async");
    expect(ask(["m1"], leased, HEALTHY, { primaryLsn: lsn(1_000) })).toMatchObject({
      outcome: "held",
      reason: "successor-too-far-behind",
      offer: { memberId: id("m2") },
    });
  });

  test("during a pause, and without a member that may be promoted", () => {
    const pauses = [{ reason: "storage", by: "ann", atMs: 0 }];
    expect(ask(["m1"], { ...STATE, pauses })).toMatchObject({
      outcome: "held",
      reason: "paused",
      detail: "storage",
    });
    const tags = { failoverPriority: 0, isNoFailover: true };
    const members = [member("m1"), member("m2", { tags }), member("m3", { tags })];
    expect(ask(["m1"], { ...STATE, members })).toMatchObject({
      reason: "most-advanced-not-eligible",
      offer: null,
    });
  });

  test("of nobody, while a failover is held: the reason, and who could be appointed with a loss", () => {
    const fence: Fence = { reason: "member-lost", preferredId: null, fencedAtWallMs: NOW_MS };
    const fenced = { ...STATE, reign: reign({ fence }) };
    const seen = { m2: { postgres: pledgedStandby(100) } };
    const voterIds = [id("m2")];
    expect(ask([], fenced, seen, { voterIds })).toMatchObject({
      outcome: "held",
      reason: "waiting-for-pledges",
      offer: { memberId: id("m2"), position: { lsn: 100 } },
    });
  });

  test("a member that may not be promoted, or is being removed, is not offered", () => {
    const fence: Fence = { reason: "member-lost", preferredId: null, fencedAtWallMs: NOW_MS };
    const left = (m2: Partial<Member>) => {
      const members = [member("m1"), member("m2", m2), member("m3")];
      const fenced = { ...STATE, members, reign: reign({ fence }) };
      return ask([], fenced, { m2: { postgres: pledgedStandby(100) } }, { voterIds: [id("m2")] });
    };
    const tags = { failoverPriority: 0, isNoFailover: true };
    expect(left({ tags })).toMatchObject({
      reason: "standbys-not-eligible",
      detail: "m2; missing: m1, m3",
      offer: null,
    });
    expect(left({ isLeaving: true })).toMatchObject({ reason: "waiting-for-pledges", offer: null });
  });

  test("of nobody, while the rules name no member that is left: another one can be appointed with a loss", () => {
    const fence: Fence = { reason: "member-lost", preferredId: null, fencedAtWallMs: NOW_MS };
    const alone = { ...STATE, reign: reign({ fence, cohort: cohort(0) }) };
    const seen = { m2: { postgres: pledgedStandby(90) }, m3: { postgres: pledgedStandby(100) } };
    expect(ask([], alone, seen)).toMatchObject({
      reason: "waiting-for-pledges",
      offer: { memberId: id("m3"), position: { lsn: 100 } },
    });
    // It died right after its appointment: nobody had joined its cohort, and the others lack what it had. The reign before it had a lease.
    const appointedAt = { timeline: timeline(2), lsn: lsn(200) };
    const inheritedRules = [{ standbyIds: [], k: 0, isLeased: true, isOfBefore: true }];
    const young = { ...STATE, reign: reign({ fence, appointedAt, cohort: cohort(1), inheritedRules }) };
    expect(ask([], young, seen)).toMatchObject({ offer: { memberId: id("m3") } });
  });

  test("uses the duration of earlier failovers here, but not of switchovers", () => {
    const record = (afterMs: number, kind = "automatic") => ({
      kind,
      phases: [{ phase: "writable", afterMs }],
    });
    const records = [
      record(80),
      record(120),
      record(2_000),
      record(30, "switchover"),
      record(40, "switchover"),
    ];
    const failovers = records as unknown as NonNullable<ClusterState["failovers"]>;
    expect(ask(["m1"], { ...STATE, failovers }).writableAfterMs).toBe(1_120);
    const switchovers = failovers.filter(({ kind }) => kind === "switchover");
    expect(ask(["m1"], { ...STATE, failovers: switchovers }).writableAfterMs).toBe(1_300);
  });

  test("includes an election if the leader is lost too, or if there is none", () => {
    const members = [...STATE.members, member("m4", { kind: "witness" }), member("m5", { kind: "witness" })];
    const witness = { postgres: { kind: "witness" } } as const;
    const seen = { ...HEALTHY, m4: witness, m5: witness };
    const five = { ...STATE, members };
    const times = (names: readonly string[], leader: string | null, state: ClusterState = five) => {
      const { outcome, detectionMs, writableAfterMs } = ask(names, state, seen, {}, leader);
      return [outcome, detectionMs, writableAfterMs];
    };
    expect(times(["m1"], "m2")).toEqual(["failover", 1_000, 1_300]);
    // The leader's own silence is seen by whoever follows it: it lasts longer than the election.
    expect(times(["m1"], "m1")).toEqual(["failover", 1_000, 1_300]);
    expect(times(["m1", "m4"], "m4")).toEqual(["failover", 1_802, 2_102]);
    expect(times(["m1"], null)).toEqual(["failover", 1_802, 2_102]);
    const timing = { ...STATE.spec.timing, electionMsMin: 2_000, electionMsMax: 3_000 };
    expect(times(["m1"], "m1", { ...five, spec: { ...STATE.spec, timing } })).toEqual([
      "failover",
      3_002,
      3_302,
    ]);
    const spec: ClusterSpec = { ...SHORT_SPEC, durability: { mode: "async", maxLagBytes: 50 } };
    const cohortLeased = { standbyIds: [], k: 0, isLeased: true };
    const leased = { ...five, spec, reign: reign({ cohort: cohortLeased }) };
    // A new leader waits for a whole lease from its own election on.
    expect(times(["m1"], "m1", leased)).toEqual(["failover", 1_000, 7_102]);
  });
});

test("every way out belongs to a reason, and is a sentence", () => {
  for (const [reason, way] of Object.entries(HOLD_REMEDIES)) {
    expect(Object.keys(REASONS)).toContain(reason);
    expect(way).toMatch(/[.]$/);
  }
});

test("every hold of the leader has a way out (F10)", () => {
  const sources = [
    "decide-cluster",
    "failover/holds",
    "failover/decide-sync-standbys",
    "failover/suspicion",
  ].map((name) => readFileSync(join(import.meta.dir, `../../../../src/decision/${name}.ts`), "utf8"));
  const held = sources.flatMap((text) =>
    [...text.matchAll(/(?:hold|suspect)\(\s*"([a-z-]+)"|cohort: null, reason: "([a-z-]+)"/g)].map(
      ([, direct, step]) => direct ?? step ?? "",
    ),
  );
  expect(held).toContain("waiting-for-pledges");
  const dead = held.filter((reason) => reason !== "steady" && !Object.hasOwn(HOLD_REMEDIES, reason));
  expect(dead).toEqual([]);
});

test("everything that explain() waits for has a way out too (F10)", () => {
  const text = readFileSync(join(import.meta.dir, "../../../../src/decision/failover/explain.ts"), "utf8");
  const said = [...text.matchAll(/reason: "([a-z-]+)"/g)].map(([, reason]) => reason ?? "");
  expect(said).toContain("waiting-for-lease");
  // Commits go on, with fewer copies; a failover happens.
  const goesOn = ["cohort-weakening", "member-lost"];
  const dead = said.filter((reason) => !goesOn.includes(reason) && !Object.hasOwn(HOLD_REMEDIES, reason));
  expect(dead).toEqual([]);
});

describe("WAL that is left to replay", () => {
  /** It has all WAL up to `end`, and needs so long for it. */
  const behind = (end: number, ms: number): Seen => ({
    postgres: standby({ receivedLsn: lsn(end), replayedLsn: lsn(end - ms), pace: { bytesPerSecond: 1_000 } }),
  });
  const forecast = (successorMs: number, otherMs: number, state = STATE) => {
    const seen = { ...HEALTHY, m2: behind(90_000, successorMs), m3: behind(80_000, otherMs) };
    const { writableAfterMs, replay } = ask(["m1"], state, seen);
    return [writableAfterMs, ...replay.map(({ memberId }) => memberId)];
  };

  test("writes wait for the slower of the successor and the standby that must acknowledge", () => {
    expect(forecast(20_000, 5_000)).toEqual([20_300, id("m2"), id("m3")]);
    expect(forecast(0, 5_000)).toEqual([5_300, id("m3")]);
  });

  test("what is replayed during the silence adds nothing", () => {
    expect(forecast(900, 0)).toEqual([1_300, id("m2")]);
  });

  test("with degrade, commits wait for no slow standby", () => {
    const durability = { ...SHORT_SPEC.durability, onQuorumLoss: "degrade" };
    const spec = { ...STATE.spec, durability } as ClusterSpec;
    expect(forecast(0, 5_000, { ...STATE, spec })).toEqual([1_300]);
  });
});
