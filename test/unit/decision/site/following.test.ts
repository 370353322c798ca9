import { describe, expect, test } from "bun:test";
import type { Change } from "../../../../src/cluster/command.ts";
import type {
  SourcePrimary,
  SourceStatus,
  WalComparison,
  WalComparisonResult,
} from "../../../../src/cluster/site/standby-cluster.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { decideCluster } from "../../../../src/decision/decide-cluster.ts";
import { decideMember } from "../../../../src/decision/decide-member.ts";
import type { MemberView } from "../../../../src/decision/member-view.ts";
import {
  cededSite,
  changed,
  followingState,
  HISTORY,
  hear,
  history,
  OFFER,
  secondSite,
  sourcePrimary,
} from "../../../support/site/site-situation.ts";
import {
  clusterView,
  epoch,
  id,
  lsn,
  memberView,
  NOW_MS,
  observation,
  pledgedStandby,
  primary,
  promises,
  type Seen,
  standby,
  timeline,
} from "../../../support/situation.ts";

const STREAMING: Seen = { postgres: standby(), promises: { timelines: [] } };
const WAITING: Seen = { ...STREAMING, postgres: pledgedStandby() };

function looking(seen: Seen, found: SourcePrimary | null, extra: Partial<SourceStatus> = {}): Seen {
  return {
    ...seen,
    more: { source: { epoch: epoch(1), primary: found, hosts: [], lookedAtMs: 0, ...extra } },
  };
}

function decide(state: ClusterState, m1: Seen, m2: Seen = STREAMING, m3: Seen = m2) {
  return decideCluster(
    clusterView(state, { m1, m2, m3 }, { fenceSinceMs: NOW_MS, siteOfferSinceMs: NOW_MS }),
  );
}

describe("the source", () => {
  const LATER = followingState({
    history: { ...history([50, 90], "three"), earlierMarks: [{ timeline: timeline(2), mark: "two" }] },
  });

  test("is recorded again after its failover, unless the look began in an earlier epoch", () => {
    const found = sourcePrimary({ ...history([50, 90], "three"), address: "s2:5432" });
    expect(decide(followingState(), looking(STREAMING, found))).toMatchObject({
      change: { kind: "record-source", address: "s2:5432", history: { timeline: 3 } },
    });
    expect(decide(followingState(), looking(STREAMING, found, { epoch: epoch(0) })).reason).toBe("steady");
  });

  test("is not an old primary that still accepts writes", () => {
    expect(decide(LATER, looking(WAITING, sourcePrimary()))).toMatchObject({
      kind: "hold",
      reason: "source-away",
    });
  });

  test("may have a successor with a lower timeline, which never received the recorded one", () => {
    expect(decide(LATER, looking(WAITING, sourcePrimary({ mark: "another" })))).toMatchObject({
      change: { kind: "record-source", history: { timeline: 2, mark: "another" } },
    });
  });

  test("is not a server with other data", () => {
    const other = sourcePrimary({ ...history([50, 90]), systemIdentifier: "1" });
    expect(decide(followingState(), looking(WAITING, other))).toMatchObject({
      kind: "hold",
      reason: "source-away",
    });
  });

  test("is not followed any further once it has less WAL than it has sent", () => {
    const setBack = looking(STREAMING, sourcePrimary(), { receivedLsn: lsn(101) });
    expect(decide(followingState(), setBack)).toMatchObject({ change: { kind: "halt-following" } });
    const halted = changed(followingState(), { kind: "halt-following", epoch: epoch(1), why: "set back" });
    const later = looking(WAITING, sourcePrimary({ lsn: lsn(500) }), { epoch: epoch(2) });
    expect(decide(halted, later)).toMatchObject({ kind: "hold", reason: "source-set-back" });
    expect(plan({ state: halted }).actions).toEqual([{ kind: "pledge", epoch: epoch(1) }]);
  });

  test("nor once it has other WAL than this site", () => {
    const compared = (likeness: WalComparisonResult) =>
      looking(WAITING, sourcePrimary({ lsn: lsn(500) }), {
        compared: { timeline: timeline(2), lsn: lsn(100), likeness },
      });
    expect(decide(followingState(), compared("other"))).toMatchObject({ change: { kind: "halt-following" } });
    expect(decide(followingState(), compared("same")).kind).toBe("hold");
  });

  test("of a site that has given way is recorded once that knows where the other's timelines begin", () => {
    const gaveWay = changed(cededSite(), hear({ tookAt: 2, wasOffered: true }));
    const head = looking(WAITING, sourcePrimary(history([50, 100])), { epoch: epoch(2) });
    expect(decide(gaveWay, head).kind).toBe("hold");
    const told = changed(gaveWay, hear({ tookAt: 2, wasOffered: true, tookFrom: timeline(2) }));
    expect(decide(told, head)).toMatchObject({ change: { kind: "record-source" } });
  });
});

