/** Servers that refuse sessions, hosts that lack what a database needs, and a member that is only slow. */
import { describe, expect, test } from "bun:test";
import { FAILBACK_AUTHOR } from "../../../../src/cluster/failover/placement.ts";
import type { MemberStatus } from "../../../../src/cluster/observation.ts";
import { LEASED_SYNC_STANDBYS } from "../../../../src/cluster/safety/epoch-state.ts";
import { DEFAULT_FAILOVER } from "../../../../src/cluster/spec/spec.ts";
import type { DatabaseProblem } from "../../../../src/cluster/status/database-problems.ts";
import { refusesSomeReaders } from "../../../../src/cluster/status/fitness.ts";
import type { RefusalCause } from "../../../../src/cluster/status/refusal.ts";
import { hold } from "../../../../src/decision/cluster-decision.ts";
import { decideCluster } from "../../../../src/decision/decide-cluster.ts";
import { FIT_MEMBER_WAIT_MS_MAX } from "../../../../src/decision/failover/choose-successor.ts";
import { chooseTarget, type TargetRequest } from "../../../../src/decision/failover/choose-target.ts";
import { decideSchedule } from "../../../../src/decision/failover/decide-schedule.ts";
import {
  clusterState,
  clusterView,
  cohort,
  epoch,
  id,
  lsn,
  member,
  NOW_MS,
  pledgedStandby,
  primary,
  reign,
  SHORT_SPEC,
  standby,
} from "../../../support/situation.ts";

type More = Partial<MemberStatus>;

const CALM = { connectionFailingMs: null, writeFailingMs: null, postmasterStoppedMs: null, detail: null };
const refusing = (cause: RefusalCause, forMs = 5_000): More => ({
  checks: { ...CALM, refusal: { cause, why: "no", forMs } },
});
const admitting = (agoMs = 500, replayedLsn = standby().receivedLsn): More => ({
  checks: { ...CALM, admitted: { agoMs, replayedLsn } },
});
const having = (...kinds: readonly DatabaseProblem["kind"][]): More => ({
  databases: { troubles: kinds.map((kind) => ({ database: "shop", kind, name: "", why: "no" })) },
});
const ASYNC = { ...SHORT_SPEC, durability: { mode: "async", maxLagBytes: 2 ** 24 } } as const;

function serving(m1: More, m2: More, m3 = m2, state = clusterState()) {
  return decideCluster(
    clusterView(state, {
      m1: { postgres: primary(1, ["m2", "m3"]), more: m1 },
      m2: { postgres: standby(), more: m2 },
      m3: { postgres: standby(), more: m3 },
    }),
  );
}

const FENCED = { change: { kind: "fence", reason: "not-taking-connections", preferredId: null } };

describe("a primary that refuses new sessions", () => {
  test.each(["memory", "socket", "fault"] as const)("is replaced: %s", (cause) => {
    expect(serving(refusing(cause), admitting())).toMatchObject(FENCED);
    expect(serving(refusing(cause, 3_000), admitting())).toMatchObject({ reason: "steady" });
  });

  test.each(["full", "stopping", "socket-directory"] as const)("stays: %s", (cause) => {
    expect(serving(refusing(cause, 600_000), admitting())).toMatchObject({ reason: "steady" });
  });

  test("stays with a fault that the standbys have, or may have by now", () => {
    const held = { kind: "hold", reason: "not-taking-connections" };
    expect(serving(refusing("fault", 600_000), refusing("fault"))).toMatchObject(held);
    expect(serving(refusing("fault"), admitting(4_500))).toMatchObject(held);
    expect(serving(refusing("fault"), admitting(500, lsn(1)))).toMatchObject(held);
  });

  test("waits for standbys that need a restart too, and then is restarted without them", () => {
    expect(serving(refusing("memory"), refusing("memory"))).toMatchObject({ kind: "hold" });
    expect(serving(refusing("memory", 15_000), refusing("memory"))).toMatchObject(FENCED);
  });

  describe("and that no other member could follow", () => {
    const decide = (more: More) =>
      decideCluster(
        clusterView(clusterState(), {
          m1: { postgres: primary(1, ["m2", "m3"], { standbys: [], commitWaitMs: 20_000 }), more },
          m2: { postgres: standby({ walReceiver: null }), more: admitting() },
        }),
      );

    test("is restarted although its commits wait: it refuses its standbys, too", () => {
      expect(decide(refusing("memory", 14_000))).toMatchObject({ kind: "hold" });
      expect(decide(refusing("memory", 15_000))).toMatchObject(FENCED);
      expect(decide(refusing("fault", 600_000))).toMatchObject({ kind: "hold", reason: "commits-stalled" });
    });

    test("stays while its disk is full, because it might not start again", () => {
      const full = {
        place: "data",
        lastSyncMs: 1,
        pendingMs: null,
        freeBytes: 0,
        totalBytes: 1,
        isFull: true,
      } as const;
      expect(decide({ ...refusing("memory", 600_000), disks: [full] })).toMatchObject({
        kind: "hold",
        reason: "disk-full",
      });
    });
  });

  test("keeps serving without its socket unless the others could do without it", () => {
    expect(serving(refusing("socket", 600_000), admitting(), refusing("socket"))).toMatchObject({
      reason: "steady",
    });
  });

  test("is restarted if it is alone, but only where that helps", () => {
    const state = clusterState({ members: [member("m1")], reign: reign({ cohort: cohort(0) }) });
    const alone = (more: More) =>
      decideCluster(clusterView(state, { m1: { postgres: primary(0, []), more } }, { selfId: id("m1") }));
    expect(alone(refusing("memory"))).toMatchObject(FENCED);
    expect(alone(refusing("fault"))).toMatchObject({ kind: "hold" });
  });

  test.each(["auto", "failover"] as const)(
    "comes back first under a lease, because it alone may have commits: %s",
    (onCrash) => {
      const state = clusterState({
        spec: { ...ASYNC, failover: { ...DEFAULT_FAILOVER, onCrash } },
        reign: reign({ cohort: LEASED_SYNC_STANDBYS }),
      });
      expect(serving(refusing("memory"), {}, {}, state)).toMatchObject({ change: { preferredId: id("m1") } });
    },
  );
});

