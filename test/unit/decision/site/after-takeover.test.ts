/** What a site owes to the other one's commits, and what its own earlier reign must not leave behind. */
import { describe, expect, test } from "bun:test";
import {
  backupsAfterTimeline,
  highestAbandonedTimeline,
  timelinesToSkip,
} from "../../../../src/cluster/backup/histories.ts";
import { restoreExpectationOf } from "../../../../src/cluster/backup/restore-plan.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import type { StandbyStatus } from "../../../../src/cluster/observation.ts";
import { LEASED_SYNC_STANDBYS } from "../../../../src/cluster/safety/epoch-state.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { decideMember } from "../../../../src/decision/decide-member.ts";
import { chooseSuccessor } from "../../../../src/decision/failover/choose-successor.ts";
import { planStandbyClusterSlots } from "../../../../src/decision/replication/plan-logical-slots.ts";
import {
  appointment,
  cededSite,
  changed,
  firstSite,
  followingState,
  hear,
  history,
  OFFER,
  secondSite,
} from "../../../support/site/site-situation.ts";
import {
  clusterState,
  clusterView,
  epoch,
  id,
  lsn,
  memberView,
  pledgedStandby,
  reign,
  standby,
  timeline,
} from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";

const TAKE: Change = { kind: "take-offer", term: 2, epoch: epoch(1) };
const POINT = { epoch: epoch(1), timeline: timeline(2), lsn: lsn(100) };

describe("the point at which a site took over", () => {
  const taken = changed(secondSite(OFFER), TAKE, appointment(1));
  const FENCE: Change = { kind: "fence", epoch: epoch(2), reason: "postmaster-died", preferredId: null };
  const short = { timeline: timeline(2), lsn: lsn(60) };

  test("outlasts the first cohort, and the next appointment", () => {
    const settle: Change = {
      kind: "settle-cohort",
      epoch: epoch(2),
      cohort: { standbyIds: [id("m3")], k: 1 },
    };
    expect(changed(taken, settle, FENCE, appointment(2)).reign?.tookOverAt).toEqual(POINT);
  });

  test("goes back to what is left after a person has accepted a loss", () => {
    const accept: Change = {
      kind: "accept-loss",
      epoch: epoch(2),
      memberId: id("m3"),
      position: short,
      expiresAtMs: 1e12,
    };
    const appoint = { ...appointment(2), memberId: id("m3"), position: short } as Change;
    expect(changed(taken, FENCE, accept, appoint).reign?.tookOverAt).toEqual({ ...POINT, ...short });
  });

  test("has no part of a record that the new timeline leaves out", () => {
    const { ancestors } = history([50, 96]);
    const promoted: Change = { kind: "record-lineage", epoch: epoch(2), timeline: timeline(3), ancestors };
    expect(changed(taken, promoted).reign?.tookOverAt?.lsn).toBe(lsn(96));
  });

  test("is needed for a failover under a lease, unless a person accepts the loss", () => {
    const fence = { reason: "postmaster-died", preferredId: null, fencedAtWallMs: 0 };
    const ended = reign({ cohort: LEASED_SYNC_STANDBYS, fence, tookOverAt: POINT });
    const succession = (at: number, more: Partial<ClusterState> = {}) => {
      const m2 = { postgres: pledgedStandby(at), promises: { pledgedEpoch: epoch(1) } };
      const state = clusterState({ reign: ended, ...more });
      return chooseSuccessor(clusterView(state, { m2 }, { leaseUntilMs: 0, fenceSinceMs: 0 }), ended);
    };
    expect(succession(100).kind).toBe("chosen");
    expect(succession(60)).toMatchObject({ kind: "waiting", offer: { memberId: id("m2") } });
    const acceptedLoss = {
      epoch: epoch(1),
      memberId: id("m2"),
      position: short,
      expiresAtMs: 1e15,
      by: "operator",
    };
    expect(succession(60, { acceptedLoss })).toMatchObject({
      kind: "chosen",
      loss: wording("person-took-loss"),
    });
  });
});

describe("a history that a site has given up", () => {
  const gaveWay = changed(firstSite(), hear({ tookAt: 2 }));
  /** The other site's timeline 2 began elsewhere. */
  const back = { ...gaveWay, following: null, reign: reign({ lineage: history([40, 200]) }) };
  const LATEST = { kind: "latest", value: "" } as const;

  test("is recorded, but not after a handover", () => {
    expect(gaveWay.replacedHistories).toMatchObject([{ timeline: 2, givenUpTo: 2 }]);
    expect(highestAbandonedTimeline(changed(cededSite(), hear({ tookAt: 2, wasOffered: true })))).toBeNull();
  });

  test("keeps the backups of its timeline numbers from leading to the present", () => {
    const backups = [1, 2, 3].map((each) => ({ startWal: `0000000${each}0000000000000005` })) as never[];
    expect(backupsAfterTimeline(restoreExpectationOf(back, LATEST, null).givenUpTimeline, backups)).toEqual(
      backups.slice(2),
    );
  });

  test("is what its number names, and then its backups count", () => {
    const named = restoreExpectationOf(back, LATEST, timeline(2));
    expect(named.history?.ancestors).toEqual(history([50]).ancestors);
    expect(named.givenUpTimeline).toBeUndefined();
  });

  test("shares no number with a later timeline of this site", () => {
    const appointedOn = (on: number) => reign({ appointedAt: { timeline: timeline(on), lsn: lsn(1) } });
    expect(timelinesToSkip(gaveWay, appointedOn(1))).toEqual({ takenTimeline: timeline(2) });
    expect(timelinesToSkip(gaveWay, appointedOn(2))).toEqual({});
  });
});

describe("logical slots on a site that follows", () => {
  function drops(state: ClusterState, logicalSlots: NonNullable<StandbyStatus["logicalSlots"]>): boolean {
    const { actions } = decideMember(memberView({ state, postgres: standby({ logicalSlots }) }));
    return actions.some((each) => each.kind === "start" && each.dropsLogicalSlots === true);
  }

  test("go with a restart if they are copies, or are left when the member is to pledge", () => {
    expect(drops(secondSite(), "copies")).toBe(true);
    expect(drops(secondSite(), "own")).toBe(false);
    expect(drops(changed(secondSite(OFFER), TAKE), "own")).toBe(true);
  });

  test("stay where there is no link, or a primary", () => {
    expect([followingState(), firstSite()].map((state) => drops(state, "copies"))).toEqual([false, false]);
  });

  test("are dropped at once if they are the server's own", () => {
    const slot = { database: "app", isActive: false, isKept: true, isLost: false, isCopy: false };
    const logical = [
      { ...slot, name: "own" },
      { ...slot, name: "copy", isCopy: true },
      { ...slot, name: "used", isActive: true },
    ];
    expect(planStandbyClusterSlots({ version: "18.4", logical, members: [] })).toEqual([
      { kind: "drop", name: "own" },
    ]);
  });
});