describe("the head", () => {
  const ahead: Seen = { ...STREAMING, postgres: standby({ receivedLsn: lsn(120) }) };
  const TO_M3 = { change: { kind: "move-head", memberId: id("m3") } };

  test("that is silent is replaced by the member with the most WAL", () => {
    expect(decide(followingState(), { ...STREAMING, silentMs: 60_000 }, STREAMING, ahead)).toMatchObject(
      TO_M3,
    );
  });

  test("with unknown data is replaced, since it follows nobody", () => {
    expect(
      decide(followingState(), { ...WAITING, more: { isRestored: true } }, STREAMING, ahead),
    ).toMatchObject(TO_M3);
  });

  test("that is cut off from the source stays, unless another member reaches it", () => {
    const cut = looking(WAITING, null);
    expect(decide(followingState(), cut, cut)).toMatchObject({ kind: "hold", reason: "source-away" });
    expect(decide(followingState(), cut, cut, looking(WAITING, sourcePrimary()))).toMatchObject(TO_M3);
  });
});

describe("a promotion after the source has ended", () => {
  const position = { epoch: epoch(1), timeline: timeline(2), lsn: lsn(100) };
  const ending = changed(followingState(), {
    kind: "begin-promotion",
    operationId: "op-up",
    epoch: epoch(1),
    position,
    loss: null,
  });
  const pledged = (at: number): Seen => ({
    postgres: pledgedStandby(at),
    promises: { timelines: [], pledgedEpoch: epoch(1) },
  });

  test("waits for a member with its last record", () => {
    expect(decide(ending, STREAMING, pledged(90))).toMatchObject({
      kind: "hold",
      reason: "promotion-waiting",
    });
    expect(decide(ending, pledged(100), pledged(90))).toMatchObject({
      change: { kind: "appoint", memberId: id("m1") },
    });
  });

  test("is given up if the source has written again, and members follow it as they are", () => {
    expect(decide(ending, pledged(101), pledged(100))).toMatchObject({ change: { kind: "abort-promotion" } });
    const state = changed(
      ending,
      { kind: "abort-promotion", operationId: "op-up", reason: "it writes" },
      { kind: "record-source", epoch: epoch(2), address: "s1:5432", history: HISTORY },
    );
    const own = promises({ timelines: [], pledgedEpoch: epoch(1) });
    expect(plan({ state, selfId: id("m1"), promises: own }).actions[0]).toMatchObject({
      kind: "configure",
      epoch: 3,
      settings: { upstream: { host: "s1" } },
    });
  });
});

describe("an offer", () => {
  const behind: Seen = { ...STREAMING, postgres: standby({ receivedLsn: lsn(99) }) };

  test("is taken with as many copies as every commit has here, and refused after a while without them", () => {
    expect(decide(secondSite(OFFER), STREAMING, STREAMING, behind)).toMatchObject({
      change: { kind: "take-offer" },
    });
    expect(decide(secondSite(OFFER), STREAMING, behind).reason).toBe("offer-awaiting-wal");
    const late = clusterView(secondSite(OFFER), { m1: STREAMING, m2: behind }, { siteOfferSinceMs: 0 });
    expect(decideCluster(late)).toMatchObject({ change: { kind: "refuse-offer" } });
  });

  test("is not met by another timeline of the same number", () => {
    const state = secondSite(OFFER, { history: history([50], "another") });
    expect(decide(state, STREAMING).reason).toBe("offer-awaiting-wal");
  });
});

