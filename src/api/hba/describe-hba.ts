/** Builds the API document of the `pg_hba.conf` rules. */

import { letInOtherwise } from "../../cluster/hba/access-trust.ts";
import { lintRules } from "../../cluster/hba/hba-lint.ts";
import { accessInForce, givenAccess, ownRules } from "../../cluster/hba/hba-own.ts";
import type { HbaRule } from "../../cluster/hba/hba-rule.ts";
import { renderHbaText, renderIdentLine, renderRuleLine } from "../../cluster/hba/hba-text.ts";
import { isPasswordAsked } from "../../cluster/identity/own-tls.ts";
import type { Member } from "../../cluster/member.ts";
import { hasPoolers } from "../../cluster/pooler/pooler-access.ts";
import { type Hides, hiddenIn, masked, RULE_PLACE } from "../../cluster/spec/secrets.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import { type Caller, mayDo } from "../http/access.ts";
import { poolerRuleWarnings } from "../pooler/describe-pooler-rules.ts";
import type { HbaDocument } from "./access-documents.ts";

/**
 * Describes the rules, with their warnings and their state on each member. Secrets are shown to callers who
 * may change the rules, because their programs edit the text and send it back. Masking would not protect the
 * secrets from these callers, who can point a rule at a server of their own.
 */
export function describeHba(snapshot: ClusterSnapshot, caller: Caller): HbaDocument {
  const { state } = snapshot;
  const { access } = state.spec;
  const maySee = mayDo(caller.scopes, "access");
  const agreed = accessInForce(state).hba;
  const rules = maySee ? agreed : agreed.map((rule) => maskedRule(rule, hiddenIn(state)));
  return {
    generation: state.generation,
    isDefault: access === undefined,
    ownRules: numbered(ownRules(isPasswordAsked(state), hasPoolers(state), state.link != null)),
    rules: numbered(rules),
    identMaps: (access?.identMaps ?? []).map((entry, index) => ({
      number: index + 1,
      ...entry,
      text: renderIdentLine(entry),
    })),
    text: renderHbaText(rules),
    warnings: [
      ...lintRules(agreed, oldestMajor(snapshot)),
      ...trustWarnings(state),
      ...poolerRuleWarnings(state),
    ].map((warning) => ({
      ...warning,
    })),
    members: state.members
      .filter(({ kind }) => kind === "data")
      .map((member) => ({ name: member.name, ...whereInForce(snapshot, member) })),
    tried: [],
  };
}

/** Returns a warning for each rule that matches privileged roles and does not check a PostgreSQL password. */
function trustWarnings({ spec, powerfulRoles = null }: ClusterState): HbaDocument["warnings"] {
  if (spec.access === undefined || powerfulRoles === null) return [];
  return letInOtherwise(spec.access, powerfulRoles).map(({ index, names, isApart }) => {
    const who = `${names.slice(0, 3).join(", ")}${names.length > 3 ? ", …" : ""}`;
    return {
      rule: index + 1,
      code: isApart ? "password-for-superusers" : "open-to-superusers",
      message: isApart
        ? `superusers and similar roles (${who}) need their PostgreSQL password here, because the rule was set without the scope 'admin'. To change that, remove the rule and add it again with that scope`
        : `superusers or similar roles (${who}) can log in here without their PostgreSQL password`,
    };
  });
}

function whereInForce(
  snapshot: ClusterSnapshot,
  { id }: Member,
): Pick<HbaDocument["members"][number], "state" | "problem"> {
  const status = statusOf(snapshot, id);
  if (status === null || isUnreachable(snapshot, id))
    return { state: "unknown", problem: "the member is not responding" };
  if (status.postgres.kind === "unknown") return { state: "unknown", problem: status.postgres.detail };
  const wanted = givenAccess(snapshot.state)?.revision ?? null;
  const { revision = null, problem = null, askedRevision = wanted } = status.access ?? {};
  // The supervisor has not received the current rules yet, so any problem that it reports is about earlier
  // rules.
  if (askedRevision !== wanted) return { state: "pending", problem: null };
  if (problem !== null) return { state: "refused", problem };
  if (revision !== wanted) return { state: "pending", problem: null };
  // The member's pooler admits clients by its own copy of the rules, so that copy must be current too. A
  // pooler that is not running admits nobody.
  const { pooler } = status;
  if (pooler?.state === "unknown") return { state: "unknown", problem: "its pooler's rules are not known" };
  if (pooler?.version === undefined || pooler.rulesRevision === wanted)
    return { state: "in-force", problem: null };
  const why = pooler.problem === undefined ? null : `its pooler has the old rules: ${pooler.problem}`;
  return { state: "pending", problem: why };
}

/** Returns the oldest PostgreSQL major version that a member reports, or null if no member reports one. */
function oldestMajor(snapshot: ClusterSnapshot): number | null {
  const majors = snapshot.state.members.flatMap(({ id }) => statusOf(snapshot, id)?.postgresMajor ?? []);
  return majors.length === 0 ? null : Math.min(...majors);
}

function numbered(rules: readonly HbaRule[]): HbaDocument["rules"] {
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
export function maskedRule(rule: HbaRule, hides: Hides): HbaRule {
  return masked(rule, RULE_PLACE, hides) as HbaRule;
}
