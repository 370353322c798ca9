/**
 * Keeps a caller without the scope `admin` from gaining superuser rights through `pg_hba.conf` rules
 * (`roadmap/0005-access.md`).
 *
 * With methods such as `trust`, `peer` or `ldap`, or with a user name map, the author of a rule decides who
 * can log in as which role. So rules and map entries that were set without `admin` are recorded as
 * *untrusted*. An untrusted rule admits privileged roles (superusers and similar roles) only with the
 * password that PostgreSQL stores: guacamole inserts a `scram-sha-256` rule for these roles before it. All
 * other roles use the rule's own method.
 */
import { containsNetwork, parseIpNetwork } from "../../base/ip-network.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { PowerfulRoles } from "../roles/declared.ts";
import { mayMatchUser } from "./hba-match.ts";
import type { AccessSpec, HbaRule, IdentMap } from "./hba-rule.ts";
import { renderIdentLine, renderRuleLine, tokenOf } from "./hba-text.ts";

/** The authentication methods that check a password which PostgreSQL stores. */
export const PASSWORD_METHODS: ReadonlySet<string> = new Set(["scram-sha-256", "md5", "password"]);

/**
 * Checks whether a rule admits users without a password that PostgreSQL stores. `cert` without a map does not
 * count, because the certificate comes from the cluster's CA, and issuing one for a privileged role needs
 * `admin`.
 */
export function bypassesStoredPassword({ method, options }: HbaRule): boolean {
  if (method === "cert") return options?.["map"] !== undefined;
  return method !== "reject" && !PASSWORD_METHODS.has(method);
}

/**
 * Returns `wanted` with its field `untrusted`, which lists the rules and map entries that were set without
 * `admin`. An unchanged rule or entry stays trusted or untrusted, whoever sends it again.
 * @param isTrusted whether the caller has the scope `admin`.
 */
export function withUntrustedIndices(
  present: AccessSpec | undefined,
  wanted: AccessSpec,
  isTrusted: boolean,
): AccessSpec {
  const { untrusted: declaredUntrusted, ...rest } = wanted;
  const hba = untrustedIndicesOf(
    { items: present?.hba ?? [], untrusted: present?.untrusted?.hba ?? [] },
    { items: wanted.hba, untrusted: declaredUntrusted?.hba ?? [] },
    keyOfRule,
    isTrusted,
  );
  const identMaps = untrustedIndicesOf(
    { items: present?.identMaps ?? [], untrusted: present?.untrusted?.identMaps ?? [] },
    { items: wanted.identMaps ?? [], untrusted: declaredUntrusted?.identMaps ?? [] },
    renderIdentLine,
    isTrusted,
  );
  return hba.length + identMaps.length === 0 ? rest : { ...rest, untrusted: { hba, identMaps } };
}

interface ListWithTrust<Item> {
  readonly items: readonly Item[];
  readonly untrusted: readonly number[];
}

function untrustedIndicesOf<Item>(
  present: ListWithTrust<Item>,
  wanted: ListWithTrust<Item>,
  keyOf: (item: Item) => string,
  isTrusted: boolean,
): readonly number[] {
  const [trustedKeys, untrusted] = [new Set<string>(), new Set<string>()];
  for (const [index, item] of present.items.entries())
    (present.untrusted.includes(index) ? untrusted : trustedKeys).add(keyOf(item));
  return wanted.items.flatMap((item, index) => {
    const key = keyOf(item);
    if (trustedKeys.has(key)) return [];
    const isNew = !untrusted.has(key);
    return isNew && isTrusted && !wanted.untrusted.includes(index) ? [] : [index];
  });
}

/** Returns a key for comparing rules by their effect. It ignores the name and the comment. */
function keyOfRule(rule: HbaRule): string {
  const { roles = [], members = [] } = rule;
  return `${renderRuleLine(rule)} ${roles.join()} ${members.join()}`;
}

/** A rule that would admit more privileged roles after a change than before. */
export interface PrivilegedRoleExposure {
  /** The rule's number, starting at 1. */
  readonly rule: number;
  /** The part of the change that would admit more privileged roles, as text for the refusal. */
  readonly cause: string;
}

/**
 * Checks whether a change by a caller without `admin` would let more privileged roles log in without their
 * password, through a rule that an `admin` has set (a trusted rule). That happens if an earlier trusted rule
 * that matched these roles is removed or moved behind that rule, or if the rule's user name map gets a new
 * entry that can match several roles.
 *
 * @param wanted the new rules, as `withUntrustedIndices` returns them.
 */
