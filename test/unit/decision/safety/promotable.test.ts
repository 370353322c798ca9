/** Who may be promoted, by examples and against a model of what the old primary can have acknowledged. */

import { describe, expect, test } from "bun:test";
import type { StandbyStatus } from "../../../../src/cluster/observation.ts";
import { type EpochState, LEASED_SYNC_STANDBYS } from "../../../../src/cluster/safety/epoch-state.ts";
import { pledgeOf } from "../../../../src/decision/safety/pledges.ts";
import {
  type FailoverFacts,
  isVerifyingWal,
  type KnownPledge,
  permitByConsent,
  permitForRestore,
  promotableMembers,
  tallyPledges,
} from "../../../../src/decision/safety/promotable.ts";
import { SeededRandom } from "../../../support/seeded-random.ts";
import {
  clusterState,
  cohort,
  epoch,
  id,
  lsn,
  pledgedStandby,
  reign,
  status,
  timeline,
} from "../../../support/situation.ts";

const at = (end: number) => ({ epoch: epoch(1), timeline: timeline(2), lsn: lsn(end) });
const nameOf = ({ memberId }: KnownPledge) => `m${Number(memberId.slice(-2))}`;

function pledged(
  name: string,
  end: number,
  more: Partial<StandbyStatus> = {},
  isEligible = true,
): KnownPledge {
  const seen = { postgres: pledgedStandby(end, more), promises: { pledgedEpoch: epoch(1) } };
  const pledge = pledgeOf(clusterState(), reign(), status(name, seen));
  if (pledge === null) throw new Error(`${name} has not pledged`);
  return { ...pledge, isEligible };
}

function facts(ofEpoch: Partial<EpochState> = {}, more: Partial<FailoverFacts> = {}): FailoverFacts {
  return {
    reign: reign(ofEpoch),
    shutdownRecord: null,
    isLeaseOver: false,
    needsLease: false,
    primaryLsn: 0,
    lagBytesMax: 30,
    recoveredFromId: null,
    acceptedLoss: null,
    nowWallMs: 1_000,
    ...more,
  };
}

const leased = (more: Partial<FailoverFacts> = {}, ofEpoch: Partial<EpochState> = {}) =>
  facts({ cohort: LEASED_SYNC_STANDBYS, ...ofEpoch }, { needsLease: true, isLeaseOver: true, ...more });

const tally = (known: FailoverFacts, counted: readonly KnownPledge[], nominee: KnownPledge | null = null) =>
  tallyPledges(known, counted, nominee, () => 0);

/** Each promotable member with its proof or its obstacle. */
function judged(...given: Parameters<typeof tally>) {
  const verdicts = promotableMembers(tally(...given));
  if ("kind" in verdicts) return verdicts.kind;
  return verdicts.map(
    (each) => `${nameOf(each.pledge)} ${each.kind === "permit" ? each.proof.kind : each.kind}`,
  );
}

test("F1, F23: whatever is preferred, a permit names a member that can replay every acknowledged commit", () => {
  let permits = 0;
  for (let seed = 1; seed <= 3_000; seed += 1) {
    const random = new SeededRandom(seed);
    const names = ["m2", "m3", "m4", "m5"];
    const flushed = new Map(names.map((name) => [name, 60 + 10 * random.integer(0, 3)]));
    const drawRule = () => ({ k: random.integer(1, 2), members: names.filter(() => random.chance(70)) });
    const [settled, pending] = [drawRule(), random.chance(30) ? drawRule() : null];
    const rules = pending === null ? [settled] : [settled, pending];
    const pledgedNames = names.filter(() => random.chance(75));
    // A standby that has not pledged may go on to flush everything.
    const endOf = (name: string) => (pledgedNames.includes(name) ? (flushed.get(name) ?? 0) : 200);
    const acknowledgedEnd = Math.max(
      ...rules.map(({ k, members }) => members.map(endOf).sort((a, b) => b - a)[k - 1] ?? 0),
    );
    const pledges = pledgedNames.map((name) => {
      const damage = { damagedAtLsn: lsn(55), replayedLsn: lsn(55) };
      const defect = random.pick([{}, {}, {}, {}, damage, { isReplayUnproven: true } as const]);
      return pledged(name, endOf(name), defect, random.chance(85));
    });
    const isCounted = (each: KnownPledge) => rules.some(({ members }) => members.includes(nameOf(each)));
    const known = facts({
      cohort: cohort(settled.k, ...settled.members),
      pendingCohort: pending && cohort(pending.k, ...pending.members),
    });
    const nominee = pledges.find((each) => !isCounted(each)) ?? null;
    const verdicts = promotableMembers(
      tallyPledges(known, pledges.filter(isCounted), nominee, () => random.integer(-1, 1)),
    );
    for (const { kind, pledge } of "kind" in verdicts ? [] : verdicts) {
      if (kind !== "permit") continue;
      permits += 1;
      const isSafe = pledge.position.lsn >= acknowledgedEnd && !pledge.isReplayUnproven && pledge.isEligible;
      expect({ seed, isSafe }).toEqual({ seed, isSafe: true });
    }
  }
  expect(permits).toBeGreaterThan(500);
});

