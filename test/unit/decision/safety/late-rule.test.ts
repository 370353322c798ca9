/** F29: a standby that got its rule after its start proves it by a checkpoint, before a failover needs that. */

import { expect, test } from "bun:test";
import { mayOvertake } from "../../../../src/agent/running-plans.ts";
import type { ManagedSettings } from "../../../../src/cluster/managed-settings.ts";
import { DEFAULT_TAGS } from "../../../../src/cluster/member.ts";
import { LEASED_SYNC_STANDBYS } from "../../../../src/cluster/safety/epoch-state.ts";
import { DEFAULT_ASYNC } from "../../../../src/cluster/spec/spec.ts";
import { decideMember } from "../../../../src/decision/decide-member.ts";
import { followingSettings, primarySettings } from "../../../../src/decision/desired-settings.ts";
import { chooseSuccessor } from "../../../../src/decision/failover/choose-successor.ts";
import { chooseTarget } from "../../../../src/decision/failover/choose-target.ts";
import type { MemberView } from "../../../../src/decision/member-view.ts";
import { act, type Plan } from "../../../../src/decision/plan.ts";
import {
  hasRuleSinceStart,
  type RuleRecord,
  ruleRecordOf,
} from "../../../../src/supervisor/safety/fencing-state.ts";
import {
  clusterState,
  clusterView,
  epoch,
  id,
  lsn,
  member,
  memberView,
  pledgedStandby,
  reign,
  SHORT_SPEC,
  standby,
  timeline,
} from "../../../support/situation.ts";
import { settingsWith } from "./member-plans.ts";

function planWith(settingsOf: (view: MemberView) => ManagedSettings, given: Partial<MemberView>) {
  const view = memberView(given);
  return decideMember({ ...view, settingsHash: view.hashSettings(settingsOf(view)) });
}
const following = (given: Partial<MemberView>) =>
  planWith((view) => followingSettings(view, id("m1")), given);
const kindsOf = ({ actions }: Plan) => actions.map(({ kind }) => kind).join(", ");

test("the supervisor vouches for a rule only if the server has never run without one", () => {
  const [none, rule] = [settingsWith(null), settingsWith({ k: 1, names: ["m3"] })];
  const after = (...steps: [ManagedSettings, boolean][]) =>
    hasRuleSinceStart(
      steps.reduce<RuleRecord | null>(
        (record, [settings, isRunning]) => ruleRecordOf(record, settings, isRunning),
        null,
      ),
    );
  expect(after([rule, false], [rule, true])).toBe(true);
  expect(after([none, false], [rule, true], [rule, true])).toBe(false);
  expect(after([rule, false], [none, true], [rule, true])).toBe(false);
  expect(after([none, false], [rule, true], [rule, false])).toBe(true);
  // An adopted server has started with settings that the supervisor does not know.
  expect(after([rule, true])).toBe(false);
});

test("a streaming standby asks for the checkpoint only if it has an unproven rule, and a session", () => {
  expect(kindsOf(following({ hasRule: false }))).toBe("reload, checkpoint");
  const state = clusterState({
    spec: { ...SHORT_SPEC, durability: DEFAULT_ASYNC },
    reign: reign({ cohort: LEASED_SYNC_STANDBYS }),
  });
  for (const given of [
    { hasRule: true },
    { state },
    { postgres: standby({ whyShut: "a catalog is locked" }) },
  ])
    expect(following({ hasRule: false, ...given })).toMatchObject({ reason: "streaming", actions: [] });
});

test("no other work waits behind that checkpoint, and it is not asked for twice", () => {
  const proof = following({ hasRule: false });
  expect(mayOvertake(act("configuring", { kind: "reload" }), proof, "checkpoint", 0)).toBe(true);
  expect(mayOvertake(proof, proof, "checkpoint", 0)).toBe(false);
});

test("a successor whose files have the rule already is promoted only after the proof", () => {
  const appointedAt = { timeline: timeline(2), lsn: lsn(100) };
  const state = clusterState({
    reign: reign({ epoch: epoch(2), primaryId: id("m2"), appointedAt, lineage: null }),
  });
  const steps = (hasRule: boolean) =>
    kindsOf(planWith(primarySettings, { state, postgres: pledgedStandby(), hasRule }));
  expect([steps(false), steps(true)]).toEqual(["configure, reload, checkpoint, promote", "reload, promote"]);
});

test("a standby that has yet to prove its rule is no target of a switchover, and loses a tie in a failover", () => {
  const favourite = member("m2", { tags: { ...DEFAULT_TAGS, failoverPriority: 5 } });
  const members = [member("m1"), favourite, member("m3")];
  const more = { isRuleUnproven: true } as const;
  const serving = clusterView(clusterState({ members }), {
    m2: { postgres: standby(), more },
    m3: { postgres: standby() },
  });
  expect(chooseTarget(serving, reign(), { occasion: "named", among: [favourite] })).toMatchObject({
    target: null,
    mayBetterTargetAppear: true,
  });
  const fenced = reign({ fence: { reason: "member-lost", preferredId: null, fencedAtWallMs: 0 } });
  const at = (end: number) => ({ postgres: pledgedStandby(end), promises: { pledgedEpoch: epoch(1) } });
  const successor = (end: number) =>
    chooseSuccessor(
      clusterView(clusterState({ members, reign: fenced }), { m2: { ...at(end), more }, m3: at(100) }),
      fenced,
    );
  expect([successor(100), successor(101)]).toMatchObject([{ memberId: id("m3") }, { memberId: id("m2") }]);
});
