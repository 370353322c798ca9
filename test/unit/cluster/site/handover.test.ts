import { describe, expect, test } from "bun:test";
import type { ClusterId } from "../../../../src/base/ids.ts";
import type { ChangeOf } from "../../../../src/cluster/applied.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import { updateSiteAfterAppointment } from "../../../../src/cluster/site/apply-following.ts";
import { describeOwnSite } from "../../../../src/cluster/site/exchange.ts";
import { unansweredOfferOf } from "../../../../src/cluster/site/link.ts";
import { FINGERPRINTS_MAX, historyWithFingerprints } from "../../../../src/cluster/site/standby-cluster.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import {
  appointment,
  BEGIN_HANDOVER,
  cededSite,
  changed,
  fencedSite,
  firstSite,
  followingState,
  HISTORY,
  hear,
  history,
  OFFER,
  refusalOf,
  secondSite,
} from "../../../support/site/site-situation.ts";
import { epoch, id, lsn, member, timeline } from "../../../support/situation.ts";

const TAKE: Change = { kind: "take-offer", term: 2, epoch: epoch(1) };
const REFUSE: Change = { kind: "refuse-offer", term: 2, why: "late" };
const RECLAIM: Change = { kind: "reclaim", operationId: "op-reclaim", term: 2, loss: "all" };
const END = { timeline: timeline(2), lsn: lsn(100) };
const FORCE: Change = {
  kind: "begin-promotion",
  operationId: "op-force",
  epoch: epoch(1),
  position: { ...END, epoch: epoch(1) },
  loss: "all",
};

describe("a site that has ceded", () => {
  test.each<[string, Change]>([
    ["an appointment", appointment(1)],
    [
      "an accepted loss",
      { kind: "accept-loss", epoch: epoch(1), memberId: id("m2"), position: END, expiresAtMs: 1e12 },
    ],
    ["the end of the handover", { kind: "abort-switchover", operationId: "op-over", reason: "tired" }],
  ])("refuses %s", (_, change) => {
    expect(refusalOf(fencedSite(), change)).toBeNull();
    expect(refusalOf(cededSite(), change)).toBe("site-ceded");
  });

  test("keeps its link", () => {
    expect(refusalOf(cededSite(), { kind: "remove-link", linkId: "link" })).toBe("operation-running");
  });

  test("goes on after the refusal of this offer, and not of an earlier one", () => {
    expect(refusalOf(changed(cededSite(), hear({ refused: 1 })), appointment(1))).toBe("site-ceded");
    expect(changed(cededSite(), hear({ refused: 2 }), appointment(1)).reign?.epoch).toBe(epoch(2));
  });

  test("follows the site that has taken the offer, and its members pledge", () => {
    const state = changed(cededSite(), hear({ tookAt: 2, wasOffered: true }));
    expect(state).toMatchObject({ reign: null, switchover: null, link: { own: { offer: null } } });
    expect(state.following).toMatchObject({ epoch: 2, endedEpoch: 1, address: null });
    expect(state.operations.at(-1)).toMatchObject({ kind: "handover", status: "running", phase: "taken" });
  });

  test("outranks a site that has taken the offer once an operator reclaims it", () => {
    const reclaimed = changed(cededSite(), RECLAIM, hear({ tookAt: 2, wasOffered: true }), appointment(1));
    expect(reclaimed.reign?.epoch).toBe(epoch(2));
    expect(reclaimed.restorePause?.epoch).toBe(epoch(2));
    expect(changed(secondSite(OFFER), TAKE, appointment(1), hear({ tookAt: 3 })).reign).toBeNull();
  });
});

describe("a site with an offer", () => {
  test("decides once", () => {
    expect(refusalOf(changed(secondSite(OFFER), REFUSE), TAKE)).toBe("stale-operation");
    expect(refusalOf(changed(secondSite(OFFER), TAKE), REFUSE)).toBe("stale-operation");
  });

  test("counts the last record as WAL of the epoch that first followed its timeline", () => {
    const timelines = [{ timeline: timeline(2), epoch: epoch(1) }];
    const state = changed(secondSite(OFFER, { epoch: epoch(3), timelines }), { ...TAKE, epoch: epoch(3) });
    expect(state.following?.ending?.position).toEqual({ ...END, epoch: epoch(1) });
  });

  test("lets no successor lack what its first primary begins with", () => {
    expect(changed(secondSite(OFFER), TAKE, appointment(1)).reign?.inheritedRules).toEqual([
      { standbyIds: [id("m2")], k: 1, isOfBefore: true },
    ]);
  });
});

test("of two sites that were promoted in the same term the first one goes on", () => {
  expect(changed(cededSite(), RECLAIM, hear({ tookAt: 3 })).reign).not.toBeNull();
  expect(changed(secondSite(OFFER), FORCE, appointment(1), hear({ tookAt: 3 })).reign).toBeNull();
});