describe("with synchronous standbys", () => {
  test("the members with the most WAL are permitted, once enough have pledged", () => {
    expect(judged(facts(), [pledged("m2", 90)])).toEqual([]);
    expect(judged(facts(), [pledged("m2", 90), pledged("m3", 100)])).toEqual(["m3 quorum"]);
    expect(judged(facts(), [pledged("m2", 90), pledged("m3", 90)])).toEqual(["m2 quorum", "m3 quorum"]);
    expect(judged(facts(), [pledged("m2", 90), pledged("m3", 100, {}, false)])).toEqual([]);
  });

  test("the old primary's own pledge is enough", () => {
    const pledges = [pledged("m2", 100), pledged("m1", 100)];
    expect(judged(facts(), pledges)).toEqual(["m2 old-primary", "m1 old-primary"]);
    expect(tally(facts(), pledges).isProvenByStandbys).toBe(false);
  });

  test("so is its last record, on a member that may be promoted", () => {
    const stopped = facts({}, { shutdownRecord: at(90) });
    expect(judged(stopped, [pledged("m2", 90)])).toEqual(["m2 old-primary"]);
    expect(judged(stopped, [pledged("m2", 89)])).toEqual([]);
    expect(judged(stopped, [pledged("m2", 90), pledged("m4", 89)])).toEqual(["m2 old-primary"]);
    expect(judged(stopped, [pledged("m2", 90), pledged("m3", 95)])).toEqual([
      "m3 old-primary",
      "m2 old-primary",
    ]);
    expect(tally(stopped, [pledged("m2", 90, {}, false)]).areAllCommitsFound).toBe(false);
  });

  test("a nominee needs the WAL of the most advanced member or the last record, and its pledge is not counted", () => {
    const both = [pledged("m2", 90), pledged("m3", 100)];
    expect(judged(facts(), both, pledged("m4", 100))).toEqual(["m3 quorum", "m4 quorum"]);
    expect(tally(facts(), both, pledged("m4", 99)).ranked.map(nameOf)).toEqual(["m3", "m2"]);
    expect(tally(facts(), both, pledged("m3", 100)).ranked.map(nameOf)).toEqual(["m3", "m2"]);
    expect(judged(facts(), [pledged("m2", 90)], pledged("m3", 100))).toEqual([]);
    expect(judged(facts({}, { shutdownRecord: at(90) }), [], pledged("m4", 90))).toEqual(["m4 old-primary"]);
  });

  test("F6: a primary that must not serve stale reads keeps its lease to the end", () => {
    const both = [pledged("m2", 90), pledged("m3", 100)];
    expect(judged(facts({}, { needsLease: true }), both)).toBe("lease");
    expect(judged(facts({}, { needsLease: true }), both.slice(1))).toEqual([]);
    expect(judged(facts({}, { needsLease: true, isLeaseOver: true }), both)).toEqual(["m3 quorum"]);
  });

  test("F23: a member must replay what it has received, and nobody may have acknowledged more", () => {
    const damaged = pledged("m3", 100, { damagedAtLsn: lsn(70), replayedLsn: lsn(70) });
    expect(judged(facts(), [pledged("m2", 90), pledged("m3", 100, { isReplayUnproven: true })])).toEqual([
      "m3 replaying",
    ]);
    expect(judged(facts(), [pledged("m2", 99), damaged])).toEqual([]);
    expect(judged(facts(), [pledged("m2", 100), damaged])).toEqual(["m2 quorum"]);
    expect(judged(facts(), [pledged("m1", 95), damaged])).toEqual(["m1 old-primary"]);
    expect(judged(facts(), [pledged("m1", 70), damaged])).toEqual([]);
  });

  test("WAL that may be zeros counts only once it is replayed", () => {
    const doubted = facts({ doubtedLsn: lsn(80) });
    const replaying = (name: string, replayedLsn: number) =>
      pledged(name, 100, { replayedLsn: lsn(replayedLsn) });
    expect(judged(doubted, [replaying("m2", 80), replaying("m3", 79)])).toEqual([]);
    expect(judged(doubted, [replaying("m2", 80), replaying("m3", 80)])).toEqual(["m2 quorum", "m3 quorum"]);
    expect(judged(doubted, [pledged("m1", 100), replaying("m3", 79)])).toEqual([
      "m1 old-primary",
      "m3 checking",
    ]);
  });

  test("a member checks WAL that may be zeros only once it has received all of it", () => {
    const isVerifying = (end: number) =>
      isVerifyingWal(reign({ doubtedLsn: lsn(80) }), pledged("m2", end, { replayedLsn: lsn(60) }));
    expect([79, 80].map(isVerifying)).toEqual([false, true]);
  });

  test("F23: the old primary outweighs a standby's damage only if it has all WAL that had vanished", () => {
    const damaged = pledged("m3", 100, { damagedAtLsn: lsn(70), replayedLsn: lsn(70) });
    const damagedBeside = (end: number) =>
      tally(facts({ doubtedLsn: lsn(80) }), [pledged("m1", end), damaged]).damaged;
    expect([79, 80].map(damagedBeside)).toEqual([damaged, undefined]);
  });

  test("F1: an earlier epoch's rule is satisfied by any member with the WAL that this epoch began with", () => {
    const inheriting = facts({ inheritedRules: [{ ...cohort(1, "m4"), isOfBefore: true }] });
    expect(judged(inheriting, [pledged("m2", 40), pledged("m3", 50)])).toEqual(["m3 quorum"]);
    expect(judged(inheriting, [pledged("m2", 40), pledged("m3", 49)])).toEqual([]);
  });

  test("F1: a rule's commits stay promised beside a rule with a lease", () => {
    const changing = leased({}, { cohort: cohort(1, "m2", "m3"), pendingCohort: LEASED_SYNC_STANDBYS });
    expect(judged(changing, [pledged("m2", 100, {}, false), pledged("m3", 90)])).toEqual([]);
  });

  test("after a takeover a member needs the WAL up to that point, unless the cluster was recovered from it", () => {
    const tookOverAt = (end: number, more = {}) =>
      judged(facts({ tookOverAt: at(end) }, more), [pledged("m2", 90), pledged("m3", 100)]);
    expect([tookOverAt(100), tookOverAt(101)]).toEqual([["m3 quorum"], []]);
    expect(tookOverAt(101, { recoveredFromId: id("m3") })).toEqual(["m3 quorum"]);
  });
});

