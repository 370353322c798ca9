/**
 * Determines which `pg_hba.conf` rule a connection matches, as PostgreSQL's `check_hba` does. The first
 * matching rule decides, and without one the connection is refused.
 *
 * Some facts are known only to the server, such as a user's role memberships or the addresses of a host name.
 * A rule that depends on such a fact may or may not match, and the result names the missing fact.
 */
import { containsNetwork, parseIpNetwork } from "../../base/ip-network.ts";
import type { HbaRule } from "./hba-rule.ts";
import { tokenOf } from "./hba-text.ts";

export interface Attempt {
  readonly user: string;
  readonly database: string;
  /** True for a physical replication connection, which names no database. */
  readonly isReplication: boolean;
  /** The client's address and encryption, or null for a connection over the Unix socket. */
  readonly network: { readonly address: string; readonly encryption: "none" | "ssl" | "gss" } | null;
}

export interface Facts {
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
type Fit = boolean | string;

const FIRST_MAJOR_WITH_REGULAR_EXPRESSIONS = 16;

/** Finds the rule that PostgreSQL would use for a connection. */
export function matchRule(rules: readonly HbaRule[], attempt: Attempt, facts: Facts): Match {
  const open: { readonly index: number; readonly unknown: string }[] = [];
  for (const [index, rule] of rules.entries()) {
    const fit = fitsRule(rule, attempt, facts);
    if (fit === true) return { index, open };
    if (typeof fit === "string") open.push({ index, unknown: fit });
  }
  return { index: null, open };
}

function fitsRule(rule: HbaRule, attempt: Attempt, facts: Facts): Fit {
  return allOf([
    fitsType(rule, attempt),
    attempt.network === null ? true : fitsAddress(rule.address ?? "", attempt.network.address),
    anyOf(rule.databases.map((name) => fitsDatabase(name, attempt, facts))),
    anyOf(rule.users.map((name) => fitsUser(name, attempt, facts))),
  ]);
}

function fitsType({ type }: HbaRule, { network }: Attempt): boolean {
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

function fitsAddress(wanted: string, given: string): Fit {
  if (wanted === "all") return true;
  const client = parseIpNetwork(given);
  if (!client.ok) return "the client's address";
  const isLoopback = given === "::1" || given.startsWith("127.");
  if (wanted === "samehost")
    return given === "127.0.0.1" || given === "::1" ? true : "the server's own addresses";
  if (wanted === "samenet") return isLoopback ? true : "the networks of the server's own addresses";
  const network = parseIpNetwork(wanted);
  if (network.ok) return containsNetwork(network.value, client.value);
  return `whether the name '${wanted}' belongs to ${given}, in both directions`;
}

function fitsDatabase(name: string, attempt: Attempt, facts: Facts): Fit {
  const { text, isQuoted } = tokenOf(name);
  if (attempt.isReplication) return text === "replication" && !isQuoted;
  if (!isQuoted) {
    if (text === "all") return true;
    if (text === "sameuser") return attempt.database === attempt.user;
    if (text === "samerole") return isMember(attempt.database, attempt, facts);
    if (text === "replication") return false;
  }
  return fitsName(text, attempt.database, facts);
}

function fitsUser(name: string, attempt: Attempt, facts: Facts): Fit {
  const { text, isQuoted } = tokenOf(name);
  if (text.startsWith("+") && !isQuoted) return isMember(text.slice(1), attempt, facts);
  if (text === "all" && !isQuoted) return true;
  return fitsName(text, attempt.user, facts);
}

/**
 * Checks whether a rule's `users` may match this user, as far as that is known without the server.
 * @param memberOf the roles of which the user is a member, or null if they are unknown.
 */
export function mayBeUser(rule: HbaRule, user: string, memberOf: readonly string[] | null): boolean {
  const attempt = { user, database: "", isReplication: false, network: null };
  return anyOf(rule.users.map((name) => fitsUser(name, attempt, { major: null, memberOf }))) !== false;
}

/**
 * Checks whether the user is a member of `role`. As in PostgreSQL's matching, every role is a member of
 * itself, and being a superuser implies no membership.
 */
function isMember(role: string, { user }: Attempt, { memberOf }: Facts): Fit {
  if (role === user || memberOf?.includes(role) === true) return true;
  return memberOf === null ? `whether ${user} is a member of the role ${role}` : false;
}

function fitsName(wanted: string, given: string, { major }: Facts): Fit {
  if (!wanted.startsWith("/") || (major !== null && major < FIRST_MAJOR_WITH_REGULAR_EXPRESSIONS))
    return wanted === given;
  const isFit = matches(wanted.slice(1), given);
  if (isFit === null) return `whether '${given}' matches ${wanted}, which only PostgreSQL can decide`;
  return major === null && isFit !== (wanted === given) ? "the version of PostgreSQL" : isFit;
}

/**
 * Tests a regular expression against a text. Returns null if the expression uses syntax that JavaScript and
 * PostgreSQL do not have in common.
 */
function matches(expression: string, text: string): boolean | null {
  const isCommon = !/\\[^.d\-_+*?^$()[\]{}|/\\]|\(\?|\[\[|\*\*|\*:/.test(expression);
  if (!isCommon) return null;
  try {
    return new RegExp(expression, "u").test(text);
  } catch {
    // JavaScript rejects the expression, but PostgreSQL may still accept it.
    return null;
  }
}

function allOf(fits: readonly Fit[]): Fit {
  if (fits.includes(false)) return false;
  return fits.find((fit) => typeof fit === "string") ?? true;
}

function anyOf(fits: readonly Fit[]): Fit {
  if (fits.includes(true)) return true;
  return fits.find((fit) => typeof fit === "string") ?? false;
}