test("a linked site is promoted only by an offer, or with a loss", () => {
  expect(refusalOf(secondSite(), { ...FORCE, loss: null })).toBe("site-linked");
});

test("a site that gives way does not take the other's timeline for its own of the same number and place", () => {
  const { ancestors } = history([50, 100]);
  const own: Change = {
    kind: "record-lineage",
    epoch: epoch(2),
    timeline: timeline(3),
    ancestors,
    mark: "ours",
  };
  const gaveWay = changed(
    secondSite(),
    FORCE,
    appointment(1),
    own,
    hear({ tookAt: 3, tookFrom: timeline(3) }),
  );
  const sharedWith = (mark: string) => {
    const theirs = { ...history([50, 100, 120]), earlierMarks: [{ timeline: timeline(3), mark }] };
    const state = changed(gaveWay, {
      kind: "record-source",
      epoch: epoch(3),
      address: "s1:5432",
      history: theirs,
    });
    return state.following?.timelines.at(-1)?.timeline;
  };
  expect([sharedWith("ours"), sharedWith("theirs")]).toEqual([timeline(3), HISTORY.timeline]);
});

test("a site that gives way trusts no timeline whose mark is no longer kept", () => {
  const sharedAfter = (promotions: number) => {
    const ends = [50, 100, ...Array.from({ length: promotions }, (_, at) => 110 + at)];
    const marks = ends.map((_, at) => ({ timeline: timeline(at + 2), mark: `ours ${at}` }));
    const own = historyWithFingerprints(history(ends), marks.slice(-FINGERPRINTS_MAX));
    const site = secondSite(null, { address: null, history: own });
    const told = changed(site, hear({ tookAt: 3, tookFrom: timeline(4) }));
    const theirs = history([50, 100, 105]);
    const state = changed(told, {
      kind: "record-source",
      epoch: epoch(1),
      address: "s1:5432",
      history: theirs,
    });
    return state.following?.timelines.at(-1)?.timeline;
  };
  expect([sharedAfter(FINGERPRINTS_MAX - 1), sharedAfter(FINGERPRINTS_MAX)]).toEqual([
    timeline(3),
    timeline(1),
  ]);
});

test("a promoted site tells the marks that its WAL may no longer show", () => {
  const promotedWith = (sharesPassword?: true) => {
    const site = secondSite();
    const link = { ...site.link, other: { ...site.link?.other, sharesPassword } };
    return changed({ ...site, link } as ClusterState, FORCE, appointment(1)).link?.own.tookMarks;
  };
  const two = (mark: string) => [{ timeline: timeline(2), mark }];
  expect([promotedWith(true), promotedWith()]).toEqual([two("two"), undefined]);
  const sharedWith = (mark: string) => {
    const site = secondSite(null, { address: null });
    const told = changed(site, hear({ tookAt: 3, tookFrom: timeline(2), tookMarks: two(mark) }));
    const state = changed(told, {
      kind: "record-source",
      epoch: epoch(1),
      address: "s1:5432",
      history: history([50, 100]),
    });
    return state.following?.timelines.at(-1)?.timeline;
  };
  expect([sharedWith("two"), sharedWith("another")]).toEqual([timeline(2), timeline(1)]);
});

test("a site that reclaims reports its marks, and the other one trusts no timeline before them", () => {
  const marks = Array.from({ length: FINGERPRINTS_MAX }, (_, at) => ({
    timeline: timeline(at + 3),
    mark: `theirs ${at}`,
  }));
  const ceded = cededSite();
  const own = [{ timeline: timeline(2), mark: "two" }];
  const link = { ...ceded.link, marks: own, other: { ...ceded.link?.other, sharesPassword: true } };
  expect(changed({ ...ceded, link } as ClusterState, RECLAIM).link?.own.tookMarks).toEqual(own);
  const site = secondSite(null, { address: null });
  const told = changed(site, hear({ tookAt: 3, tookFrom: timeline(10), tookMarks: marks }));
  const theirs = history([50, ...marks.map((_, at) => 100 + at), 200]);
  const state = changed(told, {
    kind: "record-source",
    epoch: epoch(1),
    address: "s1:5432",
    history: theirs,
  });
  expect(state.following?.timelines.at(-1)?.timeline).toBe(timeline(1));
});

test("a site that returns after many switchovers of the other one is rewound", () => {
  const ends = [50, 100, ...Array.from({ length: FINGERPRINTS_MAX }, (_, at) => 110 + at)];
  const theirs = historyWithFingerprints(
    history(ends),
    ends.map((_, at) => ({ timeline: timeline(at + 2), mark: `theirs ${at}` })),
  );
  const site = secondSite(null, { address: null });
  const told = changed(site, hear({ tookAt: 3, tookFrom: timeline(2) }));
  const state = changed(told, {
    kind: "record-source",
    epoch: epoch(1),
    address: "s1:5432",
    history: theirs,
  });
  expect(state.following?.timelines.at(-1)?.timeline).toBe(timeline(2));
});

