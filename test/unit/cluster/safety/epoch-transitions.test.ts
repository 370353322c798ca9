import { describe, expect, test } from "bun:test";
import type { ChangeOf } from "../../../../src/cluster/applied.ts";
import type { EpochState } from "../../../../src/cluster/safety/epoch-state.ts";
import {
  appointedEpoch,
  carrySuspectLsn,
  isSameSyncStandbys,
  nextUnusedEpoch,
  unfencedEpoch,
  withAnnouncedRule,
  withSettledRule,
} from "../../../../src/cluster/safety/epoch-transitions.ts";
import { clusterState, cohort, epoch, id, lsn, reign, timeline } from "../../../support/situation.ts";

const fence = { reason: "primary-failed", preferredId: null, fencedAtWallMs: 0 };
const stateOf = (more: Partial<EpochState> = {}) => clusterState({ reign: reign(more) });
const NO_EPOCH = clusterState({ reign: null });
const [OLD, SETTLED, PENDING] = [cohort(1, "m4"), reign().cohort, cohort(2, "m2", "m3")];

test("a command applies only to the present epoch, and not once that is fenced", () => {
  expect(unfencedEpoch(stateOf(), epoch(1))).toEqual(reign());
  expect(unfencedEpoch(stateOf(), epoch(2))).toBeNull();
  expect(unfencedEpoch(stateOf({ fence }), epoch(1))).toBeNull();
  expect(unfencedEpoch(NO_EPOCH, epoch(1))).toBeNull();
});

describe("an appointment", () => {
  const appoint = (previous: number, more = {}): ChangeOf<"appoint"> => ({
    kind: "appoint",
    memberId: id("m2"),
    previousEpoch: epoch(previous),
    cohort: cohort(1, "m1", "m3"),
    position: { timeline: timeline(2), lsn: lsn(100) },
    timelines: [{ timeline: timeline(2), epoch: epoch(1) }],
    reason: "failover",
    passedOver: [],
    ...more,
  });

  test("F1: begins the next epoch, which inherits every rule of the fenced one", () => {
    const before = stateOf({ fence, inheritedRules: [OLD], pendingCohort: PENDING, doubtedLsn: lsn(100) });
    expect(appointedEpoch(before, appoint(1), 7, null)).toEqual({
      epoch: epoch(2),
      primaryId: id("m2"),
      appointedAt: appoint(1).position,
      appointedAtWallMs: 7,
      reason: "failover",
      cohort: appoint(1).cohort,
      pendingCohort: null,
      inheritedRules: [OLD, SETTLED, PENDING].map((rule) => ({ ...rule, isOfBefore: true })),
      doubtedLsn: lsn(100),
      timelines: appoint(1).timelines,
      lineage: null,
      fence: null,
    });
  });

  test("F1: inherits the rules of still earlier epochs too, because no standby may have caught up since", () => {
    const oldest = { ...OLD, isOfBefore: true };
    const next = appointedEpoch(stateOf({ fence, inheritedRules: [oldest] }), appoint(1), 0, null);
    expect(next?.inheritedRules).toEqual([oldest, { ...SETTLED, isOfBefore: true }]);
  });

  test("F2: has no effect unless it follows the newest epoch, and that is fenced", () => {
    expect(appointedEpoch(stateOf(), appoint(1), 0, null)).toBeNull();
    expect(appointedEpoch(stateOf({ fence }), appoint(0), 0, null)).toBeNull();
    expect(appointedEpoch(stateOf({ fence }), appoint(2), 0, null)).toBeNull();
    expect(appointedEpoch(NO_EPOCH, appoint(1), 0, null)).toBeNull();
  });

  test("of the first primary inherits nothing", () => {
    const first = appointedEpoch(NO_EPOCH, appoint(0, { position: null }), 0, null);
    expect(first).toMatchObject({ epoch: 1, appointedAt: null, inheritedRules: [] });
  });

  test("F1: of a primary that keeps running does not let the WAL up to the appointment satisfy its rules", () => {
    const continued = appointedEpoch(
      stateOf({ fence }),
      appoint(1, { continues: reign().timelines[0] }),
      0,
      null,
    );
    expect(continued?.inheritedRules).toEqual([SETTLED]);
  });

  test("in a standby cluster needs the source's epoch fenced, and requires its WAL of the next primary", () => {
    const following = (previous: number, isFenced: boolean) =>
      appointedEpoch(NO_EPOCH, appoint(previous), 0, { epoch: epoch(5), isFenced });
    expect([following(5, false), following(4, true), following(0, true)]).toEqual([null, null, null]);
    expect(following(5, true)).toMatchObject({
      epoch: 6,
      inheritedRules: [{ ...cohort(1, "m2"), isOfBefore: true }],
    });
  });

  test("F2: after a recovery skips the epochs that the lost members can have used", () => {
    const next = (floor: number) => nextUnusedEpoch(clusterState({ epochFloor: epoch(floor) }), epoch(4));
    expect<number[]>([3, 5, 6].map(next)).toEqual([5, 5, 6]);
  });

  test("retains a doubted position unless the new history diverges before it", () => {
    const doubting = reign({ doubtedLsn: lsn(100) });
    expect(carrySuspectLsn(doubting, 100)).toEqual({ doubtedLsn: lsn(100) });
    expect(carrySuspectLsn(doubting, 99)).toStrictEqual({});
    expect(carrySuspectLsn(reign(), 100)).toStrictEqual({});
  });
});

