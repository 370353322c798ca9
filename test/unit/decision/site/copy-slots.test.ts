/** Logical slots on their way through a handover, and subscriptions at a promotion with a loss. */
import { describe, expect, test } from "bun:test";
import { SlotAvoidanceWatch } from "../../../../src/agent/replication/slot-watch.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import type { MemberStatus, StandbyStatus } from "../../../../src/cluster/observation.ts";
import { appliedPauseOriginOf } from "../../../../src/cluster/replication/paused-subscriptions.ts";
import { SITE_SLOT } from "../../../../src/cluster/site/carried-slots.ts";
import type { SourcePrimary } from "../../../../src/cluster/site/standby-cluster.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { decideCluster } from "../../../../src/decision/decide-cluster.ts";
import { decideMember } from "../../../../src/decision/decide-member.ts";
import { followingSettings, primarySettings } from "../../../../src/decision/desired-settings.ts";
import type { MemberView } from "../../../../src/decision/member-view.ts";
import {
  describeStandbyClusterSlots,
  planLogicalSlots,
} from "../../../../src/decision/replication/plan-logical-slots.ts";
import { decideSlotTransfer, describeTransferredSlots } from "../../../../src/decision/site/copy-slots.ts";
import { withSourceAsPrimary } from "../../../../src/decision/site/follow-source.ts";
import {
  appointment,
  BEGIN_HANDOVER,
  changed,
  firstSite,
  OFFER,
  secondSite,
  sourcePrimary,
} from "../../../support/site/site-situation.ts";
import {
  clusterState,
  clusterView,
  epoch,
  id,
  lsn,
  memberView,
  pledgedStandby,
  standby,
  timeline,
} from "../../../support/situation.ts";
import { regex, wording } from "../../../support/wording/wording.ts";

const SLOT = { name: "cdc", database: "app", isActive: true, isKept: true, isLost: false };
const REACH = { confirmedLsn: 90, restartLsn: 80, catalogXmin: 700 };
const POSITION = { epoch: epoch(1), timeline: timeline(2), lsn: lsn(100) };
const TAKE: Change = { kind: "take-offer", term: 2, epoch: epoch(1) };
const FORCE: Change = {
  kind: "begin-promotion",
  operationId: "op",
  epoch: epoch(1),
  position: POSITION,
  loss: "some",
};

function logical(state: ClusterState): ClusterState {
  const postgres = { parameters: { cluster: { wal_level: "logical" } } };
  return { ...state, spec: { ...state.spec, postgres } };
}

const following = logical(secondSite());
const offered = logical(secondSite({ ...OFFER, slots: ["cdc"] }));
const OFFERING = { slots: ["cdc"], hasSiteSlot: true };

function head(
  state: ClusterState,
  seen: SourcePrimary["logical"],
  held?: StandbyStatus["logicalSlots"],
  more: Partial<MemberView> = {},
) {
  const primary = sourcePrimary(seen === undefined ? {} : { logical: seen });
  const source = { epoch: epoch(1), primary, hosts: [], lookedAtMs: 0 };
  const postgres = standby(held === undefined ? {} : { logicalSlots: held });
  const { observations } = clusterView(state, { m1: { postgres, more: { source } } });
  return memberView({ state, selfId: id("m1"), postgres, observations, canCopySlots: true, ...more });
}

const slotOf = (view: MemberView) => followingSettings(withSourceAsPrimary(view), id("m1")).logical?.slotName;
const drops = (view: MemberView) =>
  decideMember(view).actions.some((each) => each.kind === "start" && each.dropsLogicalSlots === true);

