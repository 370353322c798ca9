/**
 * Limits rules for connections by the scope of their author. Without `admin` an author decides who can connect, but
 * nobody gets the rights of a superuser that way: such rules let powerful roles in only with their PostgreSQL
 * password.
 */
import { containsNetwork, parseIpNetwork } from "../../base/ip-network.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { PowerfulRoles } from "../roles/declared.ts";
import { mayBeUser } from "./hba-match.ts";
import type { AccessSpec, HbaRule, IdentMap } from "./hba-rule.ts";
import { renderIdentLine, renderRuleLine, tokenOf } from "./hba-text.ts";

/** Methods that check a secret which PostgreSQL stores. */
const PASSWORD_METHODS: ReadonlySet<string> = new Set(["scram-sha-256", "md5", "password"]);

/**
 * Whether something other than PostgreSQL proves the user's identity. A certificate without a map was issued by the
 * cluster's CA, which needs `admin` for powerful roles.
 */
export function isVouchedFor({ method, options }: HbaRule): boolean {
  if (method === "cert") return options?.["map"] !== undefined;
  return method !== "reject" && !PASSWORD_METHODS.has(method);
}

/** Adds the notes of which rules were set without `admin`. Unchanged rules keep their notes. */
export function withTrust(
  present: AccessSpec | undefined,
  wanted: AccessSpec,
  isTrusted: boolean,
): AccessSpec {
  const { untrusted: said, ...rest } = wanted;
  const hba = untrustedIn(
    { items: present?.hba ?? [], untrusted: present?.untrusted?.hba ?? [] },
    { items: wanted.hba, untrusted: said?.hba ?? [] },
    keyOfRule,
    isTrusted,
  );
  const identMaps = untrustedIn(
    { items: present?.identMaps ?? [], untrusted: present?.untrusted?.identMaps ?? [] },
    { items: wanted.identMaps ?? [], untrusted: said?.identMaps ?? [] },
    renderIdentLine,
    isTrusted,
  );
  return hba.length + identMaps.length === 0 ? rest : { ...rest, untrusted: { hba, identMaps } };
}

interface Said<Item> {
  readonly items: readonly Item[];
  readonly untrusted: readonly number[];
}

function untrustedIn<Item>(
  present: Said<Item>,
  wanted: Said<Item>,
  keyOf: (item: Item) => string,
  isTrusted: boolean,
): readonly number[] {
  const [trusted, untrusted] = [new Set<string>(), new Set<string>()];
  for (const [index, item] of present.items.entries())
    (present.untrusted.includes(index) ? untrusted : trusted).add(keyOf(item));
  return wanted.items.flatMap((item, index) => {
    const key = keyOf(item);
    if (trusted.has(key)) return [];
    const isNew = !untrusted.has(key);
    return isNew && isTrusted && !wanted.untrusted.includes(index) ? [] : [index];
  });
}

/** The effective part of a rule, without name and comment. */
function keyOfRule(rule: HbaRule): string {
  const { roles = [], members = [] } = rule;
  return `${renderRuleLine(rule)} ${roles.join()} ${members.join()}`;
}

/** A rule that would let in more powerful roles than before. */
export interface Exposure {
  /** The rule's number, from 1. */
  readonly rule: number;
  /** What prevents that now. */
  readonly cause: string;
}

/**
 * Checks whether a change without `admin` makes a rule that was set with `admin` let in more powerful roles: because
 * an earlier rule is removed, or because its map leads to them.
 *
 * @param wanted the new rules with their notes (`withTrust`).
 */
export function checkExposure(
  present: AccessSpec | undefined,
  wanted: AccessSpec,
  powerful: PowerfulRoles,
): Result<null, Exposure> {
  const kept = wanted.hba.map(keyOfRule);
  const before = (present?.hba ?? []).map((rule, index) => ({ rule, index, key: keyOfRule(rule) }));
  const isTrusted = (untrusted: readonly number[] | undefined, index: number) =>
    untrusted?.includes(index) !== true;
  for (const [index, rule] of wanted.hba.entries()) {
    if (!isVouchedFor(rule) || !isTrusted(wanted.untrusted?.hba, index)) continue;
    const concerned = namesOf(rule, powerful);
    if (concerned?.length === 0) continue;
    const at = before.findIndex(({ key }) => key === kept[index]);
    const gone = before
      .slice(0, Math.max(0, at))
      .find(
        (earlier) =>
          isTrusted(present?.untrusted?.hba, earlier.index) &&
          !kept.slice(0, index).includes(earlier.key) &&
          mayMeetSame(earlier.rule, rule) &&
          (concerned === null || concerned.some((name) => isMeant(earlier.rule, name, powerful))),
      );
    if (gone !== undefined)
      return err({ rule: index + 1, cause: `the present rule ${gone.index + 1} no longer comes before it` });
    const entry = (wanted.identMaps ?? []).findIndex(
      (each, place) =>
        !isTrusted(wanted.untrusted?.identMaps, place) &&
        isOfRule(each, rule) &&
        isPattern(each) &&
        !(present?.identMaps ?? []).some((old) => renderIdentLine(old) === renderIdentLine(each)),
    );
    if (entry !== -1) return err({ rule: index + 1, cause: `entry ${entry + 1} of its map is new` });
  }
  return ok(null);
}

