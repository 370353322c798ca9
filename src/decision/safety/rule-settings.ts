/** Brings the epoch's rule into PostgreSQL's `synchronous_standby_names`, before any commit needs it (F1). */

import type { ManagedSettings } from "../../cluster/managed-settings.ts";
import type { PrimaryStatus, StandbyStatus } from "../../cluster/observation.ts";
import { type EpochState, epochFieldsOf } from "../../cluster/safety/epoch-state.ts";
import { isAsyncDurability } from "../../cluster/spec/spec.ts";
import { standbyNameOf } from "../../cluster/state.ts";
import type { MemberView } from "../member-view.ts";
import { type Action, act, type Plan, wait } from "../plan.ts";
import { isLeasedEpoch } from "./quorum.ts";

type RuleSetting = ManagedSettings["synchronousStandbyNames"];

/**
 * Makes sure that commits wait for the rule in the server's files. It is the checkpointer that makes all sessions wait
 * for standbys, and a checkpoint that completes after the reload proves that it has read the setting.
 */
export const PROVE_RULE: readonly Action[] = [{ kind: "reload" }, { kind: "checkpoint", provesRule: true }];

/** Returns the primary's rule, which is the pending one while a change is announced. */
export function primaryRuleOf({ state }: MemberView, reign: EpochState): RuleSetting {
  const { k, standbyIds } = reign.pendingCohort ?? reign.cohort;
  return k === 0 ? null : { k, names: standbyIds.map((id) => standbyNameOf(state, id)).sort() };
}

/**
 * Returns the rule that a standby has long before it is promoted. PostgreSQL's checkpointer publishes to all
 * sessions that commits must wait, and it may notice a change late. If the setting were empty until the
 * promotion, the new primary could acknowledge commits without standbys for that moment.
 *
 * So a standby also has a rule while the primary's commits need no standby for a time, as with `degrade`. Only
 * that primary starts without one, because a late checkpointer would keep its commits waiting.
 */
export function standbyRuleOf({ state, selfId }: MemberView): RuleSetting {
  const others = state.members.filter(({ id, kind }) => kind === "data" && id !== selfId);
  const expectsRule = !isAsyncDurability(state.spec) && state.reign?.primaryId !== selfId;
  const wantedK = Math.max(state.reign?.cohort.k ?? 0, expectsRule ? 1 : 0);
  // After a recovery the cluster may have no other data member, and `ANY 1 ()` would keep PostgreSQL from
  // starting.
  const k = Math.min(wantedK, others.length);
  return k === 0 ? null : { k, names: others.map(({ id }) => standbyNameOf(state, id)).sort() };
}

/** Checks whether this member is a standby whose promotion would have to wait for a checkpoint. */
export function isRuleUnproven(view: MemberView): boolean {
  return view.postgres.kind === "standby" && view.hasRule !== true && standbyRuleOf(view) !== null;
}

/**
 * Has a streaming standby prove a rule that it got after its start, so that its promotion need not wait for that
 * checkpoint. Returns null if there is nothing to prove, or no session for it.
 */
export function proveStandbyRule(view: MemberView, { whyShut }: StandbyStatus): Plan | null {
  return isRuleUnproven(view) && whyShut === undefined ? act("streaming", ...PROVE_RULE) : null;
}

/**
 * Applies new settings, such as the synchronous standbys, to a running primary. If there were no synchronous
 * standbys before, a checkpoint follows the reload.
 */
export function configurePrimary(
  view: MemberView,
  reign: EpochState,
  settings: ManagedSettings,
  postgres: PrimaryStatus,
): Plan {
  const isAsynchronous = isLeasedEpoch(reign) && settings.synchronousStandbyNames === null;
  if (isAsynchronous && !holdsLease(view, reign)) return wait("waiting-for-lease", null, "soon");
  const configure: Action = {
    kind: "configure",
    ...epochFieldsOf(reign),
    settings,
    ...(isAsynchronous ? { needsLease: isAsynchronous } : {}),
  };
  const becomesSynchronous = postgres.synchronous.names === "" && settings.synchronousStandbyNames !== null;
  const actions: readonly Action[] = becomesSynchronous
    ? [configure, ...PROVE_RULE]
    : [configure, { kind: "reload" }];
  return act("configuring", ...actions);
}

/** Checks whether PostgreSQL's configuration files have these settings. */
export function isConfigured(view: MemberView, settings: ManagedSettings): boolean {
  return view.settingsHash === view.hashSettings(settings);
}

/** Checks whether the supervisor holds an unexpired lease for this epoch. */
export function holdsLease({ lease }: MemberView, { epoch }: EpochState): boolean {
  return lease?.epoch === epoch && lease.remainingMs > 0;
}
