/** Builders for the tests of a member's plans. */

import type { ManagedSettings } from "../../../../src/cluster/managed-settings.ts";
import type { EpochState } from "../../../../src/cluster/safety/epoch-state.ts";
import type { MemberView } from "../../../../src/decision/member-view.ts";
import type { Plan } from "../../../../src/decision/plan.ts";
import { clusterState, memberView, reign } from "../../../support/situation.ts";

export function settingsWith(rule: ManagedSettings["synchronousStandbyNames"]): ManagedSettings {
  const { local, state } = memberView({});
  return {
    ...local,
    memberName: "m2",
    clusterId: state.clusterId,
    upstream: null,
    synchronousStandbyNames: rule,
  };
}

/** What m2 sees in this epoch. */
export function viewIn(ofEpoch: Partial<EpochState>, more: Partial<MemberView> = {}): MemberView {
  return memberView({ state: clusterState({ reign: reign(ofEpoch) }), ...more });
}

/** The part of a view which says that PostgreSQL's files have these settings. */
export function configuredWith(settings: ManagedSettings): Pick<MemberView, "settingsHash"> {
  return { settingsHash: memberView({}).hashSettings(settings) };
}

/** Returns a plan's reason with its steps, as in "pledging: stop immediate, pledge", or with the pace of its wait. */
export function outline(plan: Plan | null): string | null {
  if (plan === null) return null;
  const steps = plan.actions.map((action) => (action.kind === "stop" ? `stop ${action.mode}` : action.kind));
  return `${plan.reason}: ${steps.join(", ") || `wait ${plan.pace}`}`;
}
