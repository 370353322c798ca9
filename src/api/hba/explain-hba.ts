import { formatIpNetwork, isLoopback, parseClientAddress } from "../../base/ip-network.ts";
import { matchRule, mayMatchUser } from "../../cluster/hba/hba-match.ts";
import {
  accessInForce,
  internalRules,
  rulesFor,
  UNKNOWN_BREAK_GLASS_RULES,
} from "../../cluster/hba/hba-own.ts";
import type { HbaRole, HbaRule } from "../../cluster/hba/hba-rule.ts";
import { renderRuleLine } from "../../cluster/hba/hba-text.ts";
import { formatToken } from "../../cluster/hba/hba-token.ts";
import { hasPoolers } from "../../cluster/pooler/pooler-access.ts";
import type { DeclaredSpec } from "../../cluster/roles/declared.ts";
import { roleOfLogin } from "../../cluster/roles/login-pair.ts";
import { defaultHidingRule } from "../../cluster/spec/secrets.ts";
import { memberById, memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import { type ApiProblem, conflict, invalidInput, notFound } from "../http/problem.ts";
import { rulesMissingNewestLogins } from "../roles/describe-lockouts.ts";
import type { HbaExplainRequest, HbaExplanationDocument } from "./access-documents.ts";
import { maskedRule } from "./describe-hba.ts";

type NumberedRule = NonNullable<HbaExplanationDocument["rule"]>;

/**
 * Explains which rule a connection would match on a member, by default on the primary.
 *
 * @param requested the rules to check instead of the current ones, or null.
 */
export function explainHba(
  snapshot: ClusterSnapshot,
  request: HbaExplainRequest,
  requested: readonly HbaRule[] | null,
): HbaExplanationDocument {
  const { user, database = user, isReplication = false, encryption = "none", memberOf } = request;
  const address = request.address === undefined ? undefined : addressOf(request.address);
  if (address === undefined && encryption !== "none")
    throw invalidField("encryption", "the Unix socket is never encrypted: give the client's address");
  const { member, role, major } = targetServerOf(snapshot, request.member);
  const privilegedRoles = snapshot.state.powerfulRoles ?? null;
  const access = requested === null ? accessInForce(snapshot.state) : { revision: 0, hba: requested };
  // The cluster state records the memberships of privileged roles, so they are known even if the request
  // omits them.
  const memberships = memberOf ?? privilegedRoles?.[user] ?? [];
  const effectiveRules = rulesFor(access, { role, name: member ?? "" }, privilegedRoles).flatMap((each) => {
    if (!each.isApart) return [each];
    return mayMatchUser(each.rule, user, memberships)
      ? [{ ...each, rule: { ...each.rule, users: [user] } }]
      : [];
  });
  const guacamoleRules = internalRules(
    snapshot.state.members.some(({ name, asksPassword }) => name === member && asksPassword === true),
    hasPoolers(snapshot.state),
    snapshot.state.link != null,
  );
  const describeRule = (rule: HbaRule, number: number, origin: NumberedRule["origin"]): NumberedRule => {
    const text = renderRuleLine(maskedRule(rule, defaultHidingRule(snapshot.state)));
    return { number, origin, method: rule.method, text };
  };
  const numberedRules: readonly NumberedRule[] = [
    ...[...guacamoleRules, ...UNKNOWN_BREAK_GLASS_RULES].map((rule, index) =>
      describeRule(rule, index + 1, "guacamole"),
    ),
    ...effectiveRules.map(({ rule, index }) => describeRule(rule, index + 1, "cluster")),
  ];
  const network = address === undefined ? null : { address, encryption };
  // Only a known membership counts here, because otherwise every answer would depend on it. An open grant has a
  // rule of its own before these.
  const isGranted = snapshot.state.breakGlass?.some((each) => each.role === user && each.ended === null);
  const breakGlassRules = UNKNOWN_BREAK_GLASS_RULES.map((rule) => ({
    ...rule,
    users: isGranted !== true && mayMatchUser(rule, user, memberships) ? ["all"] : [],
  }));
  const allRules = [...guacamoleRules, ...breakGlassRules, ...effectiveRules.map(({ rule }) => rule)];
  const match = matchRule(
    allRules,
    { user, database, isReplication, network },
    { major, memberOf: memberOf ?? null },
  );
  const rule = match.index === null ? null : (numberedRules[match.index] ?? null);
  const open = match.open.flatMap(({ index, unknown }) => {
    const each = numberedRules[index];
    return each === undefined ? [] : [{ rule: each, unknown }];
  });
  const outcome = open.length > 0 ? "depends" : rule === null ? "no-rule" : "rule";
  const isUnencryptedRemote = network?.encryption === "none" && !isLoopback(network.address);
  const isAsConfigured = access.hba.some((each) => match.index !== null && each === allRules[match.index]);
  const sentence = `${describeMatchOutcome(rule, open)}${isUnencryptedRemote && open.length === 0 ? tlsAdvice(rule, isAsConfigured) : ""}`;
  return {
    outcome,
    sentence: `${sentence}${loginAdvice(snapshot.state.spec.declared, user, access.hba)}`,
    rule,
    open,
    member,
    role,
  };
}

/** Returns a sentence if the user is a rotated role, or its login, and rules that name it miss the newest login. */
function loginAdvice(declared: DeclaredSpec | undefined, user: string, rules: readonly HbaRule[]): string {
  const role = roleOfLogin(declared, user);
  const missing = rulesMissingNewestLogins(declared, rules).filter((each) => each.role === role);
  if (missing[0] === undefined) return "";
  const numbers = missing.map(({ rule }) => rule).join(", ");
  return ` The password of ${role} is rotated, and its login ${missing[0].login} is not matched by rule ${numbers}: write ${formatToken(`+${role}`, false)} as the user there.`;
}

/**
 * Returns the client's address as PostgreSQL sees it.
 * @throws {ApiProblem} 422 if the text is not an IP address.
 */
function addressOf(text: string): string {
  const address = parseClientAddress(text);
  if (address === null) throw invalidField("address", "must be an IP address");
  return formatIpNetwork(address).replace(/\/.*/, "");
}

/**
 * Returns the name, role and PostgreSQL major version of the named member, or of the primary if no member is
 * named.
 */
function targetServerOf(
  snapshot: ClusterSnapshot,
  name: string | undefined,
): { readonly member: string | null; readonly role: HbaRole; readonly major: number | null } {
  const { state } = snapshot;
  const primaryId = state.reign?.primaryId ?? null;
  const member =
    name === undefined
      ? primaryId === null
        ? undefined
        : memberById(state, primaryId)
      : state.members.find((each) => each.name === name);
  if (name !== undefined && member === undefined)
    throw notFound("member-unknown", `There is no member '${name}'.`);
  if (member !== undefined && member.kind !== "data")
    throw conflict("member-unsuitable", `${member.name} has no PostgreSQL.`);
  return {
    member: member === undefined ? null : memberName(state, member.id),
    role: member === undefined || member.id === primaryId ? "primary" : "standby",
    major: member === undefined ? null : (statusOf(snapshot, member.id)?.postgresMajor ?? null),
  };
}

function describeMatchOutcome(rule: NumberedRule | null, open: HbaExplanationDocument["open"]): string {
  const certainOutcome =
    rule === null
      ? "No rule matches: the connection is refused"
      : `It matches ${nameOf(rule)}: ${outcomeOf(rule)}`;
  if (open.length === 0) return `${certainOutcome}.`;
  const possibleOutcomes = open
    .map((each) => `${nameOf(each.rule)} (${outcomeOf(each.rule)}), depending on ${each.unknown}`)
    .join("; ");
  return `Only the server can decide. The connection may match ${possibleOutcomes}. Otherwise: ${certainOutcome}.`;
}

/**
 * Returns advice on how to require TLS, for a rule that admits an unencrypted connection.
 * @param isAsConfigured false for a rule that guacamole has derived to protect privileged roles. No command
 * is given then, because it would replace the configured rule with the derived one.
 */
function tlsAdvice(rule: NumberedRule | null, isAsConfigured: boolean): string {
  if (rule === null || rule.origin === "guacamole" || rule.method === "reject") return "";
  const line = rule.text.replace(/^\S+/, "hostssl").replace(/\s+/g, " ");
  const isSafeToPaste = isAsConfigured && /^[\w ,.:/-]+$/.test(line) && !rule.text.startsWith("hostnossl");
  const command = isSafeToPaste
    ? `'guacamole hba change ${rule.number} ${line}'`
    : "the type hostssl for this rule";
  return ` The connection is not encrypted; ${command} requires TLS.`;
}

function nameOf({ number, origin }: NumberedRule): string {
  return origin === "guacamole" ? `guacamole's own rule ${number}` : `rule ${number}`;
}

function outcomeOf({ method }: NumberedRule): string {
  if (method === "reject") return "it is refused";
  if (method === "trust") return "everybody can connect without authentication";
  return `the client must authenticate with ${method}`;
}

function invalidField(field: string, message: string): ApiProblem {
  return invalidInput(`${field}: ${message}.`);
}