describe("a standby whose host lacks something", () => {
  const fence = { reason: "member-lost", preferredId: null, fencedAtWallMs: 0 };
  const preferred = member("m2", { tags: { failoverPriority: 10, isNoFailover: false } });
  const state = clusterState({ members: [member("m1"), preferred, member("m3")], reign: reign({ fence }) });
  const promises = { pledgedEpoch: epoch(1) };
  const afterLoss = (m1: More | null, m2: More, m3: More, behindBytes = 0, fencedMs = 0) => {
    const ahead = pledgedStandby();
    const behind = { ...ahead, receivedLsn: lsn(ahead.receivedLsn - behindBytes) };
    return decideCluster(
      clusterView(
        state,
        {
          ...(m1 === null ? {} : { m1: { postgres: primary(1, ["m2", "m3"]), more: m1, silentMs: 5_000 } }),
          m2: { postgres: ahead, promises, more: m2 },
          m3: { postgres: behind, promises, more: m3 },
        },
        { fenceSinceMs: NOW_MS - fencedMs },
      ),
    );
  };
  const appointed = (name: string) => ({ change: { kind: "appoint", memberId: id(name) } });

  test.each(["login", "library", "collation", "version"] as const)("is passed over: %s", (kind) => {
    expect(afterLoss(having(), having(kind), having())).toMatchObject(appointed("m3"));
    expect(afterLoss(null, having(kind), having())).toMatchObject(appointed("m3"));
  });

  test("is not held to what the primary lacked, too", () => {
    expect(afterLoss(having("library"), having("library"), having())).toMatchObject(appointed("m2"));
    expect(afterLoss(null, having("library"), having("library"))).toMatchObject(appointed("m2"));
  });

  test("is appointed after a moment if it alone has the last commits, and at once if it only sorts otherwise", () => {
    expect(afterLoss(having(), having("login"), having(), 8)).toMatchObject({ reason: "successor-unfit" });
    expect(afterLoss(having(), having("login"), having(), 8, FIT_MEMBER_WAIT_MS_MAX)).toMatchObject(
      appointed("m2"),
    );
    expect(afterLoss(having(), having("version"), having(), 8)).toMatchObject(appointed("m2"));
  });

  test("is not passed over under a lease either, if it has more commits", () => {
    const leased = { ...state, spec: ASYNC, reign: reign({ fence, cohort: LEASED_SYNC_STANDBYS }) };
    const ahead = pledgedStandby();
    const view = clusterView(leased, {
      m2: { postgres: ahead, promises, more: having("library") },
      m3: { postgres: { ...ahead, receivedLsn: lsn(ahead.receivedLsn - 8) }, promises, more: having() },
    });
    expect(decideCluster({ ...view, fenceSinceMs: NOW_MS - FIT_MEMBER_WAIT_MS_MAX })).toMatchObject(
      appointed("m2"),
    );
  });

  test("comes before one that lets nobody in", () => {
    expect(afterLoss(having(), refusing("fault"), having("login"), 0, FIT_MEMBER_WAIT_MS_MAX)).toMatchObject(
      appointed("m3"),
    );
  });

  test("is appointed at once if an operator has named it", () => {
    const named = { ...state, reign: reign({ fence: { ...fence, preferredId: id("m2") } }) };
    const view = clusterView(named, {
      m2: { postgres: pledgedStandby(), promises, more: having("library") },
      m3: { postgres: pledgedStandby(), promises, more: having() },
    });
    expect(decideCluster(view)).toMatchObject(appointed("m2"));
  });

  test("replaces a primary that serves nobody, and none that has only lost its socket", () => {
    const lacking = { ...admitting(), ...having("library") };
    expect(serving({ ...refusing("fault"), ...having() }, lacking)).toMatchObject(FENCED);
    expect(serving({ ...refusing("socket"), ...having() }, lacking)).toMatchObject({ kind: "hold" });
  });

  test("takes over from a primary that has to go, and from another only if it is named", () => {
    const view = clusterView(clusterState(), {
      m1: { postgres: primary(1, ["m2", "m3"]), more: having() },
      m2: { postgres: standby(), more: having("library") },
      m3: { postgres: standby(), more: refusing("fault") },
    });
    const target = (request: TargetRequest) => chooseTarget(view, reign(), request).target?.name ?? null;
    const named = (name: string) =>
      target({ occasion: "named", among: view.state.members.filter((each) => each.name === name) });
    expect([target({ occasion: "needed" }), named("m2")]).toEqual(["m2", "m2"]);
    expect([target({ occasion: "optional" }), named("m3")]).toEqual([null, null]);
  });

  test.each([
    ["library", false],
    ["collation", false],
    ["login", true],
  ] as const)("loses its readers only if they get no session: %s", (kind, isLost) => {
    const view = clusterView(clusterState(), {
      m1: { postgres: primary(1, ["m2", "m3"]), more: having() },
      m2: { postgres: standby(), more: having(kind) },
    });
    expect(refusesSomeReaders(view, view.observations.get(id("m2"))?.status)).toBe(isLost);
  });

  test("or that admits no session yet, comes after an equal one", () => {
    const view = clusterView(clusterState({ reign: reign({ fence }) }), {
      m2: { postgres: { ...pledgedStandby(), whyShut: "no snapshot" }, promises },
      m3: { postgres: pledgedStandby(), promises },
    });
    expect(decideCluster(view)).toMatchObject(appointed("m3"));
  });

  test("is only chosen last if it lacks its socket", () => {
    expect(afterLoss(having(), refusing("socket"), having())).toMatchObject(appointed("m3"));
    expect(afterLoss(having(), refusing("socket"), having(), 8)).toMatchObject(appointed("m2"));
  });

  test.each([
    ["operator", true],
    [FAILBACK_AUTHOR, false],
  ])("takes over at a time from outside the cohort only for an operator: %s", (by, begins) => {
    const state = clusterState({ reign: reign({ cohort: cohort(1, "m3") }) });
    const view = clusterView(state, {
      m1: { postgres: primary(1, ["m3"]), more: having() },
      m2: { postgres: standby(), more: having("library") },
      m3: { postgres: standby(), more: having() },
    });
    const scheduledSwitchover = {
      id: "s",
      primaryId: id("m1"),
      targetId: id("m2"),
      dueAtMs: view.nowWallMs,
      by,
      atMs: 0,
    };
    expect(
      decideSchedule({ ...view, state: { ...state, scheduledSwitchover } }, hold("steady")),
    ).toMatchObject(
      begins ? { change: { kind: "begin-switchover", isOutside: true } } : { reason: "switchover-due" },
    );
  });

  test("leaves the synchronous standbys while another one is there", () => {
    expect(serving(having(), having("login"), having())).toMatchObject({
      change: { cohort: cohort(1, "m3") },
    });
    expect(serving(having(), having("login"))).toMatchObject({ reason: "steady" });
  });
});

