/** Builds the API document of the `pg_hba.conf` rules. */

import { passwordlessPrivilegedRules } from "../../cluster/hba/access-trust.ts";
import { lintRules, missingMapWarnings } from "../../cluster/hba/hba-lint.ts";
import {
  accessForMembers,
  accessInForce,
  internalRules,
  UNKNOWN_BREAK_GLASS_RULES,
} from "../../cluster/hba/hba-own.ts";
import type { HbaRule } from "../../cluster/hba/hba-rule.ts";
import { renderHbaText, renderIdentLine, renderRuleLine } from "../../cluster/hba/hba-text.ts";
import { formatToken } from "../../cluster/hba/hba-token.ts";
import { isReplicationPasswordRequired } from "../../cluster/identity/custom-tls.ts";
import type { Member } from "../../cluster/member.ts";
import { hasPoolers } from "../../cluster/pooler/pooler-access.ts";
import { defaultHidingRule, HBA_RULE_LAYOUT, type HidingRule, masked } from "../../cluster/spec/secrets.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import { type Caller, includesScope } from "../http/access.ts";
import { poolerRuleWarnings } from "../pooler/describe-pooler-rules.ts";
import { rulesMissingNewestLogins } from "../roles/describe-lockouts.ts";
import type { Warning } from "../status/warning.ts";
import type { HbaDocument } from "./access-documents.ts";

/**
 * Describes the rules, with their warnings and their state on each member. Secrets are shown to callers who
 * may change the rules, because their programs edit the text and send it back. Masking would not protect the
 * secrets from these callers, who can point a rule at a server of their own.
 */
export function describeHba(snapshot: ClusterSnapshot, caller: Caller): HbaDocument {
  const { state } = snapshot;
  const { access } = state.spec;
  const maySeeSecrets = includesScope(caller.scopes, "access");
  const committedRules = accessInForce(state).hba;
  const rules = maySeeSecrets
    ? committedRules
    : committedRules.map((rule) => maskedRule(rule, defaultHidingRule(state)));
  return {
    generation: state.generation,
    isDefault: access === undefined,
    ownRules: describeNumberedRules([
      ...internalRules(isReplicationPasswordRequired(state), hasPoolers(state), state.link != null),
      ...UNKNOWN_BREAK_GLASS_RULES,
    ]),
    rules: describeNumberedRules(rules),
    identMaps: (access?.identMaps ?? []).map((entry, index) => ({
      number: index + 1,
      ...entry,
      text: renderIdentLine(entry),
    })),
    text: renderHbaText(rules),
    warnings: [
      ...lintRules(committedRules, oldestMajor(snapshot)),
      ...(access === undefined ? [] : missingMapWarnings(access)),
      ...passwordlessRuleWarnings(state),
      ...rulesMissingNewestLogins(state.spec.declared, committedRules).map(({ rule, role, login }) => ({
        rule,
        code: "misses-login",
        message: `it does not match ${login}, with which ${role} logs in since its password is rotated. Write ${formatToken(`+${role}`, false)} as the user, to match the role and both logins`,
      })),
      ...poolerRuleWarnings(state),
    ].map((warning) => ({
      ...warning,
    })),
    members: state.members
      .filter(({ kind }) => kind === "data")
      .map((member) => ({ name: member.name, ...describeStateOnMember(snapshot, member) })),
    tried: [],
  };
}

/** Returns a warning for each rule that matches privileged roles and does not check a PostgreSQL password. */
function passwordlessRuleWarnings({ spec, powerfulRoles = null }: ClusterState): HbaDocument["warnings"] {
  if (spec.access === undefined || powerfulRoles === null) return [];
  return passwordlessPrivilegedRules(spec.access, powerfulRoles).map(({ index, names, isApart }) => {
    const roleList = `${names.slice(0, 3).join(", ")}${names.length > 3 ? ", …" : ""}`;
    return {
      rule: index + 1,
      code: isApart ? "password-for-superusers" : "open-to-superusers",
      message: isApart
        ? `superusers and similar roles (${roleList}) need their PostgreSQL password here, because the rule was set without the scope 'admin'. To change that, remove the rule and add it again with that scope`
        : `superusers or similar roles (${roleList}) can log in here without their PostgreSQL password`,
    };
  });
}