describe("a change of the rule", () => {
  const announce = (before: Partial<EpochState>) =>
    withAnnouncedRule(stateOf(before), { kind: "change-cohort", epoch: epoch(1), cohort: PENDING });
  const settle = (before: Partial<EpochState>, more: Partial<ChangeOf<"settle-cohort">> = {}) =>
    withSettledRule(stateOf(before), { kind: "settle-cohort", epoch: epoch(1), cohort: PENDING, ...more });
  const announced = { pendingCohort: PENDING, cohortNumber: 2, inheritedRules: [OLD] };

  test("F1: is announced beside the earlier rules, including a pending one that it replaces", () => {
    expect(announce({ inheritedRules: [OLD], cohortNumber: 1 })).toEqual(reign(announced));
    const replaced = cohort(1, "m5");
    expect(announce({ inheritedRules: [OLD], pendingCohort: replaced, cohortNumber: 1 })).toEqual(
      reign({ ...announced, inheritedRules: [OLD, replaced] }),
    );
  });

  test("F1: that is replaced stays beside an equal rule of an earlier epoch, which the start WAL would waive", () => {
    const earlier = { ...OLD, isOfBefore: true };
    expect(announce({ inheritedRules: [earlier], pendingCohort: OLD })?.inheritedRules).toEqual([
      earlier,
      OLD,
    ]);
  });

  test("is settled by forgetting all earlier rules", () => {
    const settled = reign({ cohort: PENDING, cohortNumber: 2 });
    expect([settle(announced, { number: 2 }), settle(announced)]).toEqual([settled, settled]);
    expect(settle({ inheritedRules: [OLD] }, { cohort: SETTLED })).toEqual(reign());
  });

  test("F1: is not settled by a command about another rule, or about an earlier announcement of this one", () => {
    expect(settle(announced, { cohort: SETTLED })).toBeNull();
    expect(settle(announced, { number: 1 })).toBeNull();
  });

  test("F1: is neither announced nor settled after the fence", () => {
    expect([announce({ fence }), settle({ ...announced, fence })]).toEqual([null, null]);
  });

  test("compares rules by k, lease and standbys, in any order", () => {
    const same = [cohort(1, "m3", "m2"), { ...SETTLED, isLeased: false, isOfBefore: true }];
    const others = [PENDING, cohort(1, "m2"), cohort(1, "m2", "m4"), { ...SETTLED, isLeased: true }];
    const bothWays = (rule: typeof SETTLED) => [
      isSameSyncStandbys(SETTLED, rule),
      isSameSyncStandbys(rule, SETTLED),
    ];
    expect(same.flatMap(bothWays)).not.toContain(false);
    expect(others.flatMap(bothWays)).not.toContain(true);
  });
});