/** Of m2, which sees the head in this epoch, and the source through it. */
function plan(
  extra: Partial<MemberView> & Pick<MemberView, "state">,
  headEpoch = extra.state.following?.epoch ?? epoch(0),
  compared: WalComparison | null = { timeline: timeline(2), lsn: lsn(100), likeness: "same" },
) {
  const { epoch: present = epoch(0), history: recorded = HISTORY } = extra.state.following ?? {};
  const head = looking({ ...STREAMING, promises: { walEpoch: headEpoch } }, sourcePrimary(recorded), {
    epoch: present,
    ...(compared === null ? {} : { compared }),
  });
  const observations = new Map([[id("m1"), observation("m1", head)]]);
  return decideMember(
    memberView({ postgres: pledgedStandby(), promises: promises({ timelines: [] }), observations, ...extra }),
  );
}

describe("a member", () => {
  const PLEDGED = promises({ timelines: [], pledgedEpoch: epoch(1) });
  const moved = (end: number) =>
    changed(followingState(), {
      kind: "record-source",
      epoch: epoch(1),
      address: "s1:5432",
      history: history([50, end], "three"),
    });
  const upstreamOf = ({ actions: [first] }: ReturnType<typeof plan>) =>
    first?.kind === "configure" ? (first.settings.upstream?.host ?? null) : first?.kind;

  test("follows the head only once that follows the present epoch", () => {
    expect(upstreamOf(plan({ state: moved(100), promises: PLEDGED }, epoch(1)))).toBeNull();
    expect(upstreamOf(plan({ state: moved(100), promises: PLEDGED }))).toBe("m1");
  });

  describe("that is the head", () => {
    const head = { state: followingState(), selfId: id("m1") };
    const at = (end: number, likeness: WalComparisonResult | null) => ({
      timeline: timeline(2),
      lsn: lsn(end),
      likeness,
    });

    test.each([
      ["nothing was compared", null, null],
      ["the source did not answer", at(100, null), null],
      ["an earlier end was compared", at(90, "same"), null],
      ["the WAL differs", at(100, "other"), null],
      ["the WAL is the same", at(100, "same"), "s1"],
      ["it cannot be compared", at(100, "unknown"), "s1"],
    ])("after a break, if %s", (_what, compared, upstream) => {
      expect(upstreamOf(plan(head, epoch(1), compared))).toBe(upstream);
    });

    test("needs no comparison for a stream from the source, or for a linked site", () => {
      const from = (upstream: string) => standby({ walReceiver: { upstream, status: "streaming" } });
      expect(upstreamOf(plan({ ...head, postgres: from("s1:5432") }, epoch(1), null))).toBe("s1");
      expect(upstreamOf(plan({ ...head, postgres: from("m2:5432") }, epoch(1), null))).toBeNull();
      expect(upstreamOf(plan({ ...head, state: secondSite() }, epoch(1), null))).toBe("s1");
    });

    test("is rewound only once the WAL before the fork was compared", () => {
      const ahead = { ...head, state: moved(90), promises: PLEDGED };
      expect(plan(ahead, epoch(1), null).actions).toEqual([]);
      expect(plan(ahead, epoch(1), at(90, "same")).reason).toBe("rewinding");
    });

    test("copies only a linked site anew by itself when the WAL is gone", () => {
      const lacking = (state: ClusterState) => {
        const walReach = { untilLsn: lsn(100), primaryFromLsn: lsn(200), epoch: epoch(1) };
        return plan({ ...head, state, walReach, settingsHash: "set", hashSettings: () => "set" });
      };
      expect(lacking(followingState())).toMatchObject({
        actions: [],
        detail: expect.stringContaining("--anew"),
      });
      expect(lacking(secondSite()).reason).toBe("recloning");
    });
  });

  test("that lacks the beginning of its fork keeps its data, until a person gives it up", () => {
    const from = (start: number, state = moved(90), selfId = id("m2")) =>
      plan({ state, selfId, promises: PLEDGED, postgres: pledgedStandby(100, { walFromLsn: lsn(start) }) });
    expect(from(90).actions[1]).toMatchObject({ kind: "rewind", forkCare: "whole" });
    expect(from(91)).toMatchObject({ reason: "followed-data-kept", actions: [] });
    const anew = changed(
      moved(90),
      { kind: "change-source", source: followingState().following?.source ?? null, isAnew: true },
      { kind: "record-source", epoch: epoch(3), address: "s1:5432", history: history([50, 90], "three") },
    );
    expect(from(91, anew, id("m1")).actions).toMatchObject([{ kind: "clone", forkCare: "lasting" }]);
  });

  test("is not rewound before the head has compared its WAL with the source's", () => {
    expect(plan({ state: moved(90), promises: PLEDGED }, epoch(1)).actions).toEqual([]);
  });

  test("that is ahead of the source's successor is rewound", () => {
    expect(plan({ state: moved(90), promises: PLEDGED }).actions[1]).toMatchObject({
      kind: "rewind",
      forkLsn: 90,
    });
  });

  test("that streams a newer timeline than the recorded one waits for its record, and is rewound without a stream", () => {
    const postgres = standby({ timeline: timeline(3) });
    const seen = { state: followingState(), postgres };
    expect(plan(seen)).toMatchObject({ reason: "waiting-for-lineage", actions: [] });
    expect(plan({ ...seen, postgres: { ...postgres, walReceiver: null } }).actions).not.toEqual([]);
  });

  test("on another timeline of the source's number is cloned, and keeps its WAL", () => {
    const seen = { state: followingState(), timelineMark: "another" };
    expect(plan(seen).actions).toMatchObject([{ kind: "configure", settings: { upstream: null } }, {}]);
    expect(plan({ ...seen, dialled: null }).actions).toMatchObject([
      { kind: "clone", fork: { timeline: 1, lsn: 50 } },
    ]);
  });

  test("of a site that has given way keeps its WAL from where the other site left it, over several timelines", () => {
    const timelines = [{ timeline: timeline(2), epoch: epoch(1) }];
    const state = followingState({ epoch: epoch(5), history: history([50, 90], "theirs"), timelines });
    const own = promises({ timelines, walEpoch: epoch(2), pledgedEpoch: epoch(2) });
    const postgres = pledgedStandby(300, { timeline: timeline(3) });
    expect(plan({ state, selfId: id("m1"), promises: own, postgres }).actions).toMatchObject([
      { kind: "clone", fork: { timeline: 2, lsn: 90 } },
    ]);
  });

  test("is cloned when the source is followed anew, and keeps its WAL", () => {
    const anew: Change = {
      kind: "change-source",
      source: followingState().following?.source ?? null,
      isAnew: true,
    };
    const unknown = changed(followingState(), anew);
    expect(plan({ state: unknown }).actions).toEqual([]);
    const state = changed(unknown, {
      kind: "record-source",
      epoch: epoch(2),
      address: "s1:5432",
      history: HISTORY,
    });
    expect(plan({ state, dialled: null }).actions).toMatchObject([
      { kind: "clone", fork: { timeline: 1, lsn: 50 } },
    ]);
  });

  test("that was primary stops at once when its site gives way", () => {
    const state = changed(cededSite(), hear({ tookAt: 3 }));
    expect(plan({ state, selfId: id("m1"), postgres: primary(1, ["m2"]) }).actions).toEqual([
      { kind: "stop", mode: "immediate" },
    ]);
  });
});

test("diverged WAL that a restart made PostgreSQL forget is compared with the source before a clone", () => {
  const source = { epoch: epoch(1), address: "s1:5432", history: history([50, 90], "three") };
  const own = {
    state: changed(followingState(), { kind: "record-source", ...source }),
    selfId: id("m1"),
    postgres: pledgedStandby(70),
    promises: promises({ timelines: [], pledgedEpoch: epoch(1) }),
    settingsHash: "same",
    hashSettings: () => "same",
    confirmedWal: { timeline: timeline(2), lsn: lsn(120) },
  };
  expect(plan(own, epoch(1), null)).toMatchObject({
    actions: [],
    detail: expect.stringContaining("compared"),
  });
});
