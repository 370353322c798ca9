/** Evidence of a loss keeps the most advanced data, and nothing else keeps any (F24). */
import { describe, expect, test } from "bun:test";
import type { ChangeOf } from "../../../../src/cluster/applied.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import { keptDataOf } from "../../../../src/cluster/failover/lost-commits.ts";
import type { Member } from "../../../../src/cluster/member.ts";
import { REPLAYING_OWN_WAL, type StandbyStatus } from "../../../../src/cluster/observation.ts";
import { LEASED_SYNC_STANDBYS } from "../../../../src/cluster/safety/epoch-state.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { decideCluster } from "../../../../src/decision/decide-cluster.ts";
import { decideMember } from "../../../../src/decision/decide-member.ts";
import { chooseSuccessor } from "../../../../src/decision/failover/choose-successor.ts";
import { decideKeptData } from "../../../../src/decision/failover/keep-lost-commits.ts";
import type { MemberView } from "../../../../src/decision/member-view.ts";
import {
  clusterState,
  clusterView,
  cohort,
  epoch,
  id,
  lsn,
  memberView,
  observation,
  pledgedStandby,
  primary,
  promises,
  reign,
  type Seen,
  SYSTEM,
  timeline,
} from "../../../support/situation.ts";

const TIMELINES = [
  { timeline: timeline(1), epoch: epoch(0) },
  { timeline: timeline(2), epoch: epoch(1) },
];
const START = clusterState();
const at = (position: number, number = 2) => ({ timeline: timeline(number), lsn: lsn(position) });

function attempt(state: ClusterState, change: Change) {
  return apply(state, { id: JSON.stringify(change), atMs: 1, by: "leader", change });
}

function applied(state: ClusterState, ...changes: readonly Change[]): ClusterState {
  return changes.reduce((before, change) => {
    const result = attempt(before, change);
    expect(result.outcome).toEqual({ ok: true });
    return result.state ?? expect.unreachable();
  }, state);
}

const fence = (number: number): Change => ({
  kind: "fence",
  epoch: epoch(number),
  reason: "member-lost",
  preferredId: null,
});

/** m2 is appointed. */
function appoint(previous: number, position: number, extra: Partial<ChangeOf<"appoint">> = {}): Change {
  const fixed = {
    memberId: id("m2"),
    cohort: cohort(1, "m3"),
    timelines: TIMELINES,
    reason: "",
    passedOver: [],
  };
  return { kind: "appoint", previousEpoch: epoch(previous), position: at(position), ...fixed, ...extra };
}

/** The promotion is recorded, with the ends of the timelines from 2 on. */
function promoted(number: number, ...ends: readonly number[]): Change {
  const ancestors = [50, ...ends].map((end, index) => ({ timeline: timeline(index + 1), endLsn: lsn(end) }));
  return { kind: "record-lineage", epoch: epoch(number), timeline: timeline(ends.length + 2), ancestors };
}

/** A second failover to m2, which has WAL of the second epoch on timeline 3. */
const SECOND = [
  fence(2),
  appoint(2, 900, {
    position: at(900, 3),
    timelines: [...TIMELINES, { timeline: timeline(3), epoch: epoch(2) }],
  }),
];
const SHORT = applied(START, fence(1), appoint(1, 500), promoted(2, 200));
const PLEDGED = applied(START, fence(1), appoint(1, 200, { isOldPrimaryEnd: true }), promoted(2, 200));

function withMember(state: ClusterState, name: string, extra: Partial<Member>): ClusterState {
  return {
    ...state,
    members: state.members.map((each) => (each.name === name ? { ...each, ...extra } : each)),
  };
}

/** What m3 does beside a primary that it could be rewound to. */
function planOfM3(state: ClusterState, extra: Partial<MemberView>) {
  const { epoch: walEpoch, lineage } = state.reign ?? expect.unreachable();
  const postgres = primary(1, [], { checkpointTimeline: lineage?.timeline ?? timeline(0) });
  return decideMember(
    memberView({
      state,
      selfId: id("m3"),
      promises: promises({ dataId: "m3", pledgedEpoch: epoch(1) }),
      primary: observation("m2", { postgres, promises: { walEpoch } }),
      // The standby has the settings that it is asked to have.
      settingsHash: "",
      hashSettings: () => "",
      ...extra,
    }),
  );
}