describe("the head of a site that follows", () => {
  test("sends feedback only while there is something to copy, through a slot that it can use", () => {
    expect(slotOf(head(following, OFFERING))).toBe(SITE_SLOT);
    expect(slotOf(head(following, { slots: [], hasSiteSlot: true }, "copies"))).toBe(SITE_SLOT);
    for (const view of [
      head(following, { slots: [], hasSiteSlot: true }),
      head(following, { slots: ["cdc"], hasSiteSlot: false }),
      head(following, undefined),
      head(following, OFFERING, "own"),
      head(following, OFFERING, "copies", { avoidsSlot: true }),
    ])
      expect(slotOf(view)).toBeUndefined();
  });

  test("copies nothing if it may never be primary", () => {
    const members = following.members.map((each) => ({
      ...each,
      tags: { ...each.tags, isNoFailover: true },
    }));
    expect(slotOf(head({ ...following, members }, OFFERING))).toBeUndefined();
  });

  test("keeps the slot for five minutes of a burst that follows a long rest", () => {
    const logical = describeStandbyClusterSlots({
      version: "18.4",
      logical: [],
      members: [],
      replayMs: 3_600_000,
    });
    const watch = new SlotAvoidanceWatch();
    const avoids = (behindBytes: number, nowMs: number) => {
      const primary = sourcePrimary({ logical: OFFERING, lsn: lsn(100 + behindBytes) });
      const source = { epoch: epoch(1), primary, hosts: [], lookedAtMs: 0 };
      const postgres = standby({ replayedLsn: lsn(100) });
      const { observations } = clusterView(following, { m1: { postgres, more: { source, logical } } });
      watch.observe(head(following, OFFERING, "copies", { postgres, observations }), nowMs);
      return watch.isAvoided(nowMs);
    };
    expect([avoids(0, 0), avoids(2 ** 25, 299_000), avoids(2 ** 25, 301_000)]).toEqual([false, false, true]);
  });

  test("gives up the slot once it has held back VACUUM for five minutes", () => {
    const avoids = (ages: { queryMs?: number; replayMs?: number }, behindBytes = 0, state = following) => {
      const logical = describeStandbyClusterSlots({ version: "18.4", logical: [], members: [], ...ages });
      const primary = sourcePrimary({ logical: OFFERING, lsn: lsn(100 + behindBytes) });
      const source = { epoch: epoch(1), primary, hosts: [], lookedAtMs: 0 };
      const postgres = standby({ replayedLsn: lsn(100) });
      const { observations } = clusterView(state, { m1: { postgres, more: { source, logical } } });
      const watch = new SlotAvoidanceWatch();
      watch.observe(head(state, OFFERING, "copies", { postgres, observations }), 0);
      return watch.isAvoided(1);
    };
    expect([avoids({ queryMs: 299_000 }), avoids({ queryMs: 301_000 })]).toEqual([false, true]);
    expect([avoids({ replayMs: 301_000 }), avoids({ replayMs: 301_000 }, 2 ** 25)]).toEqual([false, true]);
    expect(avoids({ replayMs: 299_000 }, 2 ** 25)).toBe(false);
    const postgres = { parameters: { cluster: { wal_level: "logical", hot_standby_feedback: "on" } } };
    expect(avoids({ queryMs: 301_000 }, 0, { ...following, spec: { ...following.spec, postgres } })).toBe(
      false,
    );
  });

  test("is not cloned because the slot is occupied", () => {
    const behind = { isRefusedWal: true, postgres: standby({ receivedLsn: lsn(60) }) };
    expect(withSourceAsPrimary(head(following, OFFERING, undefined, behind)).isRefusedWal).toBe(false);
    expect(
      withSourceAsPrimary(head(following, OFFERING, undefined, { ...behind, avoidsSlot: true })).isRefusedWal,
    ).toBe(true);
  });

  test("keeps its copies only for a handover that names them", () => {
    expect(drops(head(following, OFFERING, "copies"))).toBe(false);
    expect(drops(head(changed(offered, TAKE), OFFERING, "copies"))).toBe(false);
    expect(drops(head(following, { slots: [], hasSiteSlot: false }, "copies"))).toBe(true);
    expect(drops(head(following, OFFERING, "copies", { selfId: id("m2") }))).toBe(true);
    expect(drops(head(changed(logical(secondSite(OFFER)), TAKE), OFFERING, "copies"))).toBe(true);
    expect(drops(head(changed(offered, FORCE), OFFERING, "copies"))).toBe(true);
  });
});

describe("the leader of a site that follows", () => {
  const pledged = (at: number, more: Partial<StandbyStatus> = {}) => ({
    postgres: { ...pledgedStandby(at), ...more },
    promises: { pledgedEpoch: epoch(1) },
  });

  test("takes an offer only if the head has its slots", () => {
    const decide = (m1: Partial<MemberStatus>) =>
      decideCluster({
        ...clusterView(offered, {
          m1: { postgres: standby(), more: m1 },
          m2: { postgres: standby() },
          m3: { postgres: standby() },
        }),
        siteOfferSinceMs: -60_000,
      });
    expect(decide({ logical: { membersWithSlot: [], slots: [SLOT] } })).toMatchObject({
      change: { kind: "take-offer" },
    });
    expect(decide({})).toMatchObject({
      change: { kind: "refuse-offer", why: expect.stringContaining(wording("logical-slots", "cdc")) },
    });
  });

  test("appoints the head, and waits for it", () => {
    const state = changed(logical(secondSite({ ...OFFER, slots: ["cdc"] }, { headId: id("m3") })), TAKE);
    const others = { m1: pledged(100), m2: pledged(100) };
    expect(
      decideCluster(clusterView(state, { ...others, m3: pledged(100, { logicalSlots: "copies" }) })),
    ).toMatchObject({
      change: { kind: "appoint", memberId: id("m3") },
    });
    expect(decideCluster(clusterView(state, { ...others, m3: { postgres: standby() } })).reason).toBe(
      "promotion-waiting",
    );
  });

  test("appoints nobody with copies after a forced promotion", () => {
    const seen = { m1: pledged(110, { logicalSlots: "copies" }), m2: pledged(100), m3: pledged(100) };
    expect(decideCluster(clusterView(changed(following, FORCE), seen)).reason).toBe("promotion-waiting");
  });
});

