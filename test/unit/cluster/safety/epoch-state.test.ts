import { expect, test } from "bun:test";
import {
  commitRulesOf,
  epochFieldsOf,
  hasPromotionPoint,
  LEASED_SYNC_STANDBYS,
  newestSyncStandbysId,
} from "../../../../src/cluster/safety/epoch-state.ts";
import { cohort, epoch, lsn, reign, timeline } from "../../../support/situation.ts";

test("F1: commits may have been acknowledged under the inherited, the settled and the pending rules", () => {
  const [inherited, settled, pending] = [cohort(1, "m2"), cohort(1, "m3"), cohort(1, "m4")];
  const rules = { inheritedRules: [inherited], cohort: settled };
  expect(commitRulesOf(reign(rules))).toEqual([inherited, settled]);
  expect(commitRulesOf(reign({ ...rules, pendingCohort: pending }))).toEqual([inherited, settled, pending]);
});

test("an epoch's rules are numbered from 0", () => {
  expect(newestSyncStandbysId(reign({ epoch: epoch(4) }))).toEqual({ epoch: epoch(4), number: 0 });
  expect(newestSyncStandbysId(reign({ cohortNumber: 2 }))).toEqual({ epoch: epoch(1), number: 2 });
});

test("the supervisor stores an epoch's number and the writers of its timelines", () => {
  expect(epochFieldsOf(reign())).toEqual({ epoch: epoch(1), timelines: reign().timelines });
});

test("WAL has the promotion point only if both its epoch and its end have reached it", () => {
  const at = (number: number, end: number) => ({
    epoch: epoch(number),
    timeline: timeline(2),
    lsn: lsn(end),
  });
  const ends = [at(3, 100), at(4, 101), at(3, 99), at(4, 99), at(2, 500)];
  const verdicts = ends.map((end) => hasPromotionPoint({ tookOverAt: at(3, 100) }, end));
  expect(verdicts).toEqual([true, true, false, false, false]);
  expect(hasPromotionPoint({}, at(0, 0))).toBe(true);
});

test("the rule with a lease waits for no standby", () => {
  expect(LEASED_SYNC_STANDBYS).toEqual({ standbyIds: [], k: 0, isLeased: true });
});