describe("a primary whose lease ended while its member was silent", () => {
  const seen = {
    m1: { postgres: primary(0, []), silentMs: 4_000 },
    m2: { postgres: pledgedStandby(), promises: { pledgedEpoch: epoch(1) } },
    m3: { postgres: pledgedStandby(), promises: { pledgedEpoch: epoch(1) } },
  };

  test.each([
    [NOW_MS - 500, id("m1")],
    [NOW_MS - 3_000, null],
    [NOW_MS - 60_000, null],
  ])("is preferred only if PostgreSQL outlived the member this time", (streamedAtMs, preferredId) => {
    const state = clusterState({ spec: ASYNC, reign: reign({ cohort: LEASED_SYNC_STANDBYS }) });
    expect(decideCluster(clusterView(state, seen, { standbysStreamedAtMs: streamedAtMs }))).toMatchObject({
      change: { kind: "fence", preferredId },
    });
  });

  test("is waited for, but not for ever", () => {
    const fence = { reason: "member-lost", preferredId: id("m1"), fencedAtWallMs: 0 };
    const state = clusterState({ spec: ASYNC, reign: reign({ cohort: LEASED_SYNC_STANDBYS, fence }) });
    const decidedAt = (ms: number) => decideCluster(clusterView(state, seen, { fenceSinceMs: NOW_MS - ms }));
    expect(decidedAt(5_000)).toMatchObject({ reason: "primary-restarting" });
    expect(decidedAt(11_000)).toMatchObject({ change: { kind: "appoint" } });
  });
});
