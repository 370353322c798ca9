/**
 * Chooses from the `pg_hba.conf` rules what a connection string says about TLS.
 *
 * The client's address is unknown, and its role and database may be. So a string requires TLS unless that could
 * lock out any client that it may be meant for. The poolers follow the same rules.
 */

import { containsNetwork, isLoopback, parseIpNetwork } from "../../base/ip-network.ts";
import { covers } from "../../cluster/hba/hba-lint.ts";
import { matchRule } from "../../cluster/hba/hba-match.ts";
import type { HbaRule, HbaType } from "../../cluster/hba/hba-rule.ts";

export type TlsChoice =
  | { readonly mode: "require" }
  /**
   * `disable`: the rules admit the client only without TLS. `depends`: that holds only for some addresses, roles or
   * databases. `rule` is the number of the first rule that admits such a client.
   */
  | { readonly mode: "disable" | "depends"; readonly rule: number };

export interface TlsClient {
  readonly user?: string | undefined;
  readonly database?: string | undefined;
  /** Whether a server can see this client at a loopback address. */
  readonly mayBeLoopback: boolean;
}

/** A rule as far as it concerns one client. */
interface ClientRule {
  /** Its type is `host`, so that rules of all types can be compared. */
  readonly rule: HbaRule;
  readonly number: number;
  readonly matchesTls: boolean;
  readonly matchesPlain: boolean;
}

const TLS_TYPES: readonly HbaType[] = ["host", "hostssl", "hostnogssenc"];
const PLAIN_TYPES: readonly HbaType[] = ["host", "hostnossl", "hostnogssenc"];
const PASSWORD_METHODS: readonly string[] = ["scram-sha-256", "md5", "password"];

export function chooseTls(rules: readonly HbaRule[], client: TlsClient): TlsChoice {
  const clientRules = rules.flatMap((rule, index) => narrowRule(rule, index + 1, client) ?? []);
  const tlsRules = clientRules.filter(({ matchesTls }) => matchesTls);
  const plainRules = clientRules.filter(({ matchesPlain }) => matchesPlain);
  const plainOnly = admittingRules(plainRules).find((rule) => !isAdmittedWithTls(rule, tlsRules));
  if (plainOnly === undefined) return { mode: "require" };
  return { mode: admittingRules(tlsRules).length === 0 ? "disable" : "depends", rule: plainOnly.number };
}

/** Returns null if the rule cannot match the client. Names that certainly match it become `all`. */
function narrowRule(rule: HbaRule, number: number, client: TlsClient): ClientRule | null {
  const { type, databases, users, address, method } = rule;
  if (!client.mayBeLoopback && isLoopback(address?.split("/")[0] ?? "")) return null;
  const { user, database } = client;
  const narrow = (field: "users" | "databases", names: readonly string[]): readonly string[] => {
    const { index, open } = matchRule(
      [{ type: "local", databases: ["all"], users: ["all"], method, [field]: names }],
      { user: user ?? "", database: database ?? "", isReplication: false, network: null },
      { major: null, memberOf: null },
    );
    if (index !== null) return ["all"];
    return open.length > 0 ? names : [];
  };
  const needsUser = databases.includes("sameuser") || databases.includes("samerole");
  const isDatabaseOpen = database === undefined || (needsUser && user === undefined);
  const names = {
    users: user === undefined ? users : narrow("users", users),
    databases: isDatabaseOpen
      ? databases.filter((name) => name !== "replication")
      : narrow("databases", databases),
  };
  if (names.users.length === 0 || names.databases.length === 0) return null;
  return {
    rule: { ...rule, ...names, type: "host" },
    number,
    matchesTls: TLS_TYPES.includes(type),
    matchesPlain: PLAIN_TYPES.includes(type),
  };
}

/** Returns the rules that admit clients, without those that an earlier rule hides. */
function admittingRules(rules: readonly ClientRule[]): readonly ClientRule[] {
  return rules.filter(
    ({ rule }, index) =>
      rule.method !== "reject" && !rules.slice(0, index).some((earlier) => covers(earlier.rule, rule)),
  );
}

/** Checks whether every client that `plain` admits without TLS also gets in with TLS. */
function isAdmittedWithTls(plain: ClientRule, tlsRules: readonly ClientRule[]): boolean {
  for (const { rule, number, matchesPlain } of tlsRules) {
    const admits = asksNoMore(rule, plain.rule);
    if (covers(rule, plain.rule)) return admits;
    // The clients of an earlier rule for both kinds of connection never reach `plain`.
    const isEarlierForBoth = matchesPlain && number < plain.number;
    if (!admits && !isEarlierForBoth && mayShareClients(rule, plain.rule)) return false;
  }
  return false;
}

/** Checks whether a client that satisfies `plain` has what `rule` asks for. It may have no certificate. */
function asksNoMore({ method, options }: HbaRule, plain: HbaRule): boolean {
  if (options?.["clientcert"] !== undefined) return false;
  const areBothPasswords = PASSWORD_METHODS.includes(method) && PASSWORD_METHODS.includes(plain.method);
  return method === "trust" || method === plain.method || areBothPasswords;
}

/** Checks whether a client may match both rules. When in doubt, it returns true. */
function mayShareClients(one: HbaRule, other: HbaRule): boolean {
  const [first, second] = [parseIpNetwork(one.address ?? ""), parseIpNetwork(other.address ?? "")];
  const mayShareAddress =
    !first.ok ||
    !second.ok ||
    containsNetwork(first.value, second.value) ||
    containsNetwork(second.value, first.value);
  return (
    mayShareAddress && mayShareName(one.users, other.users) && mayShareName(one.databases, other.databases)
  );
}

function mayShareName(one: readonly string[], other: readonly string[]): boolean {
  const standsForMany = (name: string) => /^(?:(?:all|sameuser|samerole)$|\+|"?\/)/.test(name);
  return [...one, ...other].some(standsForMany) || one.some((name) => other.includes(name));
}
