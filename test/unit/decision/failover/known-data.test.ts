/** One test says whose word counts, and one gate which data may go. */
import { describe, expect, test } from "bun:test";
import type { LogIndex } from "../../../../src/base/ids.ts";
import type { RaftStatus } from "../../../../src/cluster/consensus.ts";
import { whyMemberDataUnknown } from "../../../../src/cluster/failover/known-data.ts";
import type { Member, RecordedData } from "../../../../src/cluster/member.ts";
import { LEASED_SYNC_STANDBYS } from "../../../../src/cluster/safety/epoch-state.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { decideMember } from "../../../../src/decision/decide-member.ts";
import { chooseSuccessor } from "../../../../src/decision/failover/choose-successor.ts";
import type { MemberView } from "../../../../src/decision/member-view.ts";
import type { RaftGroupView } from "../../../../src/decision/members/decide-config.ts";
import { decideMembership } from "../../../../src/decision/members/decide-membership.ts";
import { withAbsenceRecorded, withSeenAt } from "../../../../src/supervisor/failover/presence.ts";
import { INITIAL_FENCING_STATE, withNewData } from "../../../../src/supervisor/safety/fencing-state.ts";
import {
  clusterState,
  clusterView,
  cohort,
  epoch,
  id,
  lsn,
  member,
  memberView,
  NOW_MS,
  observation,
  pledgedStandby,
  primary,
  promises,
  reign,
  type Seen,
  SHORT_SPEC,
  SYSTEM,
  standby,
  timeline,
} from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";

const at = (position: number) => ({ epoch: epoch(1), timeline: timeline(2), lsn: lsn(position) });
const NOTE: RecordedData = { dataId: "own", position: at(90) };
const FENCED = reign({ fence: { reason: "member-lost", preferredId: null, fencedAtWallMs: 0 } });
const OWN = { dataId: "own", pledgedEpoch: epoch(1) };
const pledged = (position: number, own: Seen["promises"] = {}): Seen => ({
  postgres: pledgedStandby(position),
  promises: { ...OWN, ...own },
});
const STOPPED = {
  kind: "stopped",
  systemIdentifier: SYSTEM,
  timeline: timeline(2),
  checkpointLsn: lsn(55),
  isClean: false,
} as const;

function noting(m3: Partial<Member> = {}, extra: Partial<ClusterState> = {}): ClusterState {
  const members = [member("m1"), member("m2"), member("m3", { noted: NOTE, ...m3 })];
  return clusterState({ members, ...extra });
}

describe("a member's data", () => {
  const doubt = (m3: Seen, state = noting()) =>
    whyMemberDataUnknown(clusterView(state, { m3 }), id("m3"))?.why ?? null;

  test("is known if it is the noted directory and covers the noted position", () => {
    expect(doubt(pledged(90))).toBeNull();
    expect(doubt(pledged(89))).toBe(wording("it-lacks-wal-up", "2:0/5A"));
    expect(doubt(pledged(100, { dataId: "another" }))).toBe(wording("it-is-another-directory"));
  });

  test("is tested by its files before PostgreSQL can tell", () => {
    const stopped = (position: number): Seen => ({
      postgres: STOPPED,
      promises: OWN,
      more: { reach: at(position) },
    });
    expect(doubt(stopped(80))).toContain(wording("it-lacks-wal"));
    expect(doubt(stopped(96))).toBeNull();
    const afterSwitch = noting({ noted: { ...NOTE, position: at(2 ** 24) } });
    expect(doubt(stopped(96), afterSwitch)).toBeNull();
  });

  test("is unknown if its volume was not there at the time of the note, however much WAL somebody has written on it", () => {
    const state = noting({ noted: { ...NOTE, seenAtMs: 5_000 } });
    const restarted = (seenAtMs: number) => ({
      presence: withSeenAt(withAbsenceRecorded({ seenAtMs, gaps: [] }, 9_000), 8_000),
    });
    for (const postgres of [pledgedStandby(500), primary(1, [], { writtenLsn: lsn(500) })]) {
      expect(doubt({ postgres, promises: OWN, more: restarted(4_999) }, state)).toContain(
        wording("earlier-copy"),
      );
      expect(doubt({ postgres, promises: OWN, more: restarted(5_000) }, state)).toBeNull();
    }
    // The clock went back after the start.
    expect(restarted(5_000).presence.seenAtMs).toBe(9_000);
  });

  test("covers a note of an earlier epoch after a rewind, though it is shorter", () => {
    const timelines = [{ timeline: timeline(2), epoch: epoch(1) }];
    const postgres = pledgedStandby(70, { timeline: timeline(3) });
    expect(doubt({ postgres, promises: { ...OWN, walEpoch: epoch(2), timelines } })).toBeNull();
  });

  test("owes nothing to the note of a directory that a clone has replaced", () => {
    const cloned = withNewData(withNewData(INITIAL_FENCING_STATE, "first", "own"), "second");
    expect(doubt(pledged(60, { dataId: "second", formerDataIds: cloned.formerDataIds ?? [] }))).toBeNull();
  });

  test("is unknown without a record beside it, also while a clone is asked for, unless nobody else has data", () => {
    const bare = pledged(100, { walEpoch: epoch(0), timelines: [] });
    for (const data of ["ready", "replace"] as const)
      expect(doubt(bare, noting({ data }))).toContain(wording("promises-beside-it-are-missing"));
    expect(doubt(bare, noting({}, { members: [member("m3", { noted: NOTE })] }))).toBeNull();
  });

  test("without an id is judged by its position alone", () => {
    const older = (position: number): Seen => ({ postgres: pledgedStandby(position), promises: {} });
    expect(doubt(older(90))).toBeNull();
    expect(doubt(older(80))).toContain(wording("it-lacks-wal"));
  });
});