describe("the writing site", () => {
  test("has the site's slot only beside a logical one, and lets it keep nothing while it is idle", () => {
    const plan = (
      slots: readonly (typeof SLOT)[],
      members: readonly { isActive: boolean; keptBytes: number }[],
    ) =>
      planLogicalSlots({
        others: [],
        primary: null,
        hasStandbyCluster: true,
        seen: {
          version: "18.4",
          logical: slots.map((slot) => ({ ...slot, isCopy: false })),
          members: members.map((slot) => ({ name: SITE_SLOT, isLost: false, ...slot })),
        },
      }).map(({ kind }) => kind);
    expect(plan([], [])).toEqual([]);
    expect(plan([SLOT], [])).toEqual(["create"]);
    expect(plan([SLOT], [{ isActive: true, keptBytes: 1 }])).toEqual([]);
    expect(plan([SLOT], [{ isActive: false, keptBytes: 1 }])).toEqual(["drop"]);
    expect(plan([], [{ isActive: false, keptBytes: 0 }])).toEqual(["drop"]);
  });

  test("waits for a copy that is missing or behind, and for none that cannot come", () => {
    const goals = [{ name: "cdc", reach: REACH }];
    const withCopy = (reach: Partial<typeof REACH>) =>
      decideSlotTransfer([SLOT], goals, { slots: [{ name: "cdc", reach: { ...REACH, ...reach } }] }).carried;
    expect(withCopy({})).toEqual(["cdc"]);
    expect(withCopy({ confirmedLsn: 85 })).toEqual([]);
    expect(withCopy({ confirmedLsn: 85, restartLsn: 81 })).toEqual(["cdc"]);
    expect(withCopy({ confirmedLsn: 85, catalogXmin: 2 ** 32 - 1 })).toEqual([]);
    expect(
      decideSlotTransfer([{ ...SLOT, isActive: false }], goals, { slots: [] }).awaited[0]?.why,
    ).toContain(wording("nothing-reads"));
    expect(decideSlotTransfer([SLOT], goals, undefined)).toEqual({ carried: [], awaited: [] });
  });

  test("gives up the offered slots if it takes its offer back", () => {
    const ceded = changed(
      logical(firstSite()),
      { ...BEGIN_HANDOVER, slots: ["cdc"] } as Change,
      { kind: "fence", epoch: epoch(1), reason: "switchover", preferredId: id("m1") },
      { kind: "cede", epoch: epoch(1), lsn: OFFER.lsn },
    );
    const reclaimed = changed(ceded, { kind: "reclaim", operationId: "op", term: 2, loss: "all" });
    expect(reclaimed.restorePause?.slots).toEqual(["cdc"]);
  });

  test("tells what it has seen on the other site", () => {
    expect(describeTransferredSlots(["cdc", "gone"], sourcePrimary({ logical: OFFERING }))).toMatch(
      regex`${wording("these-logical-slots-go-on-there", "cdc")}${wording("these-logical-slots-were-lost", "gone")}$`,
    );
    expect(describeTransferredSlots(["cdc"], null)).toContain(wording("could-not-be-looked-at"));
  });
});

describe("a failover that accepts a loss", () => {
  const lose = (more = {}) =>
    changed(
      clusterState(more),
      { kind: "fence", epoch: epoch(1), reason: "postmaster-died", preferredId: null },
      {
        kind: "accept-loss",
        epoch: epoch(1),
        memberId: id("m2"),
        position: { timeline: timeline(2), lsn: lsn(100) },
        expiresAtMs: 1e15,
      },
      appointment(1),
    );

  test("pauses subscriptions", () => {
    expect(lose().restorePause?.reason).toBe("accepted-loss");
  });

  test("keeps the slots that the pause before was to drop", () => {
    const restorePause = { epoch: epoch(1), atMs: 5, declared: [], slots: ["cdc"] };
    const once = lose({ restorePause }).restorePause;
    for (const pause of [once, lose({ restorePause: once }).restorePause])
      expect(pause).toMatchObject({ reason: "accepted-loss", slots: ["cdc"], slotsSinceMs: 5 });
  });

  test("holds their workers on every primary whose data lacks the pause", () => {
    const state = lose();
    const holds = (pauseDone: string) =>
      primarySettings(memberView({ state, postgres: standby({ pauseDone }) })).holdsWorkers;
    expect(holds("guacamole_restored_1_1")).toBe(true);
    expect(
      holds(state.restorePause === undefined ? "" : appliedPauseOriginOf(state.restorePause)),
    ).toBeUndefined();
  });
});
