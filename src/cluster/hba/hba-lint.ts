/**
 * Finds valid `pg_hba.conf` rules that are probably mistakes: rules that never match, and insecure methods.
 */
import { assertAllFieldsHandled } from "../../base/assert.ts";
import { containsNetwork, formatIpNetwork, isMappedIpv4, parseIpNetwork } from "../../base/ip-network.ts";
import { INTERNAL_RULES } from "./hba-own.ts";
import { type AccessSpec, HBA_ROLES, type HbaRule, type HbaType } from "./hba-rule.ts";
import { tokenOf } from "./hba-text.ts";

export interface HbaWarning {
  /** The rule's number, starting at 1. */
  readonly rule: number;
  readonly code:
    | "duplicate"
    | "shadowed"
    | "unmet-address"
    | "trust"
    | "password-in-clear"
    | "regular-expression"
    | "missing-map";
  readonly message: string;
}

/** Caches the warnings for each list of rules, because the same list is shown many times. */
const warningsCache = new WeakMap<
  readonly HbaRule[],
  { readonly oldestMajor: number | null; readonly warnings: readonly HbaWarning[] }
>();

/**
 * Returns the warnings for a list of rules.
 * @param oldestMajor the oldest PostgreSQL major version that the rules are for, or null if it is unknown.
 */
export function lintRules(rules: readonly HbaRule[], oldestMajor: number | null): readonly HbaWarning[] {
  const cached = warningsCache.get(rules);
  if (cached?.oldestMajor === oldestMajor) return cached.warnings;
  const warnings = lint(rules, oldestMajor);
  warningsCache.set(rules, { oldestMajor, warnings });
  return warnings;
}

/**
 * Returns a warning for each rule whose user name map has no entry. Such a rule is no error, because it must
 * stay possible to withdraw the access of a map's last user.
 */
export function missingMapWarnings({ hba, identMaps = [] }: AccessSpec): readonly HbaWarning[] {
  const mapNames = new Set(identMaps.map(({ map }) => tokenOf(map).text));
  return hba.flatMap(({ options }, index) => {
    const map = options?.["map"] ?? "";
    if (map === "" || mapNames.has(map)) return [];
    const message = `it refuses every client that it matches, because the user name map '${map}' has no entry. Add one with 'guacamole hba map add MAP SYSTEM_USER ROLE', or in the spec's access.identMaps`;
    return [{ rule: index + 1, code: "missing-map", message }];
  });
}

function lint(rules: readonly HbaRule[], oldestMajor: number | null): readonly HbaWarning[] {
  const byUser = indexByUser(rules);
  return rules.flatMap((rule, index) => {
    const neverMatchesWarning = whyNeverMatches(rules, index, byUser);
    return [
      ...(neverMatchesWarning === null ? [] : [{ rule: index + 1, ...neverMatchesWarning }]),
      ...adviceFor(rule, oldestMajor).map((advice) => ({ rule: index + 1, ...advice })),
    ];
  });
}

type Advice = Omit<HbaWarning, "rule">;

/**
 * Maps each name in a `users` field to the indices of the rules that list it. With this index, a rule is
 * compared with only a few of possibly thousands of rules.
 */
function indexByUser(rules: readonly HbaRule[]): ReadonlyMap<string, readonly number[]> {
  const byUser = new Map<string, number[]>();
  for (const [index, { users }] of rules.entries())
    for (const user of users) {
      const others = byUser.get(user);
      if (others === undefined) byUser.set(user, [index]);
      else others.push(index);
    }
  return byUser;
}

/**
 * Returns the index of the first earlier rule that matches every connection of the rule at `index`, or null
 * if there is none.
 */
function firstShadowingRuleIndex(
  rules: readonly HbaRule[],
  index: number,
  byUser: ReadonlyMap<string, readonly number[]>,
): number | null {
  const rule = rules[index];
  const [user] = rule?.users ?? [];
  if (rule === undefined || user === undefined) return null;
  const firstIndices = coveringUserEntries(user).flatMap((each) => {
    const found = (byUser.get(each) ?? []).find((candidateIndex) => {
      const earlier = rules[candidateIndex];
      return candidateIndex >= index || (earlier !== undefined && covers(earlier, rule));
    });
    return found === undefined || found >= index ? [] : [found];
  });
  return firstIndices.length === 0 ? null : Math.min(...firstIndices);
}

function whyNeverMatches(
  rules: readonly HbaRule[],
  index: number,
  byUser: ReadonlyMap<string, readonly number[]>,
): Advice | null {
  const rule = rules[index];
  if (rule === undefined) return null;
  const addressProblem = whyAddressNeverMatches(rule);
  if (addressProblem !== null)
    return { code: "unmet-address", message: `it never matches: ${addressProblem}` };
  const ownRuleIndex = INTERNAL_RULES.findIndex((each) => covers(each, rule));
  if (ownRuleIndex !== -1) {
    const message = `it never matches: guacamole's own rule ${ownRuleIndex + 1} comes first, and matches the same connections`;
    return { code: "shadowed", message };
  }
  const coveringIndex = firstShadowingRuleIndex(rules, index, byUser);
  const coveringRule = coveringIndex === null ? undefined : rules[coveringIndex];
  if (coveringIndex === null || coveringRule === undefined) return null;
  const isDuplicate = covers(rule, coveringRule);
  return isDuplicate
    ? {
        code: "duplicate",
        message: `it never matches: rule ${coveringIndex + 1} is for the same connections`,
      }
    : {
        code: "shadowed",
        message: `it never matches: rule ${coveringIndex + 1} comes first, and matches the same connections`,
      };
}