/** The powerful roles that a rule matches. Null: it may match any of them. */
function namesOf(rule: HbaRule, powerful: PowerfulRoles): readonly string[] | null {
  return powerful === null ? null : Object.keys(powerful).filter((name) => isMeant(rule, name, powerful));
}

function isMeant(rule: HbaRule, name: string, powerful: PowerfulRoles): boolean {
  return mayBeUser(rule, name, powerful?.[name] ?? null);
}

/** Whether some connection could match both rules. */
function mayMeetSame(a: HbaRule, b: HbaRule): boolean {
  if ((a.type === "local") !== (b.type === "local")) return false;
  const databases = a.databases.some((one) => b.databases.some((other) => mayBeSameDatabase(one, other)));
  const [from, to] = [parseIpNetwork(a.address ?? ""), parseIpNetwork(b.address ?? "")];
  const isApart =
    from.ok && to.ok && !containsNetwork(from.value, to.value) && !containsNetwork(to.value, from.value);
  return databases && !isApart;
}

function mayBeSameDatabase(one: string, other: string): boolean {
  if (one === other) return true;
  if (one === "replication" || other === "replication") return false;
  const isOne = (name: string) => !["all", "sameuser", "samerole"].includes(name) && !name.startsWith("/");
  return !isOne(one) || !isOne(other);
}

function isOfRule({ map }: IdentMap, { options }: HbaRule): boolean {
  return options?.["map"] !== undefined && tokenOf(map).text === options["map"];
}

/** The entry may match several roles. */
function isPattern({ databaseUser }: IdentMap): boolean {
  const { text, isQuoted } = tokenOf(databaseUser);
  return (
    text.includes("\\1") || text.startsWith("/") || (!isQuoted && (text === "all" || text.startsWith("+")))
  );
}

/** A rule as PostgreSQL gets it, with the index of the configured rule. */
export interface RuleInForce {
  readonly rule: HbaRule;
  readonly index: number;
  /** Added by guacamole: powerful roles match this rule instead of the next one. */
  readonly isApart: boolean;
}

const WHY_APART =
  "The next rule was set without the scope 'admin', so it does not apply to superusers and similar roles.";

/**
 * The rules for PostgreSQL. Before a rule that would let powerful roles in too easily, there is one that requires
 * their password.
 */
export function rulesInForce(access: AccessSpec, powerful: PowerfulRoles): readonly RuleInForce[] {
  const isLimited = limitedIn(access);
  return access.hba.flatMap((rule, index): readonly RuleInForce[] => {
    const said = { rule, index, isApart: false };
    if (!isVouchedFor(rule) || !isLimited(rule, index)) return [said];
    if (powerful === null) return [{ ...said, rule: byPassword(rule) }];
    const names = namesOf(rule, powerful) ?? [];
    if (names.length === 0) return [said];
    const isAll = rule.users.includes("all");
    // `+role` also matches roles that become members later.
    const users = names.map((name) => (isAll || name.startsWith("/") ? `+${quoted(name)}` : quoted(name)));
    const { name: _, ...nameless } = byPassword(rule);
    return [{ rule: { ...nameless, users, comment: WHY_APART }, index, isApart: true }, said];
  });
}

/** Whether a rule must not let powerful roles in without their password. */
function limitedIn({ identMaps = [], untrusted }: AccessSpec): (rule: HbaRule, index: number) => boolean {
  if (untrusted === undefined) return () => false;
  const open = identMaps.filter((entry, index) => untrusted.identMaps.includes(index) && isPattern(entry));
  return (rule, index) => untrusted.hba.includes(index) || open.some((entry) => isOfRule(entry, rule));
}

/**
 * Rules that match powerful roles and do not check a PostgreSQL password. `isApart`: those roles match an added rule
 * instead.
 */
export function letInOtherwise(
  access: AccessSpec,
  powerful: NonNullable<PowerfulRoles>,
): readonly { readonly index: number; readonly names: readonly string[]; readonly isApart: boolean }[] {
  const isLimited = limitedIn(access);
  return access.hba.flatMap((rule, index) => {
    // PostgreSQL's predefined roles cannot log in.
    const names = (namesOf(rule, powerful) ?? []).filter((name) => !name.startsWith("pg_"));
    return isVouchedFor(rule) && names.length > 0 ? [{ index, names, isApart: isLimited(rule, index) }] : [];
  });
}

function byPassword({ options = {}, ...rule }: HbaRule): HbaRule {
  const kept = Object.entries(options).filter(([name]) => name === "clientcert" || name === "clientname");
  return {
    ...rule,
    method: "scram-sha-256",
    ...(kept.length === 0 ? {} : { options: Object.fromEntries(kept) }),
  };
}

function quoted(name: string): string {
  return /^[a-z_][a-z0-9_]*$/.test(name) && name !== "all" ? name : `"${name.replaceAll('"', '""')}"`;
}

/** The map entries for PostgreSQL, without those that were set without `admin` and lead to a powerful role. */
export function entriesInForce(
  { identMaps = [], untrusted }: AccessSpec,
  powerful: PowerfulRoles,
): readonly IdentMap[] {
  return identMaps.filter((entry, index) => {
    if (untrusted?.identMaps.includes(index) !== true || isPattern(entry)) return true;
    return powerful !== null && !Object.hasOwn(powerful, tokenOf(entry.databaseUser).text);
  });
}