test("a forced promotion of a member that lags takes none of the source's timeline numbers", () => {
  const site = secondSite(null, { history: history([50, 100, 120]) });
  expect(changed(site, FORCE, appointment(1)).reign?.takenTimeline).toBe(timeline(4));
  // No placeholder could be archived there, and a gap in the numbers would end a restore early.
  const postgres = { parameters: { cluster: { archive_mode: "always" } } };
  const archiving = { ...site, spec: { ...site.spec, postgres } } as ClusterState;
  expect(changed(archiving, FORCE, appointment(1)).reign?.takenTimeline).toBeUndefined();
});

describe("a promoted site tells which of its timelines are the other's", () => {
  const at = (number: number) => ({ position: { timeline: timeline(number), lsn: lsn(100) } });

  test("not one that the appointed member has from another epoch", () => {
    const timelines = [
      { timeline: timeline(1), epoch: epoch(1) },
      { timeline: timeline(2), epoch: epoch(0) },
    ];
    const state = changed(secondSite(), FORCE, { ...appointment(1), timelines } as Change);
    expect(state.link?.own.tookFrom).toBe(timeline(1));
  });

  test("it keeps the marks of those that it had given up", () => {
    const own = { timeline: timeline(2), mark: "ours" };
    const site = secondSite();
    const timelines = [
      { timeline: timeline(1), epoch: epoch(1) },
      { timeline: timeline(2), epoch: epoch(0) },
    ];
    const state = { ...site, link: { ...site.link, marks: [own] } } as ClusterState;
    expect(changed(state, FORCE, { ...appointment(1), timelines } as Change).link?.marks).toEqual([own]);
  });

  test("fewer, after a failover that goes back behind the takeover", () => {
    const promoted = changed(secondSite(), FORCE, appointment(1));
    expect(promoted.link?.own.tookFrom).toBe(timeline(2));
    const command = { id: "c", atMs: 0, by: "test", change: appointment(2) };
    const failedOver = (number: number) =>
      updateSiteAfterAppointment(promoted, command, {
        ...appointment(2),
        ...at(number),
      } as ChangeOf<"appoint">);
    expect([failedOver(1), failedOver(3)].map(({ link }) => link?.own.tookFrom)).toEqual([
      timeline(1),
      timeline(2),
    ]);
  });
});

describe("a recovery", () => {
  const clusterId = "22222222-2222-4222-8222-222222222222" as ClusterId;
  const recovery = (extra: Partial<ChangeOf<"recover-group">> = {}): Change => ({
    kind: "recover-group",
    clusterId,
    memberId: id("m1"),
    makePrimary: false,
    epoch: epoch(5_000),
    ...extra,
  });

  test("appoints nobody past an offer", () => {
    expect(refusalOf(cededSite(), recovery({ makePrimary: true }))).toBe("site-ceded");
    const state = changed(cededSite(), recovery());
    expect(refusalOf(state, appointment(4_999))).toBe("site-ceded");
    expect(changed(state, hear({ tookAt: 2, wasOffered: true })).following?.epoch).toBe(epoch(5_000));
  });

  test("does not go on unasked with a primary that was handing over", () => {
    expect(changed(firstSite(), recovery()).reign?.isAbandoned).toBeUndefined();
    expect(changed(firstSite(), BEGIN_HANDOVER, recovery()).reign?.isAbandoned).toBe(true);
  });

  test("of a cluster that follows goes on following, above every epoch that a host can know", () => {
    expect(refusalOf(followingState(), recovery({ makePrimary: true }))).toBe("following");
    expect(changed(followingState(), recovery()).following).toMatchObject({
      epoch: 5_000,
      endedEpoch: 4_999,
      address: null,
    });
  });

  test("refuses an open offer, as the lost members may have done", () => {
    const isOpen = ({ link }: ClusterState) => link != null && unansweredOfferOf(link) !== null;
    expect([secondSite(OFFER), changed(secondSite(OFFER), recovery())].map(isOpen)).toEqual([true, false]);
  });

  test("leaves the site known to the other one, unless it comes from a backup", () => {
    const again = recovery({
      clusterId: "33333333-3333-4333-8333-333333333333" as ClusterId,
      epoch: epoch(9_000),
    });
    expect(describeOwnSite(changed(firstSite(), recovery(), again)).clusterId).toBe(firstSite().clusterId);
    const newcomer = { member: member("m4"), history: HISTORY };
    const restored = changed(firstSite(), recovery({ memberId: id("m4"), makePrimary: true, newcomer }));
    expect(describeOwnSite(restored).clusterId).toBe(clusterId);
  });
});