const fateOf = (state: ClusterState, position: number, extra: Partial<StandbyStatus> = {}) =>
  planOfM3(state, { postgres: pledgedStandby(position, extra) }).reason;

const copy = (name: string, position: number, extra: Partial<StandbyStatus> = {}): Seen => ({
  postgres: pledgedStandby(position, extra),
  promises: { dataId: name, pledgedEpoch: epoch(1) },
});

/** Returns the state after all decisions that the leader takes about kept data. */
function settled(state: ClusterState, seen: Readonly<Record<string, Seen>>): ClusterState {
  const decision = decideKeptData(clusterView(state, seen));
  return decision?.kind === "propose" ? settled(applied(state, decision.change), seen) : state;
}

const keptNames = ({ members }: ClusterState) =>
  members.filter((each) => keptDataOf(each) !== null).map(({ name }) => name);
const lossesOf = ({ failovers = [] }: ClusterState) => failovers.map(({ loss }) => loss !== null);

describe("a member keeps its data before the leader has seen it", () => {
  test.each([
    ["a short timeline", SHORT],
    ["WAL beyond the old primary's pledge", PLEDGED],
    ["a short timeline, two epochs later", applied(SHORT, ...SECOND, promoted(3, 200, 900))],
    ["WAL beyond the pledge, two epochs later", applied(PLEDGED, ...SECOND, promoted(3, 200, 900))],
    [
      "a short timeline that was never recorded",
      applied(START, fence(1), appoint(1, 500), ...SECOND, promoted(3, 200, 900)),
    ],
    [
      "a loss beside lowered synchronous_commit",
      applied(START, fence(1), appoint(1, 500, { loss: "lowered" }), promoted(2, 200)),
    ],
    [
      "a record that ends before an appointment at a page boundary",
      applied(START, fence(1), appoint(1, 8192), promoted(2, 200)),
    ],
  ])("after %s", (_, state) => {
    expect(fateOf(state, 400)).toBe("lost-commits-kept");
    expect(fateOf(state, 400, REPLAYING_OWN_WAL)).toBe("lost-commits-kept");
    expect(fateOf(state, 200)).toBe("configuring");
    expect(lossesOf(settled(state, { m3: copy("m3", 400) }))[0]).toBe(true);
  });

  test("also if it has more than an appointment at a segment's end", () => {
    const state = applied(START, fence(1), appoint(1, 8192), promoted(2, 200));
    expect(fateOf(state, 9000)).toBe("lost-commits-kept");
    expect(lossesOf(state)[0]).toBe(true);
  });

  test("and is not cloned during a long recovery that may reach lost WAL", () => {
    const recovery = { consistentAt: at(300), newestTimeline: timeline(2) };
    const starting = { kind: "starting", detail: "", recovery } as const;
    const view = { startingMs: 100_000, reach: at(8192) };
    expect(planOfM3(PLEDGED, { ...view, postgres: starting }).actions).toEqual([]);
    expect(planOfM3(PLEDGED, { ...view, reach: at(8192, 3), postgres: starting }).actions).toEqual([]);
    const neverConsistent = planOfM3(PLEDGED, { ...view, postgres: { ...starting, isWaitingForWal: true } });
    expect(neverConsistent.actions.map(({ kind }) => kind)).toEqual(["clone"]);
  });

  test("and starts on its old timeline, whichever history file it has fetched", () => {
    const postgres = {
      kind: "stopped",
      systemIdentifier: SYSTEM,
      timeline: timeline(2),
      checkpointLsn: lsn(60),
      isClean: false,
    } as const;
    const targetOf = (state: ClusterState) => {
      const [configure] = planOfM3(state, { postgres }).actions;
      return configure?.kind === "configure" ? configure.settings.keptTimeline : expect.unreachable();
    };
    const pledgedAt = (position: number, end: number) => {
      const positions = [{ member: "m3", position: at(position), hasPledged: true }];
      return applied(START, fence(1), appoint(1, 500, { positions }), promoted(2, end));
    };
    expect(targetOf(settled(PLEDGED, { m3: copy("m3", 400) }))).toBe(timeline(2));
    expect(targetOf(pledgedAt(400, 200))).toBe(timeline(2));
    expect(targetOf(pledgedAt(200, 200))).toBeUndefined();
    expect(targetOf(pledgedAt(600, 500))).toBeUndefined();
  });
});

