import { describe, expect, test } from "bun:test";
import { apply } from "../../../../src/cluster/apply.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import { type ImpactFacts, NO_IMPACT_FACTS } from "../../../../src/cluster/failover/impact-facts.ts";
import { failbackDelayedUntilMs, withFailback } from "../../../../src/cluster/failover/placement.ts";
import { DEFAULT_TAGS, type MemberTags } from "../../../../src/cluster/member.ts";
import type { SharedLimitValues } from "../../../../src/cluster/observation.ts";
import { STANDBY_LIMITS } from "../../../../src/cluster/parameters/parameter-rules.ts";
import { type ClusterState, memberName } from "../../../../src/cluster/state.ts";
import { decideCluster } from "../../../../src/decision/decide-cluster.ts";
import { chooseSuccessor } from "../../../../src/decision/failover/choose-successor.ts";
import { chooseTarget } from "../../../../src/decision/failover/choose-target.ts";
import {
  dueFailbackCheckId,
  IMPACT_RECHECK_MS,
  updateFailbackCandidates,
  whyNoFailback,
} from "../../../../src/decision/failover/decide-failback.ts";
import { explainLoss } from "../../../../src/decision/failover/explain.ts";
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
  type Seen,
  SHORT_SPEC,
  standby,
} from "../../../support/situation.ts";
import { recorded } from "../../../support/wording/outputs.ts";
import { wording } from "../../../support/wording/wording.ts";

type Servers = Readonly<Record<string, Seen>>;

const AFTER_MS = 30_000;
const SPEC = { ...SHORT_SPEC, placement: { preferredZone: "a", returnAfterMs: AFTER_MS } };
const tagged = (name: string, tags: Partial<MemberTags>) =>
  member(name, { tags: { ...DEFAULT_TAGS, ...tags } });
/** Only m3 is in the zone, and m2 would win without it. */
const members = (ofM3: Partial<MemberTags> = {}) => [
  tagged("m1", { zone: "b" }),
  tagged("m2", { zone: "b", failoverPriority: 9 }),
  tagged("m3", { zone: "a", ...ofM3 }),
];
const stateOf = (over: Partial<ClusterState> = {}) =>
  clusterState({ spec: SPEC, members: members(), ...over });

const limits = Object.fromEntries(
  STANDBY_LIMITS.map((name) => [name, { running: 10, wanted: 10 }]),
) as SharedLimitValues;
const running = (postgres: Seen["postgres"], instance = "1"): Seen => ({
  postgres,
  more: { limits, instance },
});
const HEALTHY: Servers = {
  m1: running(primary(1, ["m2", "m3"])),
  m2: running(standby()),
  m3: running(standby()),
};

describe("a failover", () => {
  const pledged = (at: number, replayed = at): Seen => ({
    postgres: pledgedStandby(at, { replayedLsn: lsn(replayed) }),
    promises: { pledgedEpoch: epoch(1) },
  });
  function successor(seen: Servers, rule = cohort(1, "m2", "m3"), over: Partial<ClusterState> = {}): string {
    const fenced = reign({
      cohort: rule,
      fence: { reason: "member-lost", preferredId: null, fencedAtWallMs: 0 },
    });
    const state = stateOf({ reign: fenced, ...over });
    const found = chooseSuccessor(clusterView(state, seen, { fenceSinceMs: NOW_MS - 500 }), fenced);
    return found.kind === "chosen" ? `${memberName(state, found.memberId)}${found.loss ?? ""}` : found.kind;
  }

  test("prefers the zone to a priority, and more WAL to the zone", () => {
    expect(successor({ m2: pledged(100), m3: pledged(100) })).toBe("m3");
    expect(successor({ m2: pledged(100), m3: pledged(100) }, undefined, { spec: SHORT_SPEC })).toBe("m2");
    expect(successor({ m2: pledged(101), m3: pledged(100) })).toBe("m2");
  });

  test("waits neither for a pledge from the zone, nor for a long replay there", () => {
    expect(successor({ m2: pledged(100), m3: { postgres: standby() } }, cohort(2, "m2", "m3"))).toBe("m2");
    expect(successor({ m2: pledged(99_000_000), m3: pledged(99_000_000, 100) })).toBe("m2");
  });

  test("takes a member of the zone outside the cohort only if it has all that the cohort has", () => {
    const outside = (seen: Servers, tags: Partial<MemberTags> = {}) =>
      successor(seen, cohort(1, "m2"), { members: members(tags) });
    expect(outside({ m2: pledged(100), m3: pledged(100) })).toBe("m3");
    expect(outside({ m2: pledged(100), m3: pledged(99) })).toBe("m2");
    expect(outside({ m2: pledged(100), m3: { postgres: standby() } })).toBe("patience");
    expect(outside({ m3: pledged(200) })).toBe("waiting");
    expect(outside({ m2: pledged(100), m3: pledged(200) }, { isNoFailover: true })).toBe("m2");
  });

  test("is explained with the zone", () => {
    const explained = explainLoss(clusterView(stateOf(), HEALTHY), new Set([id("m1")]), id("m2"));
    expect(explained.successorId).toBe(id("m3"));
    expect(explained.passedOver).toContainEqual({
      memberId: id("m2"),
      reason: wording("not-in-preferred-zone"),
    });
  });
});

