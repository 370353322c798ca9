import { expect, test } from "bun:test";
import type { Member } from "../../../../src/cluster/member.ts";
import { type EpochState, LEASED_SYNC_STANDBYS } from "../../../../src/cluster/safety/epoch-state.ts";
import {
  configurePrimary,
  holdsLease,
  primaryRuleOf,
  standbyRuleOf,
} from "../../../../src/decision/safety/rule-settings.ts";
import {
  clusterState,
  cohort,
  epoch,
  id,
  member,
  memberView,
  primary,
  reign,
  SHORT_SPEC,
} from "../../../support/situation.ts";
import { outline, settingsWith } from "./member-plans.ts";

const RULE = { k: 1, names: ["guacamole:m3"] };

test("F1: the primary's rule is the pending one, or else the settled one", () => {
  const ruleIn = (more: Partial<EpochState>) => primaryRuleOf(memberView({}), reign(more));
  expect(ruleIn({ cohort: cohort(2, "m3", "m2") })).toEqual({
    k: 2,
    names: ["guacamole:m2", "guacamole:m3"],
  });
  expect(ruleIn({ pendingCohort: cohort(1, "m3") })).toEqual(RULE);
  expect(ruleIn({ cohort: LEASED_SYNC_STANDBYS })).toBeNull();
});

test("F1: a rule that names fewer standbys than it needs keeps its k, so that commits wait", () => {
  expect(primaryRuleOf(memberView({}), reign({ cohort: cohort(2, "m3") }))).toEqual({
    k: 2,
    names: ["guacamole:m3"],
  });
  expect(primaryRuleOf(memberView({}), reign({ cohort: cohort(1) }))).toEqual({ k: 1, names: [] });
});

test("F29: a standby keeps its rule while the primary's commits need none, unless replication is asynchronous", () => {
  const alone = reign({ cohort: cohort(0) });
  const ruleOf = (name: string, spec = SHORT_SPEC) =>
    standbyRuleOf(memberView({ selfId: id(name), state: clusterState({ reign: alone, spec }) }));
  expect(ruleOf("m2")).toEqual({ k: 1, names: ["guacamole:m1", "guacamole:m3"] });
  expect(ruleOf("m1")).toBeNull();
  expect(ruleOf("m2", { ...SHORT_SPEC, durability: { mode: "async", maxLagBytes: 1 } })).toBeNull();
});

test("F1: a standby has a rule of the other data members long before it is promoted", () => {
  const ruleAmong = (others: readonly Member[], present: EpochState | null = reign()) =>
    standbyRuleOf(
      memberView({ state: clusterState({ reign: present, members: [member("m2"), ...others] }) }),
    );
  const witness = member("m4", { kind: "witness" });
  expect(ruleAmong([member("m3"), member("m1"), witness])).toEqual({
    k: 1,
    names: ["guacamole:m1", "guacamole:m3"],
  });
  expect(ruleAmong([member("m3")], reign({ cohort: cohort(2, "m2", "m3") }))).toEqual(RULE);
  expect([ruleAmong([witness]), ruleAmong([member("m3")], null)]).toEqual([null, RULE]);
});

test("F1: a checkpoint follows the reload exactly when commits begin to wait for standbys", () => {
  const change = (fromK: number, to: typeof RULE | null) =>
    outline(configurePrimary(memberView({}), reign(), settingsWith(to), primary(fromK, ["m2"])));
  expect(change(0, RULE)).toBe("configuring: configure, reload, checkpoint");
  for (const steps of [change(1, RULE), change(0, null)])
    expect(steps).toBe("configuring: configure, reload");
});

test("F6: the rule is removed only under a lease, which the supervisor is told to enforce", () => {
  const leased = reign({ pendingCohort: LEASED_SYNC_STANDBYS });
  const change = (to: typeof RULE | null, view = {}) =>
    configurePrimary(memberView(view), leased, settingsWith(to), primary(1, ["m2"]));
  expect(outline(change(null))).toBe("waiting-for-lease: wait soon");
  const lease = { epoch: epoch(1), remainingMs: 1 };
  expect(change(null, { lease }).actions[0]).toMatchObject({ kind: "configure", epoch: 1, needsLease: true });
  expect(change(RULE).actions[0]).toEqual({
    kind: "configure",
    epoch: epoch(1),
    timelines: leased.timelines,
    settings: settingsWith(RULE),
  });
});

test("F6: only an unexpired lease of this epoch is held", () => {
  const holds = (number: number, remainingMs: number) =>
    holdsLease(memberView({ lease: { epoch: epoch(number), remainingMs } }), reign());
  expect([holds(1, 1), holds(1, 0), holds(2, 1)]).toEqual([true, false, false]);
});
