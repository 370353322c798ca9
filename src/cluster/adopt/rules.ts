/**
 * The part of an adoption's plan that turns the servers' `pg_hba.conf` and `pg_ident.conf` into the cluster's
 * access rules.
 */
import { isSameJson } from "../../base/json-hash.ts";
import { isVouchedFor } from "../hba/access-trust.ts";
import { mayBeUser } from "../hba/hba-match.ts";
import { type AccessSpec, type HbaRule, IDENT_MAPS_MAX, type IdentMap, RULES_MAX } from "../hba/hba-rule.ts";
import { renderIdentLine, renderRuleLine, tokenOf } from "../hba/hba-text.ts";
import { sameName } from "../hba/list-edit.ts";
import type { ClusterState } from "../state.ts";
import type { AccessFacts } from "./access-facts.ts";
import { standbyHosts, type Takeover } from "./host.ts";
import type { PlannedChange, PlanPart } from "./part.ts";
import { type FoundRules, readRules, shownLine, shownRule } from "./read-rules.ts";

interface ReadHost extends FoundRules {
  readonly name: string;
  readonly access: AccessFacts;
}

/**
 * Plans the access rules. The primary's rules apply on every member, and a rule that only a standby has keeps
 * applying only on that standby.
 */
export function planRules(takeover: Takeover): PlanPart {
  const { state, primary } = takeover;
  const hosts: ReadHost[] = [];
  const obstacles: string[] = [];
  for (const { member, facts } of [primary, ...standbyHosts(takeover)]) {
    const { name } = member;
    const { access } = facts;
    if (access === null) continue;
    const read = readRules(access);
    if (read.ok) hosts.push({ name, access, ...read.value });
    else
      obstacles.push(
        ...read.error.map((fault) => `On ${name}, ${fault}. Correct it, and reload PostgreSQL.`),
      );
  }
  const [first, ...standbys] = hosts;
  if (first?.name !== primary.member.name)
    return {
      obstacles: obstacles.length > 0 ? obstacles : ["Its pg_hba.conf rules could not be read. Try again."],
    };
  const { hba, maps, changes } = merged(first, standbys);
  const wanted = { hba, ...(maps.length === 0 ? {} : { identMaps: maps }) };
  const access: AccessSpec = { revision: state.generation + 1, ...wanted };
  const { revision: _, ...present } = state.spec.access ?? { revision: 0 };
  return {
    changes: [
      ...replaced(state.spec.access, access),
      ...changes,
      ...hosts.flatMap((host) => [...includedFiles(host), ...localSuperuser(host), ...switchedByTls(host)]),
    ],
    warnings: [...hosts.flatMap(notLoaded), ...ofScopes(hba)],
    obstacles: [...obstacles, ...whyNotStored(state, access)],
    spec: (spec) => (isSameJson(present, wanted) ? spec : { ...spec, access }),
  };
}

const keyOf = (rule: HbaRule) => renderRuleLine(rule);
const shownEntry = (entry: IdentMap) => shownLine(renderIdentLine(entry));

function merged(primary: ReadHost, standbys: readonly ReadHost[]) {
  const changes: PlannedChange[] = [];
  /**
   * Element i holds the standbys' additional rules that go before the primary's rule i. The last element
   * holds the ones that go at the end.
   */
  const own = Array.from({ length: primary.hba.length + 1 }, (): HbaRule[] => []);
  const maps = [...primary.maps];
  for (const [at, standby] of standbys.entries()) {
    const member = standby.name;
    const { extra, lacking } = compared(primary.hba, standby.hba);
    for (const { rule, before } of extra) {
      const { name: _, ...nameless } = rule;
      own[before]?.push({ ...nameless, members: [member] });
      const after = `${shownRule(rule)}, with members=${member}`;
      changes.push({
        member,
        subject: "rule",
        before: shownRule(rule),
        after,
        why: "it applies only to this member",
      });
    }
    const why = "the primary's rules apply on every member";
    for (const rule of lacking)
      changes.push({ member, subject: "rule", before: "not there", after: shownRule(rule), why });
    // Map entries apply on every member. So a standby's entry is adopted only if every other server that uses
    // the same map already has the entry.
    const others = [primary, ...standbys.filter((_, index) => index !== at)];
    const isPrivate = (entry: IdentMap) =>
      others.every((other) => !usesMap(other, entry) || hasEntry(other.maps, entry));
    maps.push(...standby.maps.filter((entry) => !hasEntry(maps, entry) && isPrivate(entry)));
  }
  for (const { name: member, maps: its, hba } of standbys) {
    const change = { member, subject: "map entry", why: "entries of pg_ident.conf apply on every member" };
    for (const entry of its.filter((each) => !hasEntry(maps, each)))
      changes.push({ ...change, before: shownEntry(entry), after: "gone" });
    const inForce = { hba: [...hba, ...primary.hba] };
    for (const entry of maps.filter((each) => !hasEntry(its, each) && usesMap(inForce, each)))
      changes.push({ ...change, before: "not there", after: shownEntry(entry) });
  }
  const hba = own.flatMap((rules, at) => [...rules, ...primary.hba.slice(at, at + 1)]);
  return { hba, maps, changes };
}

function hasEntry(maps: readonly IdentMap[], entry: IdentMap): boolean {
  return maps.some((each) => renderIdentLine(each) === renderIdentLine(entry));
}

function usesMap({ hba }: Pick<FoundRules, "hba">, { map }: IdentMap): boolean {
  return hba.some(({ options }) => options?.["map"] === tokenOf(map).text);
}