describe("a member is rewound", () => {
  const leased = { ...START, reign: reign({ cohort: LEASED_SYNC_STANDBYS }) };
  const consent: Change = {
    kind: "accept-loss",
    epoch: epoch(1),
    memberId: id("m2"),
    position: at(500),
    expiresAtMs: 9,
  };
  const short = [appoint(1, 500, { isOldPrimaryEnd: true }), promoted(2, 200)];

  test.each([
    ["with the unacknowledged tail", applied(START, fence(1), appoint(1, 200), promoted(2, 200))],
    ["with async", applied(leased, fence(1), ...short)],
    ["after an accepted loss", applied(START, consent, ...short)],
    [
      "if a successor with more WAL was lost before its promotion",
      applied(START, fence(1), appoint(1, 500), fence(2), appoint(2, 200), promoted(3, 200)),
    ],
  ])("%s", (_, state) => {
    expect(fateOf(state, 9000)).toBe("rewinding");
    expect(settled(state, { m3: copy("m3", 9000) })).toBe(state);
  });

  test("if it is the old primary, and has more than it has pledged", () => {
    expect(settled(PLEDGED, { m1: copy("m1", 400) })).toBe(PLEDGED);
  });

  test("or cloned after a restore to a timeline with the same number", () => {
    const timelines = [{ timeline: timeline(2), epoch: epoch(3) }];
    const restored = applied(PLEDGED, fence(2), appoint(2, 100, { timelines }), promoted(3, 100));
    expect(fateOf(restored, 400)).toBe("recloning");
  });
});

describe("the old primary's pledge is recorded", () => {
  const isRecorded = (state: ClusterState, m1: Seen | null, position = 100) => {
    const others = { m2: copy("m2", position), m3: copy("m3", position) };
    const view = clusterView(applied(state, fence(1)), { ...others, ...(m1 && { m1 }) }, { fenceSinceMs: 0 });
    const decision = decideCluster(view);
    if (decision.kind !== "propose" || decision.change.kind !== "appoint") return expect.unreachable();
    return decision.change.isOldPrimaryEnd === true;
  };

  test("if its WAL ends where the successor's does, also with a shutdown checkpoint", () => {
    expect(isRecorded(START, copy("m1", 100))).toBe(true);
    const postgres = {
      kind: "stopped",
      systemIdentifier: SYSTEM,
      timeline: timeline(2),
      checkpointLsn: lsn(90),
      isClean: true,
      isFinal: true,
    } as const;
    expect(isRecorded(START, { ...copy("m1", 0), postgres })).toBe(true);
  });

  test("but not if it is away, was found to lack WAL, or never wrote", () => {
    expect(isRecorded(START, null)).toBe(false);
    expect(isRecorded(START, copy("m1", 80))).toBe(false);
    expect(isRecorded({ ...START, reign: reign({ lineage: null }) }, copy("m1", 100))).toBe(false);
  });
});

