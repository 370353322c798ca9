/**
 * Determines which `pg_hba.conf` rule a connection matches, as PostgreSQL's `check_hba` does. The first
 * matching rule decides, and without one the connection is refused.
 *
 * Some facts are known only to the server, such as a user's role memberships or the addresses of a host name.
 * A rule that depends on such a fact may or may not match, and the result names the missing fact.
 */
import { containsNetwork, parseIpNetwork } from "../../base/ip-network.ts";
import { nullOnError } from "../../base/on-error.ts";
import type { HbaRule } from "./hba-rule.ts";
import { tokenOf } from "./hba-text.ts";

export interface ConnectionAttempt {
  readonly user: string;
  readonly database: string;
  /** True for a physical replication connection, which names no database. */
  readonly isReplication: boolean;
  /** The client's address and encryption, or null for a connection over the Unix socket. */
  readonly network: { readonly address: string; readonly encryption: "none" | "ssl" | "gss" } | null;
}

export interface ServerFacts {
  /**
   * The server's major version, or null if it is unknown. Before PostgreSQL 16, `/…` is an ordinary name and
   * not a regular expression.
   */
  readonly major: number | null;
  /** The roles of which the user is a direct or indirect member, or null if they are unknown. */
  readonly memberOf: readonly string[] | null;
}

export interface Match {
  /**
   * The index of the first rule that certainly matches. Null if there is none, so that the connection is
   * refused unless a rule in `open` matches.
   */
  readonly index: number | null;
  /** The earlier rules that may match too, each with the unknown fact on which that depends. */
  readonly open: readonly { readonly index: number; readonly unknown: string }[];
}

/**
 * Whether a rule or one of its fields matches. A string means that this is uncertain, and names the missing
 * fact.
 */
type MatchVerdict = boolean | string;

const FIRST_MAJOR_WITH_REGULAR_EXPRESSIONS = 16;

/** Finds the rule that PostgreSQL would use for a connection. */
export function matchRule(rules: readonly HbaRule[], attempt: ConnectionAttempt, facts: ServerFacts): Match {
  const possibleMatches: { readonly index: number; readonly unknown: string }[] = [];
  for (const [index, rule] of rules.entries()) {
    const verdict = matchesRule(rule, attempt, facts);
    if (verdict === true) return { index, open: possibleMatches };
    if (typeof verdict === "string") possibleMatches.push({ index, unknown: verdict });
  }
  return { index: null, open: possibleMatches };
}

function matchesRule(rule: HbaRule, attempt: ConnectionAttempt, facts: ServerFacts): MatchVerdict {
  return allOf([
    matchesType(rule, attempt),
    attempt.network === null ? true : matchesAddress(rule.address ?? "", attempt.network.address),
    anyOf(rule.databases.map((name) => matchesDatabase(name, attempt, facts))),
    anyOf(rule.users.map((name) => matchesUser(name, attempt, facts))),
  ]);
}

function matchesType({ type }: HbaRule, { network }: ConnectionAttempt): boolean {
  if (type === "local" || network === null) return type === "local" && network === null;
  const isSsl = network.encryption === "ssl";
  const isGss = network.encryption === "gss";
  const excluded = {
    host: false,
    hostssl: !isSsl,
    hostnossl: isSsl,
    hostgssenc: !isGss,
    hostnogssenc: isGss,
  };
  return !excluded[type];
}

function matchesAddress(ruleAddress: string, clientAddress: string): MatchVerdict {
  if (ruleAddress === "all") return true;
  const client = parseIpNetwork(clientAddress);
  if (!client.ok) return "the client's address";
  const isLoopback = clientAddress === "::1" || clientAddress.startsWith("127.");
  if (ruleAddress === "samehost")
    return clientAddress === "127.0.0.1" || clientAddress === "::1" ? true : "the server's own addresses";
  if (ruleAddress === "samenet") return isLoopback ? true : "the networks of the server's own addresses";
  const network = parseIpNetwork(ruleAddress);
  if (network.ok) return containsNetwork(network.value, client.value);
  return `whether the name '${ruleAddress}' belongs to ${clientAddress}, in both directions`;
}

function matchesDatabase(name: string, attempt: ConnectionAttempt, facts: ServerFacts): MatchVerdict {
  const { text, isQuoted } = tokenOf(name);
  if (attempt.isReplication) return text === "replication" && !isQuoted;
  if (!isQuoted) {
    if (text === "all") return true;
    if (text === "sameuser") return attempt.database === attempt.user;
    if (text === "samerole") return isMember(attempt.database, attempt, facts);
    if (text === "replication") return false;
  }
  return matchesName(text, attempt.database, facts);
}

function matchesUser(name: string, attempt: ConnectionAttempt, facts: ServerFacts): MatchVerdict {
  const { text, isQuoted } = tokenOf(name);
  if (text.startsWith("+") && !isQuoted) return isMember(text.slice(1), attempt, facts);
  if (text === "all" && !isQuoted) return true;
  return matchesName(text, attempt.user, facts);
}

/**
 * Checks whether a rule's `users` may match this user, as far as that is known without the server.
 * @param memberOf the roles of which the user is a member, or null if they are unknown.
 */
export function mayMatchUser(rule: HbaRule, user: string, memberOf: readonly string[] | null): boolean {
  const attempt = { user, database: "", isReplication: false, network: null };
  return anyOf(rule.users.map((name) => matchesUser(name, attempt, { major: null, memberOf }))) !== false;
}

/**
 * Checks whether the user is a member of `role`. As in PostgreSQL's matching, every role is a member of
 * itself, and being a superuser implies no membership.
 */
function isMember(role: string, { user }: ConnectionAttempt, { memberOf }: ServerFacts): MatchVerdict {
  if (role === user || memberOf?.includes(role) === true) return true;
  return memberOf === null ? `whether ${user} is a member of the role ${role}` : false;
}

function matchesName(ruleName: string, actualName: string, { major }: ServerFacts): MatchVerdict {
  if (!ruleName.startsWith("/") || (major !== null && major < FIRST_MAJOR_WITH_REGULAR_EXPRESSIONS))
    return ruleName === actualName;
  const isMatch = matchesRegularExpression(ruleName.slice(1), actualName);
  if (isMatch === null)
    return `whether '${actualName}' matches ${ruleName}, which only PostgreSQL can decide`;
  return major === null && isMatch !== (ruleName === actualName) ? "the version of PostgreSQL" : isMatch;
}

/**
 * Tests a regular expression against a text. Returns null if the expression uses syntax that JavaScript and
 * PostgreSQL do not have in common.
 */
function matchesRegularExpression(expression: string, text: string): boolean | null {
  const hasCommonSyntax = !/\\[^.d\-_+*?^$()[\]{}|/\\]|\(\?|\[\[|\*\*|\*:/.test(expression);
  if (!hasCommonSyntax) return null;
  // If JavaScript rejects the expression, PostgreSQL may still accept it.
  return nullOnError(() => new RegExp(expression, "u").test(text));
}

function allOf(verdicts: readonly MatchVerdict[]): MatchVerdict {
  if (verdicts.includes(false)) return false;
  return verdicts.find((verdict) => typeof verdict === "string") ?? true;
}

function anyOf(verdicts: readonly MatchVerdict[]): MatchVerdict {
  if (verdicts.includes(true)) return true;
  return verdicts.find((verdict) => typeof verdict === "string") ?? false;
}