describe("a failover", () => {
  const next = (
    seen: Readonly<Record<string, Seen>>,
    state = noting({}, { reign: FENCED }),
    afterMs = 10_000,
  ) => chooseSuccessor(clusterView(state, seen, { fenceSinceMs: NOW_MS - afterMs }), state.reign ?? FENCED);

  test("does not count a standby that was set back, until its data is there again", () => {
    expect(next({ m2: pledged(70), m3: pledged(60) })).toMatchObject({
      kind: "waiting",
      missing: [id("m1"), id("m3")],
    });
    expect(next({ m2: pledged(70), m3: pledged(100) })).toMatchObject({ memberId: id("m3"), loss: null });
  });

  test("does not take the word of an old primary that has less than was noted", () => {
    const members = [member("m1", { noted: NOTE }), member("m2"), member("m3")];
    expect(next({ m1: pledged(60) }, noting({}, { reign: FENCED, members })).kind).toBe("waiting");
    expect(next({ m1: pledged(90) }, noting({}, { reign: FENCED, members })).kind).toBe("chosen");
  });

  test("nor of one that has less than a standby: the other standby may have still more", () => {
    // The first primary has no position of its appointment.
    const unnoted = clusterState({ reign: { ...FENCED, appointedAt: null } });
    expect(next({ m1: pledged(60), m2: pledged(70) }, unnoted).kind).toBe("waiting");
    expect(next({ m1: pledged(70), m2: pledged(70) }, unnoted).kind).toBe("chosen");
  });

  test("but what unknown data has says nothing against it", () => {
    expect(next({ m1: pledged(100), m3: pledged(500, { dataId: "another" }) })).toMatchObject({
      memberId: id("m1"),
    });
  });

  test("takes, however long that one recovers, no word of a primary that has less than a standby's files", () => {
    const starting = (position: number): Seen => ({
      postgres: { kind: "starting", detail: "" },
      promises: OWN,
      more: { reach: { ...at(8_192), wholeLsn: lsn(position) } },
    });
    expect(next({ m1: pledged(100), m3: starting(101) }, undefined, 3_600_000).kind).toBe("waiting");
    expect(next({ m1: pledged(100), m3: starting(100) }, undefined, 3_600_000).kind).toBe("chosen");
  });

  test("waits for the right data of a primary that was set back, if a rewound standby has the only other copy of earlier commits", () => {
    const before = { ...cohort(1, "m3"), isOfBefore: true } as const;
    const appointedAt = { timeline: timeline(2), lsn: lsn(90) };
    const state = clusterState({
      reign: { ...FENCED, appointedAt, cohort: cohort(1, "m2"), inheritedRules: [before] },
    });
    const m3: Seen = {
      postgres: { kind: "starting", detail: "" },
      promises: OWN,
      more: { reach: { ...at(8_192), wholeLsn: lsn(120) } },
    };
    const withPrimaryAt = (position: number) =>
      next({ m1: pledged(position), m2: pledged(70), m3 }, state, 3_600_000);
    expect(withPrimaryAt(100)).toMatchObject({
      kind: "waiting",
      missing: expect.arrayContaining([id("m1"), id("m3")]),
    });
    expect(withPrimaryAt(130)).toMatchObject({ memberId: id("m1"), loss: null });
  });

  test("nor of one that has less than was noted of a standby that is off", () => {
    expect(next({ m1: pledged(89) }).kind).toBe("waiting");
    expect(next({ m1: pledged(90) }).kind).toBe("chosen");
  });
});