describe("under a lease", () => {
  test("F6: nobody is permitted before its end", () => {
    expect(judged(leased({ isLeaseOver: false }), [pledged("m2", 100)])).toBe("lease");
    expect(judged(leased(), [pledged("m2", 100, { isReplayUnproven: true })])).toEqual(["m2 lease"]);
  });

  test("the most advanced member that may be promoted is, if it lacks little", () => {
    const pledges = [pledged("m2", 100, {}, false), pledged("m3", 70), pledged("m4", 60)];
    expect(promotableMembers(tally(leased({ primaryLsn: 100 }), pledges))).toMatchObject([
      { proof: { lacksBytes: 30 } },
    ]);
    expect(judged(leased({ primaryLsn: 101 }), pledges)).toEqual(["m3 too-far-behind"]);
  });

  test("damage only shortens a member's WAL", () => {
    const damaged = pledged("m2", 100, { damagedAtLsn: lsn(70), replayedLsn: lsn(70) });
    expect(judged(leased(), [damaged])).toEqual(["m2 lease"]);
  });

  test("WAL that has diverged counts up to that point, and WAL of another history not at all", () => {
    // The epoch's history left timeline 1 at 50.
    const diverged = pledged("m2", 100, { timeline: timeline(1) });
    expect(judged(leased({ primaryLsn: 80 }), [diverged])).toEqual(["m2 lease"]);
    expect(judged(leased({ primaryLsn: 81 }), [diverged])).toEqual(["m2 too-far-behind"]);
    expect(judged(leased({}, { epoch: epoch(2) }), [pledged("m2", 100)])).toEqual([]);
  });

  test("a member must be beyond the shutdown that the old primary was set back to", () => {
    const fence = { reason: "primary-set-back", preferredId: null, fencedAtWallMs: 0 };
    const resume = { fromLsn: lsn(100), bootId: "b", atMs: 0, isUsed: true };
    const endingAt = (end: number, ofEpoch: Partial<EpochState>) =>
      judged(leased({}, ofEpoch), [pledged("m2", end)]);
    expect(endingAt(100, { fence, resume })).toEqual(["m2 too-far-behind"]);
    expect(endingAt(101, { fence, resume })).toEqual(["m2 lease"]);
    for (const other of [{ fence }, { resume, fence: { ...fence, reason: "member-lost" } }])
      expect([endingAt(100, other), endingAt(50, other)]).toEqual([["m2 lease"], ["m2 lease"]]);
    // Synchronous standbys have each acknowledged commit, wherever that shutdown was.
    expect(judged(facts({ fence, resume }), [pledged("m2", 100), pledged("m3", 90)])).toEqual(["m2 quorum"]);
  });

  test("the member that is taken to have everything must still replay it", () => {
    expect(judged(leased(), [pledged("m1", 100, { isReplayUnproven: true })])).toEqual(["m1 replaying"]);
  });
});

