import { expect, test } from "bun:test";
import { ReplayWatch } from "../../../../src/agent/replication/replay-watch.ts";
import type { StandbyStatus } from "../../../../src/cluster/observation.ts";
import { decideCluster } from "../../../../src/decision/decide-cluster.ts";
import { decideMember } from "../../../../src/decision/decide-member.ts";
import type { MemberView } from "../../../../src/decision/member-view.ts";
import {
  clusterState,
  clusterView,
  cohort,
  id,
  lsn,
  member,
  memberView,
  primary,
  reign,
  type Seen,
  standby,
  timeline,
} from "../../../support/situation.ts";

const CUT = { walReceiver: null } as const;
const PAUSED = { ...CUT, isPaused: true } as const;
const ALONE: Seen = { postgres: primary(1, ["m2", "m3"], { standbys: [] }) };

/** How a standby that is set up to follow m1 sees it. */
function viewOf(
  name: string,
  own: Partial<StandbyStatus>,
  others: Record<string, Seen>,
  extra: Partial<MemberView> = {},
): MemberView {
  const { state, observations } = clusterView(clusterState(), { m1: ALONE, ...others });
  return memberView({
    state,
    selfId: id(name),
    postgres: standby(own),
    settingsHash: "same",
    hashSettings: () => "same",
    observations,
    primary: observations.get(id("m1")) ?? null,
    ...extra,
  });
}

function say(view: MemberView): string {
  const { reason, actions } = decideMember(view);
  return actions.length === 0 ? reason : actions.map(({ kind }) => kind).join();
}

test("a pause or a query is ended at once where no other standby can acknowledge", () => {
  expect(say(viewOf("m2", PAUSED, {}))).toBe("free-replay");
  expect(say(viewOf("m2", { ...CUT, isHeldUp: true }, {}))).toBe("free-replay");
  const cascaded = { isHeldUp: true, walReceiver: { upstream: "m3:5432", status: "streaming" } } as const;
  expect(say(viewOf("m2", cascaded, {}))).toBe("free-replay");
});

test("it stays while commits go on, while it streams, and where it could never acknowledge", () => {
  expect(say(viewOf("m2", PAUSED, { m1: { postgres: primary(1, ["m3"]) } }))).toBe("connecting");
  expect(say(viewOf("m2", { isPaused: true }, {}))).toBe("streaming");
  expect(say(viewOf("m2", PAUSED, { m1: { ...ALONE, isConnected: false } }))).toBe("connecting");
  const members = [
    member("m1"),
    member("m2", { tags: { ...member("m2").tags, isNoSync: true } }),
    member("m3"),
  ];
  const state = clusterState({ members, reign: reign({ cohort: cohort(1, "m3") }) });
  expect(say(viewOf("m2", PAUSED, {}, { state }))).toBe("connecting");
});

test("the pause at a chosen moment is never ended: that would promote the server", () => {
  const late = { untilMs: 1_000, replayedAtMs: 900, knownTimeline: timeline(2), upMs: 0 };
  expect(say(viewOf("m2", { ...PAUSED, late }, {}))).not.toContain("free-replay");
});

test("other standbys get a moment to connect, and of two that are held up one is enough", () => {
  const m3 = { postgres: standby(CUT) };
  expect(say(viewOf("m2", PAUSED, { m3 }, { awaitedByCommitsMs: 500 }))).toBe("connecting");
  expect(say(viewOf("m2", PAUSED, { m3 }, { awaitedByCommitsMs: 2_000 }))).toBe("free-replay");
  expect(say(viewOf("m2", PAUSED, { m3: { postgres: standby(PAUSED) } }))).toBe("free-replay");
  expect(say(viewOf("m3", PAUSED, { m2: { postgres: standby(PAUSED) } }))).toBe("connecting");
});

test("replay that nothing frees is freed by a restart, but not one that moves", () => {
  const watch = new ReplayWatch();
  const at = (nowMs: number, replayed: number, own: Partial<StandbyStatus> = { ...CUT, isHeldUp: true }) =>
    say(watch.observe(viewOf("m2", { ...own, replayedLsn: lsn(replayed) }, {}), nowMs));
  expect(at(0, 70)).toBe("free-replay");
  expect(at(10_000, 80)).toBe("free-replay");
  expect(at(20_000, 80)).toBe("stop");
  expect(at(21_000, 90, CUT)).toBe("replaying-first");
  expect(at(30_000, 90, CUT)).toBe("connecting");
});

test("the leader neither blames the network nor replaces the primary while a standby replays first", () => {
  const m1 = { postgres: primary(1, ["m2", "m3"], { standbys: [], commitWaitMs: 5_000 }) };
  const decided = (reason: string) => {
    const m2 = { postgres: standby(CUT), more: { reason } };
    return decideCluster(clusterView(clusterState(), { m1, m2, m3: { postgres: standby(CUT) } }));
  };
  expect(decided("connecting")).toMatchObject({ kind: "propose", reason: "commits-stalled" });
  expect(decided("replaying-first")).toMatchObject({ kind: "hold", reason: "replay-awaited", detail: "m2" });
});

test("after a switchover a pause outlasts the old primary's start", () => {
  const m3: Seen = { postgres: { kind: "starting", detail: "" } };
  const state = clusterState({ reign: reign({ reason: "switchover" }) });
  const sayAfter = (awaitedMs: number) =>
    say(viewOf("m2", PAUSED, { m3 }, { state, awaitedByCommitsMs: awaitedMs }));
  expect([500, 9_000, 10_000].map(sayAfter)).toEqual(["connecting", "replaying-first", "free-replay"]);
});