describe("the leader's note", () => {
  const config = { voters: [], outgoing: [], learners: [], learnersNext: [] };
  function note(state: ClusterState, m3: Seen) {
    const group = {
      state,
      selfId: id("m2"),
      raft: { config } as unknown as RaftStatus,
    } as unknown as RaftGroupView;
    const seen = { ...m3, more: { logIndex: 7 as LogIndex } };
    const decision = decideMembership(clusterView(state, { m3: seen }), group);
    return decision?.kind === "propose" && decision.change.kind === "note-log"
      ? (decision.change.data ?? "log")
      : null;
  }
  const streaming = (received: number, dataId = "own"): Seen => ({
    postgres: standby({ receivedLsn: lsn(received), replayedLsn: lsn(95) }),
    promises: { dataId, formerDataIds: dataId === "own" ? [] : ["own"] },
  });
  const lately = { logNotedAtMs: NOW_MS - 59_000 };

  test("comes every minute, and at once for a new directory", () => {
    expect(note(noting(lately), streaming(100))).toBeNull();
    expect(note(noting({ logNotedAtMs: NOW_MS - 60_000 }), streaming(100))).toEqual({
      dataId: "own",
      position: at(100),
    });
    expect(note(noting(lately), streaming(100, "new"))).toEqual({ dataId: "new", position: at(100) });
  });

  test("takes the others along, but none that is away", () => {
    const group = { selfId: id("m2"), raft: { config } };
    const change = (silentMs: number) => {
      const state = noting(lately);
      const more = { logIndex: 7 as LogIndex };
      const seen = { m2: { ...streaming(99), more }, m3: { ...streaming(100), more, silentMs } };
      const decision = decideMembership(clusterView(state, seen), {
        ...group,
        state,
      } as unknown as RaftGroupView);
      return decision?.kind === "propose" ? decision.change : null;
    };
    const others = [{ memberId: id("m3"), index: 7, data: { dataId: "own", position: at(100) } }];
    expect(change(0)).toMatchObject({ memberId: id("m2"), others });
    expect(change(3_000)).toMatchObject({ memberId: id("m2") });
    expect(change(3_000)).not.toHaveProperty("others");
  });

  test("names the end of a whole record, which a crash does not take back", () => {
    expect(note(noting(), streaming(8_192))).toEqual({ dataId: "own", position: at(95) });
  });

  test("says nothing of unknown data", () => {
    const old = { logNotedAtMs: NOW_MS - 600_000 };
    expect(note(noting(old), pledged(60))).toBe("log");
    expect(note(noting(old), pledged(100, { dataId: "another" }))).toBe("log");
  });
});