describe("of two members with lost WAL", () => {
  const m3 = copy("m3", 400);
  const KEPT = settled(SHORT, { m3 });

  test("the more advanced one stays, and of equal ones the first", () => {
    expect(keptNames(KEPT)).toEqual(["m3"]);
    expect(keptNames(settled(KEPT, { m3, m1: copy("m1", 300) }))).toEqual(["m3"]);
    expect(keptNames(settled(KEPT, { m3, m1: copy("m1", 400) }))).toEqual(["m3"]);
    const handedOver = settled(KEPT, { m3, m1: copy("m1", 600) });
    expect(keptNames(handedOver)).toEqual(["m1"]);
    expect(fateOf(handedOver, 400)).toBe("rewinding");
  });

  test("both stay while the better one is not seen, the other one still replays, or only the other one is sound", () => {
    const m1 = copy("m1", 300);
    for (const seen of [
      { m1 },
      { m1, m3: { ...m3, isConnected: false } },
      { m1, m3: { ...m3, silentMs: 60_000 } },
      { m1, m3: copy("m3", 250, REPLAYING_OWN_WAL) },
      { m3, m1: copy("m1", 300, REPLAYING_OWN_WAL) },
      { m3, m1: copy("m1", 600, { replayedLsn: lsn(300) }) },
      { m1, m3: copy("m3", 400, { whyShut: "no sessions" }) },
    ])
      expect(keptNames(settled(KEPT, seen))).toEqual(["m1", "m3"]);
  });

  test("one that an operator is removing releases nobody", () => {
    const leaving = withMember(KEPT, "m3", { isLeaving: true });
    expect(keptNames(settled(leaving, { m3, m1: copy("m1", 300) }))).toEqual(["m1", "m3"]);
  });

  test("the released one proves nothing in the next failover until it is rewound, but an operator may promote it", () => {
    const released = settled(KEPT, { m3, m1: copy("m1", 600) });
    // The flush position of m3 has settled the new rule, so that its pledge alone would suffice.
    const ofM3Alone = { ...(released.reign ?? expect.unreachable()), inheritedRules: [] };
    const fenced = applied({ ...released, reign: ofM3Alone }, fence(2));
    const promised = { pledgedEpoch: epoch(2), walEpoch: epoch(2), timelines: TIMELINES };
    const choiceWith = (postgres: StandbyStatus, state = fenced, others: Record<string, Seen> = {}) => {
      const seen = { m3: { postgres, promises: { ...promised, dataId: "m3" } }, ...others };
      const view = clusterView(state, seen, { fenceSinceMs: 0 });
      return chooseSuccessor(view, state.reign ?? expect.unreachable());
    };
    const memberId = id("m3");
    expect(choiceWith(pledgedStandby(400))).toMatchObject({ kind: "waiting", offer: { memberId } });
    const consent = { epoch: epoch(2), memberId, position: at(400), expiresAtMs: Number.MAX_SAFE_INTEGER };
    expect(
      choiceWith(pledgedStandby(400), applied(fenced, { kind: "accept-loss", ...consent })),
    ).toMatchObject({
      kind: "chosen",
      permit: { proof: { kind: "accepted-loss" } },
    });
    const rewound = pledgedStandby(900, { timeline: timeline(3) });
    const m2 = { postgres: rewound, promises: promised };
    expect(choiceWith(pledgedStandby(400), fenced, { m2 })).toMatchObject({
      memberId: id("m2"),
      passedOver: expect.arrayContaining([{ memberId, reason: expect.stringContaining("not rewound") }]),
    });
    expect(choiceWith(rewound)).toMatchObject({ kind: "chosen", memberId, loss: null });
  });

  test("WAL behind a damaged record does not count", () => {
    const m1 = copy("m1", 600, { replayedLsn: lsn(300), damagedAtLsn: lsn(300) });
    expect(keptNames(settled(KEPT, { m3, m1 }))).toEqual(["m3"]);
  });

  test("two leaders cannot release both", () => {
    const both = settled(KEPT, { m1: copy("m1", 400) });
    const release = (name: string, other: string): Change => {
      const kept = both.members.find((each) => each.name === name)?.kept ?? expect.unreachable();
      return { kind: "keep-data", memberId: id(name), kept: { ...kept, releasedBy: id(other) } };
    };
    expect(attempt(applied(both, release("m1", "m3")), release("m3", "m1")).outcome.ok).toBe(false);
  });

  test("what an operator has discarded on one is not kept on the other, but more is", () => {
    const requested = withMember(KEPT, "m3", { data: "replace" });
    expect(fateOf(requested, 400)).toBe("recloning");
    const cloned = withMember(KEPT, "m3", {
      noted: { dataId: "new", position: { ...at(300, 3), epoch: epoch(2) } },
    });
    expect(keptNames(settled(cloned, { m1: copy("m1", 400) }))).toEqual([]);
    expect(keptNames(settled(cloned, { m1: copy("m1", 401) }))).toEqual(["m1"]);
  });
});