describe.each([
  ["is announced", { pendingCohort: LEASED_SYNC_STANDBYS, cohort: cohort(1, "m2", "m3") }],
  ["is being given up", { pendingCohort: cohort(1, "m2", "m3") }],
  ["has followed an earlier epoch's rule", { inheritedRules: [cohort(1, "m2", "m3")] }],
])("while a lease %s, the synchronous rule promises as much as it does alone", (_, rules) => {
  const mixed = leased({}, rules);
  const m2 = pledged("m2", 90);

  test("in pledges, in WAL, in its replay, and the lease must be over too", () => {
    expect(judged(mixed, [m2])).toEqual([]);
    expect(judged(mixed, [m2, pledged("m3", 100)])).toEqual(["m3 lease"]);
    expect(judged(mixed, [m2, pledged("m3", 100, {}, false)])).toEqual([]);
    expect(judged(mixed, [m2, pledged("m3", 100, { isReplayUnproven: true })])).toEqual(["m3 replaying"]);
    expect(judged(mixed, [m2, pledged("m3", 100, { damagedAtLsn: lsn(70), replayedLsn: lsn(70) })])).toEqual(
      [],
    );
    expect(judged({ ...mixed, isLeaseOver: false }, [m2, pledged("m3", 100)])).toBe("lease");
  });
});

describe("an operator's consent", () => {
  const acceptedLoss = {
    epoch: epoch(1),
    memberId: id("m2"),
    position: at(80),
    expiresAtMs: 1_000,
    by: "ann",
  };
  const proofOf = (permit: ReturnType<typeof permitByConsent>) =>
    permit?.kind === "permit" ? permit.proof.kind : permit?.kind;
  const byConsent = (
    member: KnownPledge,
    more: Partial<FailoverFacts> = {},
    others: readonly KnownPledge[] = [],
  ) => proofOf(permitByConsent(tally(facts({}, { acceptedLoss, ...more }), [member, ...others]), member));

  test("covers one epoch and one member with at least the WAL that was shown, until it expires", () => {
    expect(byConsent(pledged("m2", 80))).toBe("accepted-loss");
    expect(byConsent(pledged("m2", 79))).toBeUndefined();
    expect(byConsent(pledged("m3", 80))).toBeUndefined();
    expect(byConsent(pledged("m2", 80, {}, false))).toBeUndefined();
    expect(byConsent(pledged("m2", 80), { nowWallMs: 1_001 })).toBeUndefined();
    expect(byConsent(pledged("m2", 80), { acceptedLoss: null })).toBeUndefined();
    expect(
      byConsent(pledged("m2", 80), { acceptedLoss: { ...acceptedLoss, epoch: epoch(0) } }),
    ).toBeUndefined();
  });

  test("is recorded as a loss only if the member may lack something", () => {
    expect(byConsent(pledged("m2", 80), {}, [pledged("m3", 80)])).toBe("quorum");
    expect(byConsent(pledged("m2", 80), {}, [pledged("m3", 81)])).toBe("accepted-loss");
  });

  test("F6: does not shorten a lease, not even for restored data", () => {
    const forRestore = (more: Partial<FailoverFacts>) =>
      proofOf(permitForRestore(facts({}, { acceptedLoss, ...more }), pledged("m2", 80)));
    expect(byConsent(pledged("m2", 80), { needsLease: true })).toBe("lease");
    expect(byConsent(pledged("m2", 80), { needsLease: true, isLeaseOver: true })).toBe("accepted-loss");
    expect(
      [{}, { needsLease: true }, { needsLease: true, isLeaseOver: true }, { acceptedLoss: null }].map(
        forRestore,
      ),
    ).toEqual(["restore", "lease", "restore", undefined]);
  });
});

test("F1: WAL of a later epoch ranks first, even if another member has a higher timeline or position", () => {
  const ofEarlierEpoch = (onTimeline: number): KnownPledge => ({
    ...pledged("m3", 900),
    position: { epoch: epoch(0), timeline: timeline(onTimeline), lsn: lsn(900) },
  });
  for (const onTimeline of [2, 3])
    expect(judged(facts(), [ofEarlierEpoch(onTimeline), pledged("m2", 100)])).toEqual(["m2 quorum"]);
});