describe("the gate", () => {
  /** The next epoch, of m1 again, left timeline 2 at 70. */
  const NEXT = reign({
    epoch: epoch(2),
    appointedAt: { timeline: timeline(2), lsn: lsn(70) },
    cohort: cohort(1, "m2"),
    timelines: [
      { timeline: timeline(1), epoch: epoch(0) },
      { timeline: timeline(2), epoch: epoch(1) },
    ],
    lineage: {
      timeline: timeline(3),
      ancestors: [
        { timeline: timeline(1), endLsn: lsn(50) },
        { timeline: timeline(2), endLsn: lsn(70) },
      ],
    },
  });
  const delayed = { ...SHORT_SPEC, replication: { delays: { m3: { ms: 3_600_000 } } } };
  const plan = (state: ClusterState, extra: Partial<MemberView>) => decideMember(viewOfM3(state, extra));
  const forked = (position: number) => ({ postgres: pledgedStandby(position) });
  const alien = { postgres: pledgedStandby(100, { timeline: timeline(3) }) };

  test("lets known data be rewound, and keeps unknown data until an operator gives it up", () => {
    expect(plan(noting({}, { reign: NEXT }), forked(100)).reason).toBe("rewinding");
    expect(plan(noting({}, { reign: NEXT }), forked(80))).toMatchObject({ reason: "restored", actions: [] });
    expect(plan(noting({ data: "replace" }, { reign: NEXT }), forked(80)).actions).toMatchObject([
      { kind: "clone", formerDataId: "own" },
    ]);
  });

  test("starts unknown data without anybody to follow, and keeps it if it does not start", () => {
    const extra = {
      postgres: STOPPED,
      reach: at(80),
      failedStarts: 20,
      isDamaged: true,
      promises: promises({ dataId: "own" }),
    };
    expect(plan(noting(), extra).actions).toMatchObject([
      { settings: { upstream: null } },
      { kind: "start" },
    ]);
    expect(plan(noting(), { ...extra, reach: at(96) }).reason).toBe("recloning");
  });

  test("neither rewinds nor clones a delayed standby unasked", () => {
    const state = noting({}, { reign: NEXT, spec: delayed });
    for (const extra of [forked(100), alien])
      expect(plan(state, extra)).toMatchObject({ reason: "delayed-data-kept", actions: [] });
    const joining = { ...state, members: state.members.slice(0, 2) };
    expect(plan(joining, { postgres: STOPPED }).actions).toEqual([]);
    const joined = noting({ data: "none" }, { reign: NEXT, spec: delayed });
    expect(plan(joined, forked(100)).reason).toBe("delayed-data-kept");
    expect(plan(state, { postgres: STOPPED, failedStarts: 20, isDamaged: true }).reason).toBe("starting");
    expect(plan(state, { postgres: STOPPED, needsClone: "a rewind failed" }).reason).toBe("recloning");
    expect(plan(noting({ data: "replace" }, { reign: NEXT, spec: delayed }), alien).reason).toBe("recloning");
  });

  test("lets a delayed standby replay to its end during a failover, once an operator has ended its delay", () => {
    const postgres = pledgedStandby(95, {
      isReplayingOwnWal: true,
      late: { untilMs: null, replayedAtMs: null, knownTimeline: timeline(2), upMs: 0 },
    });
    expect(plan(noting({}, { reign: FENCED }), { postgres }).reason).toBe("restarting");
    expect(plan(noting({}, { reign: FENCED }), { postgres, settingsHash: "" }).reason).toBe(
      "replaying-own-wal",
    );
  });

  test("has a clone keep the WAL that may have commits of an async primary", () => {
    const keepsFork = (state: ClusterState) => plan(state, alien).actions.some((each) => "fork" in each);
    expect(keepsFork(noting({}, { reign: NEXT }))).toBe(false);
    expect(keepsFork(noting({}, { reign: { ...NEXT, cohort: LEASED_SYNC_STANDBYS } }))).toBe(true);
  });
});

/** Of m3, while m1 is primary. */
function viewOfM3(state: ClusterState, extra: Partial<MemberView>): MemberView {
  const { epoch: walEpoch, lineage } = state.reign ?? reign();
  const onIt = {
    timeline: lineage?.timeline ?? timeline(2),
    checkpointTimeline: lineage?.timeline ?? timeline(2),
  };
  const seen = observation("m1", { postgres: primary(1, ["m2"], onIt), promises: { walEpoch } });
  return memberView({
    state,
    selfId: id("m3"),
    promises: promises(OWN),
    reignKnownMs: 60_000,
    hashSettings: () => "",
    observations: new Map([[id("m1"), seen]]),
    primary: seen,
    ...extra,
  });
}