export function checkPrivilegedRoleExposure(
  present: AccessSpec | undefined,
  wanted: AccessSpec,
  privilegedRoles: PowerfulRoles,
): Result<null, PrivilegedRoleExposure> {
  const wantedKeys = wanted.hba.map(keyOfRule);
  const currentRules = (present?.hba ?? []).map((rule, index) => ({ rule, index, key: keyOfRule(rule) }));
  const isTrusted = (untrusted: readonly number[] | undefined, index: number) =>
    untrusted?.includes(index) !== true;
  for (const [index, rule] of wanted.hba.entries()) {
    if (!bypassesStoredPassword(rule) || !isTrusted(wanted.untrusted?.hba, index)) continue;
    const matchedRoles = privilegedRolesMatchedBy(rule, privilegedRoles);
    if (matchedRoles?.length === 0) continue;
    const currentIndex = currentRules.findIndex(({ key }) => key === wantedKeys[index]);
    const removedRule = currentRules
      .slice(0, Math.max(0, currentIndex))
      .find(
        (earlier) =>
          isTrusted(present?.untrusted?.hba, earlier.index) &&
          !wantedKeys.slice(0, index).includes(earlier.key) &&
          mayMatchSameConnection(earlier.rule, rule) &&
          (matchedRoles === null ||
            matchedRoles.some((name) => mayMatchRole(earlier.rule, name, privilegedRoles))),
      );
    if (removedRule !== undefined)
      return err({
        rule: index + 1,
        cause: `the present rule ${removedRule.index + 1} no longer comes before it`,
      });
    const newEntryIndex = (wanted.identMaps ?? []).findIndex(
      (each, entryIndex) =>
        !isTrusted(wanted.untrusted?.identMaps, entryIndex) &&
        isInMapOfRule(each, rule) &&
        mayMapToSeveralRoles(each) &&
        !(present?.identMaps ?? []).some((old) => renderIdentLine(old) === renderIdentLine(each)),
    );
    if (newEntryIndex !== -1)
      return err({ rule: index + 1, cause: `entry ${newEntryIndex + 1} of its map is new` });
  }
  return ok(null);
}

/**
 * Returns the privileged roles that a rule may match. Returns null if the privileged roles are unknown, so
 * that the rule may match any of them.
 */
function privilegedRolesMatchedBy(rule: HbaRule, privilegedRoles: PowerfulRoles): readonly string[] | null {
  return privilegedRoles === null
    ? null
    : Object.keys(privilegedRoles).filter((name) => mayMatchRole(rule, name, privilegedRoles));
}

function mayMatchRole(rule: HbaRule, name: string, privilegedRoles: PowerfulRoles): boolean {
  return mayMatchUser(rule, name, privilegedRoles?.[name] ?? null);
}

/** Checks whether some connection could match both rules. */
function mayMatchSameConnection(a: HbaRule, b: HbaRule): boolean {
  if ((a.type === "local") !== (b.type === "local")) return false;
  const mayShareDatabase = a.databases.some((one) =>
    b.databases.some((other) => mayBeSameDatabase(one, other)),
  );
  const [networkOfA, networkOfB] = [parseIpNetwork(a.address ?? ""), parseIpNetwork(b.address ?? "")];
  const areNetworksDisjoint =
    networkOfA.ok &&
    networkOfB.ok &&
    !containsNetwork(networkOfA.value, networkOfB.value) &&
    !containsNetwork(networkOfB.value, networkOfA.value);
  return mayShareDatabase && !areNetworksDisjoint;
}

function mayBeSameDatabase(one: string, other: string): boolean {
  if (one === other) return true;
  if (one === "replication" || other === "replication") return false;
  const isSingleDatabase = (name: string) =>
    !["all", "sameuser", "samerole"].includes(name) && !name.startsWith("/");
  return !isSingleDatabase(one) || !isSingleDatabase(other);
}

function isInMapOfRule({ map }: IdentMap, { options }: HbaRule): boolean {
  return options?.["map"] !== undefined && tokenOf(map).text === options["map"];
}

/** Checks whether the database user of a map entry can stand for several roles. */
function mayMapToSeveralRoles({ databaseUser }: IdentMap): boolean {
  const { text, isQuoted } = tokenOf(databaseUser);
  return (
    text.includes("\\1") || text.startsWith("/") || (!isQuoted && (text === "all" || text.startsWith("+")))
  );
}