/** Warns of each running server that has other rules than the cluster's, or may have, and says why. */
export function describeRulesNotInForce(snapshot: ClusterSnapshot): Warning[] {
  return snapshot.state.members.flatMap((member) => {
    const kind = statusOf(snapshot, member.id)?.postgres.kind;
    if (kind !== "primary" && kind !== "standby") return [];
    const { state, problem } = describeStateOnMember(snapshot, member);
    if (state === "unknown" || problem === null) return [];
    const hint = "'guacamole hba show' lists the rules, and their state on each member.";
    return [{ code: "rules-not-in-force", member: member.name, text: `${member.name}: ${problem}.`, hint }];
  });
}

/** Checks whether a member has yet to apply the rules. */
export function areRulesPending(snapshot: ClusterSnapshot): boolean {
  return snapshot.state.members.some(
    (member) => member.kind === "data" && describeStateOnMember(snapshot, member).state === "pending",
  );
}

function describeStateOnMember(
  snapshot: ClusterSnapshot,
  { id }: Member,
): Pick<HbaDocument["members"][number], "state" | "problem"> {
  const status = statusOf(snapshot, id);
  if (status === null || isUnreachable(snapshot, id))
    return { state: "unknown", problem: "the member is not responding" };
  if (status.postgres.kind === "unknown") return { state: "unknown", problem: status.postgres.detail };
  const wantedRevision = accessForMembers(snapshot.state)?.revision ?? null;
  const { revision = null, problem = null, askedRevision = wantedRevision } = status.access ?? {};
  // The supervisor has not received the current rules yet, so any problem that it reports is about earlier
  // rules.
  if (askedRevision !== wantedRevision) return { state: "pending", problem: null };
  if (problem !== null) return { state: "refused", problem };
  if (revision !== wantedRevision) return { state: "pending", problem: null };
  // The member's pooler admits clients by its own copy of the rules, so that copy must be current too. A
  // pooler that is not running admits nobody.
  const { pooler } = status;
  if (pooler?.state === "unknown") return { state: "unknown", problem: "its pooler's rules are not known" };
  if (pooler?.version === undefined || pooler.rulesRevision === wantedRevision)
    return { state: "in-force", problem: null };
  const why = pooler.problem === undefined ? null : `its pooler has the old rules: ${pooler.problem}`;
  return { state: "pending", problem: why };
}

/** Returns the oldest PostgreSQL major version that a member reports, or null if no member reports one. */
function oldestMajor(snapshot: ClusterSnapshot): number | null {
  const majors = snapshot.state.members.flatMap(({ id }) => statusOf(snapshot, id)?.postgresMajor ?? []);
  return majors.length === 0 ? null : Math.min(...majors);
}

function describeNumberedRules(rules: readonly HbaRule[]): HbaDocument["rules"] {
  return rules.map(({ databases, users, roles, members, options, ...rest }, index) => ({
    number: index + 1,
    ...rest,
    databases: [...databases],
    users: [...users],
    ...(options === undefined ? {} : { options: { ...options } }),
    ...(roles === undefined ? {} : { roles: [...roles] }),
    ...(members === undefined ? {} : { members: [...members] }),
    text: renderRuleLine({ ...rest, databases, users, ...(options === undefined ? {} : { options }) }),
  }));
}

/** Returns the rule with its secrets masked. */
export function maskedRule(rule: HbaRule, hides: HidingRule): HbaRule {
  return masked(rule, HBA_RULE_LAYOUT, hides) as HbaRule;
}