/**
 * Returns why the rule's address can never match, although PostgreSQL accepts it. Returns null if a client
 * may have the address.
 */
function whyAddressNeverMatches(rule: HbaRule): string | null {
  const { address = "" } = rule;
  const network = networkOf(rule);
  if (network.ok && isMappedIpv4(network.value)) {
    const ipv4Network = {
      bytes: network.value.bytes.slice(12),
      prefixLength: network.value.prefixLength - 96,
    };
    return `PostgreSQL sees these clients by their IPv4 addresses: write ${formatIpNetwork(ipv4Network)}`;
  }
  return address.endsWith(".")
    ? `PostgreSQL compares names without a final dot: write ${address.slice(0, -1)}`
    : null;
}

function adviceFor(rule: HbaRule, oldestMajor: number | null): readonly Advice[] {
  const regexNames = [...rule.databases, ...rule.users].filter((name) => tokenOf(name).text.startsWith("/"));
  const mayBeUnencrypted = rule.type !== "hostssl" && rule.type !== "hostgssenc" && rule.type !== "local";
  return [
    ...(rule.method === "trust" && rule.type !== "local"
      ? [
          {
            code: "trust" as const,
            message:
              "'trust' checks nothing: everybody who reaches the port can connect as each user that the rule names",
          },
        ]
      : []),
    ...(rule.method === "password" && mayBeUnencrypted
      ? [
          {
            code: "password-in-clear" as const,
            message: "'password' sends the password in clear, and this rule does not require TLS",
          },
        ]
      : []),
    ...(regexNames.length > 0 && oldestMajor !== null && oldestMajor < 16
      ? [
          {
            code: "regular-expression" as const,
            message: `PostgreSQL ${oldestMajor} reads ${regexNames.join(", ")} as a name: regular expressions need PostgreSQL 16 here`,
          },
        ]
      : []),
  ];
}

/**
 * Returns the default index for a new rule: before the first rule that would shadow it, and otherwise at the
 * end. If that first rule is a `reject`, the new rule goes to the end, because overriding a `reject` needs an
 * explicit position.
 */
export function defaultPosition(rules: readonly HbaRule[], added: HbaRule): number {
  // A `hostssl` rule counts as shadowing a `host` rule, because it matches most of that rule's clients.
  const overTls: HbaRule = added.type === "host" ? { ...added, type: "hostssl" } : added;
  const coveringIndex = rules.findIndex((rule) => covers(rule, overTls));
  return coveringIndex === -1 || rules[coveringIndex]?.method === "reject" ? rules.length : coveringIndex;
}

/** Checks whether `outer` matches every connection that `inner` matches. When in doubt, it returns false. */
export function covers(outer: HbaRule, inner: HbaRule): boolean {
  const { type, databases, users, address: _, roles, members, ...others } = inner;
  const { name: __, comment: ___, method: ____, options: _____, ...rest } = others;
  assertAllFieldsHandled(rest);
  return (
    coversType(outer.type, type) &&
    databases.every((name) => outer.databases.some((each) => coversDatabase(each, name))) &&
    users.every((name) => outer.users.some((each) => coversUser(each, name))) &&
    (type === "local" || coversAddress(outer, inner)) &&
    coversList(outer.roles, roles ?? HBA_ROLES) &&
    (outer.members === undefined || (members !== undefined && coversList(outer.members, members)))
  );
}

/** For each connection type, the other types that match all of its connections. */
const COVERING_TYPES: Readonly<Record<HbaType, readonly HbaType[]>> = {
  local: [],
  host: [],
  hostssl: ["host", "hostnogssenc"],
  hostnossl: ["host"],
  hostgssenc: ["host", "hostnossl"],
  hostnogssenc: ["host"],
};

function coversType(outer: HbaType, inner: HbaType): boolean {
  return outer === inner || COVERING_TYPES[inner].includes(outer);
}

function coversAddress(outerRule: HbaRule, innerRule: HbaRule): boolean {
  const { address: outer = "" } = outerRule;
  const { address: inner = "" } = innerRule;
  if (outer === "all" || outer === inner) return true;
  if (outer === "samenet") return inner === "samehost";
  const [outerNetwork, innerNetwork] = [networkOf(outerRule), networkOf(innerRule)];
  if (outerNetwork.ok && innerNetwork.ok) return containsNetwork(outerNetwork.value, innerNetwork.value);
  return outer.startsWith(".") && !innerNetwork.ok && inner.endsWith(outer);
}

const networkCache = new WeakMap<HbaRule, ReturnType<typeof parseIpNetwork>>();

/**
 * Returns the parsed network of a rule's address. The result is cached, because a rule may be compared with
 * thousands of others.
 */
function networkOf(rule: HbaRule): ReturnType<typeof parseIpNetwork> {
  const cached = networkCache.get(rule);
  if (cached !== undefined) return cached;
  const network = parseIpNetwork(rule.address ?? "");
  networkCache.set(rule, network);
  return network;
}

function coversDatabase(outer: string, inner: string): boolean {
  return outer === inner || (outer === "all" && inner !== "replication");
}

function coversUser(outer: string, inner: string): boolean {
  return coveringUserEntries(inner).includes(outer);
}

/** Returns the `users` entries that match whenever `name` does. */
function coveringUserEntries(name: string): readonly string[] {
  return [name, "all", `+${name}`];
}

function coversList(outer: readonly string[] | undefined, inner: readonly string[]): boolean {
  return outer === undefined || inner.every((each) => outer.includes(each));
}