/** A rule as it is written to `pg_hba.conf`, with the index of the configured rule that it comes from. */
export interface RuleInForce {
  readonly rule: HbaRule;
  readonly index: number;
  /**
   * True for a password rule that guacamole has inserted, so that privileged roles match it instead of the
   * next rule.
   */
  readonly isApart: boolean;
}

const INSERTED_RULE_COMMENT =
  "The next rule was set without the scope 'admin', so it does not apply to superusers and similar roles.";

/**
 * Returns the rules to write to `pg_hba.conf`. Before each untrusted rule that would admit privileged roles
 * without their password, it inserts a rule that requires their password. While the privileged roles are
 * unknown, such a rule requires a password from everybody.
 */
export function rulesInForce(access: AccessSpec, privilegedRoles: PowerfulRoles): readonly RuleInForce[] {
  const isRestricted = restrictedRulePredicate(access);
  return access.hba.flatMap((rule, index): readonly RuleInForce[] => {
    const configuredRule = { rule, index, isApart: false };
    if (!bypassesStoredPassword(rule) || !isRestricted(rule, index)) return [configuredRule];
    if (privilegedRoles === null) return [{ ...configuredRule, rule: withPasswordMethod(rule) }];
    const names = privilegedRolesMatchedBy(rule, privilegedRoles) ?? [];
    if (names.length === 0) return [configuredRule];
    const matchesAllUsers = rule.users.includes("all");
    // The form `+role` also matches roles that are granted membership in the privileged role later.
    const users = names.map((name) =>
      matchesAllUsers || name.startsWith("/") ? `+${quoteRoleName(name)}` : quoteRoleName(name),
    );
    const { name: _, ...passwordRule } = withPasswordMethod(rule);
    return [
      { rule: { ...passwordRule, users, comment: INSERTED_RULE_COMMENT }, index, isApart: true },
      configuredRule,
    ];
  });
}

/**
 * Returns a predicate for the rules that must not admit privileged roles without their password: untrusted
 * rules, and rules whose map has an untrusted entry that can match several roles.
 */
function restrictedRulePredicate({
  identMaps = [],
  untrusted,
}: AccessSpec): (rule: HbaRule, index: number) => boolean {
  if (untrusted === undefined) return () => false;
  const untrustedPatternEntries = identMaps.filter(
    (entry, index) => untrusted.identMaps.includes(index) && mayMapToSeveralRoles(entry),
  );
  return (rule, index) =>
    untrusted.hba.includes(index) || untrustedPatternEntries.some((entry) => isInMapOfRule(entry, rule));
}

/**
 * Lists the rules that match privileged roles and do not check a PostgreSQL password. `isApart` is true if
 * these roles match an inserted password rule first.
 */
export function passwordlessPrivilegedRules(
  access: AccessSpec,
  privilegedRoles: NonNullable<PowerfulRoles>,
): readonly { readonly index: number; readonly names: readonly string[]; readonly isApart: boolean }[] {
  const isRestricted = restrictedRulePredicate(access);
  return access.hba.flatMap((rule, index) => {
    // PostgreSQL's predefined roles are left out, because they cannot log in.
    const names = (privilegedRolesMatchedBy(rule, privilegedRoles) ?? []).filter(
      (name) => !name.startsWith("pg_"),
    );
    return bypassesStoredPassword(rule) && names.length > 0
      ? [{ index, names, isApart: isRestricted(rule, index) }]
      : [];
  });
}

function withPasswordMethod({ options = {}, ...rule }: HbaRule): HbaRule {
  const certificateOptions = Object.entries(options).filter(
    ([name]) => name === "clientcert" || name === "clientname",
  );
  return {
    ...rule,
    method: "scram-sha-256",
    ...(certificateOptions.length === 0 ? {} : { options: Object.fromEntries(certificateOptions) }),
  };
}

export function quoteRoleName(name: string): string {
  return /^[a-z_][a-z0-9_]*$/.test(name) && name !== "all" ? name : `"${name.replaceAll('"', '""')}"`;
}

/**
 * Returns the entries to write to `pg_ident.conf`. An untrusted entry for a single role is left out if that
 * role is privileged, or if the privileged roles are unknown.
 */
export function identEntriesInForce(
  { identMaps = [], untrusted }: AccessSpec,
  privilegedRoles: PowerfulRoles,
): readonly IdentMap[] {
  return identMaps.filter((entry, index) => {
    if (untrusted?.identMaps.includes(index) !== true || mayMapToSeveralRoles(entry)) return true;
    return privilegedRoles !== null && !Object.hasOwn(privilegedRoles, tokenOf(entry.databaseUser).text);
  });
}