/**
 * Returns the rules that only the standby has, each with the index of the primary's rule that it goes before,
 * and the primary's rules that the standby lacks. The first matching rule decides a login, so the standby's
 * rules keep their order, and each additional rule goes as early as possible: before the rules that the
 * standby gets from the primary.
 */
function compared(primary: readonly HbaRule[], standby: readonly HbaRule[]) {
  const keys = primary.map(keyOf);
  const shared = new Set<number>();
  const extra: { readonly rule: HbaRule; readonly before: number }[] = [];
  let next = 0;
  for (const rule of standby) {
    const at = keys.indexOf(keyOf(rule), next);
    if (at === -1) extra.push({ rule, before: next });
    else {
      shared.add(at);
      next = at + 1;
    }
  }
  return { extra, lacking: primary.filter((_, at) => !shared.has(at)) };
}

/**
 * Lists the rules and map entries of the spec that the server's rules replace. An operator or an earlier
 * attempt at adoption has put them there, and they were never in effect on any server.
 */
function replaced(present: AccessSpec | undefined, { hba, identMaps = [] }: AccessSpec): PlannedChange[] {
  const kept = new Set(hba.map(keyOf));
  const change = {
    member: null,
    after: "gone",
    why: "it was set in the cluster, and the server's rules replace those",
  };
  return [
    ...(present?.hba ?? [])
      .filter((rule) => !kept.has(keyOf(rule)))
      .map((rule) => ({ ...change, subject: "rule", before: shownRule(rule) })),
    ...(present?.identMaps ?? [])
      .filter((entry) => !hasEntry(identMaps, entry))
      .map((entry) => ({ ...change, subject: "map entry", before: shownEntry(entry) })),
  ];
}

function includedFiles({ name, access: { hba, ident } }: ReadHost): PlannedChange[] {
  return [...new Set([...hba.included, ...ident.included])].map((file) => ({
    member: name,
    subject: file,
    before: "included by pg_hba.conf or pg_ident.conf",
    after: "not read",
    why: "its current contents are written into the cluster's rules",
  }));
}

/**
 * Lists how the login of `postgres` on the Unix socket changes. guacamole's own rules come first, and decide
 * every such login.
 */
function localSuperuser({ name, hba, access }: ReadHost): PlannedChange[] {
  const rules = hba.filter((rule) => rule.type === "local" && mayBeUser(rule, "postgres", null));
  const isForAny = ({ users }: HbaRule) => users.includes("all") || users.includes("postgres");
  const lastFor = (database: string) => {
    const at = rules.findIndex((rule) => isForAny(rule) && rule.databases.includes(database));
    return at === -1 ? rules.length : at;
  };
  const reached = rules.filter(({ databases }, at) =>
    databases.some((each) => at <= lastFor(each === "replication" ? each : "all")),
  );
  const users = [...new Set(["root", access.systemUser])].join(" and ");
  return [
    {
      member: name,
      subject: "login of postgres on the Unix socket",
      before: reached.map(shownRule).join("; ") || "by guacamole's rules",
      after: `the system users ${users} without a password, also for replication, and nobody else`,
      why: "guacamole's own rules come first",
    },
  ];
}

/** Lists the `hostssl` and `hostnossl` rules that match other clients once the server offers TLS. */
function switchedByTls({ name, hba, access }: ReadHost): PlannedChange[] {
  if (access.hasTls) return [];
  return hba
    .filter(({ type }) => type === "hostssl" || type === "hostnossl")
    .map((rule) => ({
      member: name,
      subject: "rule",
      before: `${shownRule(rule)}: ${rule.type === "hostssl" ? "matches nobody" : "matches every client"}`,
      after: `matches the clients that ${rule.type === "hostssl" ? "use" : "do without"} TLS`,
      why: "the server offers TLS from now on, and most clients prefer it",
    }));
}

function notLoaded({ name, access: { hba, ident } }: ReadHost): string[] {
  const files = [...new Set([...hba.edited, ...ident.edited])];
  return files.length === 0
    ? []
    : [
        `On ${name}, ${files.join(", ")} changed after PostgreSQL last read its configuration. The cluster gets the rules in the files, which may differ from those in effect: PostgreSQL does not show the loaded rules. To test the files first: SELECT pg_reload_conf()`,
      ];
}

function ofScopes(hba: readonly HbaRule[]): string[] {
  const methods = [...new Set(hba.filter(isVouchedFor).map(({ method }) => method))];
  return methods.length === 0
    ? []
    : [
        `The adopted rules count as set with the scope admin, so those with ${methods.join(", ")} keep admitting superusers and other privileged roles. Once somebody without that scope changes such a rule, these roles need their password`,
      ];
}

/** Returns the reasons why the spec cannot hold these rules. */
function whyNotStored({ members }: ClusterState, { hba, identMaps = [] }: AccessSpec): string[] {
  const named = new Set(hba.flatMap((rule) => rule.members ?? []));
  const strangers = [...named].filter((name) => !members.some((member) => member.name === name));
  const twice = sameName(hba) ?? sameName(identMaps);
  return [
    ...strangers.map(
      (name) =>
        `A comment '# guacamole: members=…' in pg_hba.conf names ${name}, which is not a member. Correct it.`,
    ),
    ...(twice === null ? [] : [`Two comments say '# guacamole: name=${twice.name}'. Remove one.`]),
    ...(hba.length > RULES_MAX
      ? [`There are ${hba.length} pg_hba.conf rules. Keep ${RULES_MAX} at most.`]
      : []),
    ...(identMaps.length > IDENT_MAPS_MAX
      ? [`pg_ident.conf has ${identMaps.length} entries. Keep ${IDENT_MAPS_MAX} at most.`]
      : []),
  ];
}