test("a planned handover goes to the zone if it can", () => {
  const target = (seen: Servers) =>
    chooseTarget(clusterView(stateOf(), seen), reign(), { occasion: "needed" }).target?.name;
  expect(target(HEALTHY)).toBe("m3");
  expect(target({ ...HEALTHY, m3: running(standby({ walReceiver: null })) })).toBe("m2");
});

describe("the return", () => {
  const FREE = { unlogged: { count: 0, filled: 0, first: [], unreadDatabases: 0 }, users: {} };
  const looked = (facts: ImpactFacts, agoMs = 0) => [{ key: "return 1", atMs: NOW_MS - agoMs, facts }];
  /** The leader saw `before` so long ago, and sees `now`. */
  function look(
    state = stateOf(),
    now = HEALTHY,
    agoMs = AFTER_MS,
    before = HEALTHY,
    priceLooks = looked(FREE),
  ) {
    const then = { nowMs: NOW_MS - agoMs, nowWallMs: NOW_MS - agoMs };
    const view = clusterView(state, now, {
      failbackCandidates: updateFailbackCandidates(clusterView(state, before, then)),
      priceLooks,
    });
    const decision = decideCluster(view);
    const wait = whyNoFailback(view, decideCluster({ ...view, failbackCandidates: [] }));
    return { decision, wait, lookKey: dueFailbackCheckId(view, wait) };
  }
  function said(...given: Parameters<typeof look>): string {
    const { decision, wait } = look(...given);
    if (decision.kind === "propose" && decision.change.kind === "plan-return")
      return `to ${memberName(stateOf(), decision.change.targetId)}`;
    return wait === null
      ? "nothing"
      : `${wait.why}${wait.untilMs === undefined ? "" : ` (${wait.untilMs - NOW_MS})`}`;
  }
  function applied(state: ClusterState, change: Change) {
    const result = apply(state, { id: "c", atMs: NOW_MS, by: "leader", change });
    return { state: result.state ?? state, outcome: result.outcome };
  }
  function planned() {
    const { decision } = look();
    if (decision.kind !== "propose") throw new Error(`no return: ${decision.reason}`);
    return { change: decision.change, ...applied(stateOf(), decision.change) };
  }

  test("begins once a member there has been able to take over for the time", () => {
    expect(said()).toBe("to m3");
    expect(said(stateOf(), HEALTHY, AFTER_MS - 1)).toBe(wording("must-stay-healthy-for", "m3", "30s (1)"));
    const broken = { ...HEALTHY, m3: running(standby({ walReceiver: null })) };
    expect(said(stateOf(), broken)).toEqual(recorded("does-not-stream"));
    expect(said(stateOf(), HEALTHY, AFTER_MS, broken)).toEqual(recorded("was-not-seen-yet"));
    expect(said(stateOf(), { ...HEALTHY, m3: running(standby(), "2") })).toEqual(
      recorded("was-not-seen-yet-2"),
    );
  });

  test("looks up its price only when it is due, and waits and warns unless nothing is lost", () => {
    const priced = (looks: ReturnType<typeof looked>, agoMs = AFTER_MS) => {
      const { decision, wait, lookKey } = look(stateOf(), HEALTHY, agoMs, HEALTHY, looks);
      return [decision.reason, wait?.losses?.join(" "), lookKey];
    };
    expect(priced([], AFTER_MS - 1)).toEqual(["steady", undefined, null]);
    expect(priced([])).toEqual(["steady", undefined, "return 1"]);
    expect(priced(looked(FREE, 10_000))).toEqual(["steady", undefined, "return 1"]);
    const carts = {
      ...FREE,
      unlogged: { count: 1, filled: 1, first: ["shop.public.carts"], unreadDatabases: 0 },
    };
    const named = expect.stringContaining("shop.public.carts");
    expect(priced(looked(carts, IMPACT_RECHECK_MS - 1))).toEqual(["steady", named, null]);
    expect(priced(looked(carts, IMPACT_RECHECK_MS))).toEqual(["steady", named, "return 1"]);
    expect(priced(looked(NO_IMPACT_FACTS))).toEqual([
      "steady",
      expect.stringContaining(wording("empties-unlogged-tables")),
      null,
    ]);
  });

  test("is not wanted without its setting, or with the primary in the zone", () => {
    expect(said(stateOf({ spec: { ...SPEC, placement: { preferredZone: "a" } } }))).toBe("nothing");
    expect(said(stateOf({ spec: { ...SPEC, placement: { ...SPEC.placement, preferredZone: "b" } } }))).toBe(
      "nothing",
    );
  });

  test("waits while failover is paused, a member is away, or the window is closed", () => {
    expect(said(stateOf({ pauses: [{ reason: "work", by: "ann", atMs: 0 }] }))).toBe(
      wording("unattended-automatic-failover-is-paused"),
    );
    expect(
      said(stateOf(), { ...HEALTHY, m1: { ...running(primary(1, ["m2", "m3"])), silentMs: 5_000 } }),
    ).toBe(wording("does-not-answer", "m1"));
    const within = (durationMs: number) =>
      stateOf({
        spec: { ...SPEC, maintenance: { schedule: "0 * * * *", durationMs, restartPending: false } },
      });
    expect(said(within(60_000))).toBe(`${wording("maintenance-window-is-closed")} (${3_600_000 - NOW_MS})`);
    expect(said(within(600_000))).toBe("to m3");
  });

  test("is a scheduled switchover, and is planned once", () => {
    const { state, change } = planned();
    expect(state.scheduledSwitchover).toMatchObject({ targetId: id("m3"), by: "preferred zone" });
    expect(applied({ ...state, scheduledSwitchover: null }, change).outcome).toMatchObject({
      code: "stale-operation",
    });
  });

  test("is called off and forgotten by another placement", () => {
    const { state } = planned();
    const changed = applied(state, {
      kind: "change-spec",
      generation: state.generation,
      spec: SHORT_SPEC,
    }).state;
    expect([changed.scheduledSwitchover, changed.zoneReturn]).toEqual([null, undefined]);
  });

  test("is not tried again at once, and later each time", () => {
    const first = withFailback(undefined, "r1", NOW_MS);
    expect(said(stateOf({ zoneReturn: first }))).toBe(`${wording("last-return-is-too-recent")} (60000)`);
    expect(said(stateOf({ zoneReturn: withFailback(first, "r2", NOW_MS) }))).toBe(
      `${wording("last-return-is-too-recent")} (120000)`,
    );
    expect(failbackDelayedUntilMs({ ...first, count: 5_000 }, AFTER_MS, NOW_MS)).toBe(NOW_MS + 6 * 3_600_000);
    expect(failbackDelayedUntilMs(first, AFTER_MS, NOW_MS + 60_000)).toBeNull();
    expect(withFailback(first, "r2", NOW_MS + 12 * 3_600_000).count).toBe(1);
  });
});
