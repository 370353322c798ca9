/**
 * The part of an adoption's plan that turns the servers' `pg_hba.conf` and `pg_ident.conf` into the cluster's
 * access rules.
 */
import { isSameJson } from "../../base/json-hash.ts";
import { bypassesStoredPassword } from "../hba/access-trust.ts";
import { mayMatchUser } from "../hba/hba-match.ts";
import { type AccessSpec, type HbaRule, IDENT_MAPS_MAX, type IdentMap, RULES_MAX } from "../hba/hba-rule.ts";
import { renderIdentLine, renderRuleLine, tokenOf } from "../hba/hba-text.ts";
import { findDuplicateName } from "../hba/list-edit.ts";
import { findPlainTextRule } from "../hba/plain-text.ts";
import type { ClusterState } from "../state.ts";
import type { AccessFacts } from "./access-facts.ts";
import { type AdoptionInput, standbyHosts } from "./host.ts";
import type { PlannedChange, PlanPart } from "./part.ts";
import { collapseSpaces, displayedRule, type FoundRules, readRules } from "./read-rules.ts";

interface HostRules extends FoundRules {
  readonly name: string;
  readonly access: AccessFacts;
}

/**
 * Plans the access rules. The primary's rules apply on every member, and a rule that only a standby has keeps
 * applying only on that standby.
 */
export function planRules(adoption: AdoptionInput): PlanPart {
  const { state, primary } = adoption;
  const hosts: HostRules[] = [];
  const obstacles: string[] = [];
  for (const { member, facts } of [primary, ...standbyHosts(adoption)]) {
    const { name } = member;
    const { access } = facts;
    if (access === null) continue;
    const parsedRules = readRules(access);
    if (parsedRules.ok) hosts.push({ name, access, ...parsedRules.value });
    else
      obstacles.push(
        ...parsedRules.error.map((fault) => `On ${name}, ${fault}. Correct it, and reload PostgreSQL.`),
      );
  }
  const [primaryRules, ...standbys] = hosts;
  if (primaryRules?.name !== primary.member.name)
    return {
      obstacles: obstacles.length > 0 ? obstacles : ["Its pg_hba.conf rules could not be read. Try again."],
    };
  const { hba, maps, changes } = mergeRules(primaryRules, standbys);
  const adoptedAccess = { hba, ...(maps.length === 0 ? {} : { identMaps: maps }) };
  const access: AccessSpec = { revision: state.generation + 1, ...adoptedAccess };
  const { revision: _, ...accessInSpec } = state.spec.access ?? { revision: 0 };
  return {
    changes: [
      ...replacedRuleChanges(state.spec.access, access),
      ...changes,
      ...hosts.flatMap((host) => [
        ...includedFileChanges(host),
        ...localSuperuserChanges(host),
        ...tlsRuleChanges(host),
      ]),
    ],
    warnings: [...hosts.flatMap(editedFileWarnings), ...adminScopeWarnings(hba)],
    toDo: stepsToRequireTls(state, access),
    obstacles: [...obstacles, ...specObstacles(state, access)],
    spec: (spec) => (isSameJson(accessInSpec, adoptedAccess) ? spec : { ...spec, access }),
  };
}

const ruleKeyOf = (rule: HbaRule) => renderRuleLine(rule);
const displayedMapEntry = (entry: IdentMap) => collapseSpaces(renderIdentLine(entry));

function mergeRules(primary: HostRules, standbys: readonly HostRules[]) {
  const changes: PlannedChange[] = [];
  /**
   * Element i holds the standbys' additional rules that go before the primary's rule i. The last element
   * holds the ones that go at the end.
   */
  const extraRulesByIndex = Array.from({ length: primary.hba.length + 1 }, (): HbaRule[] => []);
  const maps = [...primary.maps];
  for (const [at, standby] of standbys.entries()) {
    const member = standby.name;
    const { extra, lacking } = compareRules(primary.hba, standby.hba);
    for (const { rule, before } of extra) {
      const { name: _, ...nameless } = rule;
      extraRulesByIndex[before]?.push({ ...nameless, members: [member] });
      const after = `${displayedRule(rule)}, with members=${member}`;
      changes.push({
        member,
        subject: "rule",
        before: displayedRule(rule),
        after,
        why: "it applies only to this member",
      });
    }
    const why = "the primary's rules apply on every member";
    for (const rule of lacking)
      changes.push({ member, subject: "rule", before: "not there", after: displayedRule(rule), why });
    // Map entries apply on every member. So a standby's entry is adopted only if every other server that uses
    // the same map already has the entry.
    const others = [primary, ...standbys.filter((_, index) => index !== at)];
    const isHarmlessToOthers = (entry: IdentMap) =>
      others.every((other) => !usesMap(other, entry) || hasEntry(other.maps, entry));
    maps.push(...standby.maps.filter((entry) => !hasEntry(maps, entry) && isHarmlessToOthers(entry)));
  }
  for (const { name: member, maps: standbyMaps, hba } of standbys) {
    const change = { member, subject: "map entry", why: "entries of pg_ident.conf apply on every member" };
    for (const entry of standbyMaps.filter((each) => !hasEntry(maps, each)))
      changes.push({ ...change, before: displayedMapEntry(entry), after: "gone" });
    const rulesInEffect = { hba: [...hba, ...primary.hba] };
    for (const entry of maps.filter((each) => !hasEntry(standbyMaps, each) && usesMap(rulesInEffect, each)))
      changes.push({ ...change, before: "not there", after: displayedMapEntry(entry) });
  }
  const hba = extraRulesByIndex.flatMap((rules, at) => [...rules, ...primary.hba.slice(at, at + 1)]);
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
function compareRules(primary: readonly HbaRule[], standby: readonly HbaRule[]) {
  const keys = primary.map(ruleKeyOf);
  const sharedIndexes = new Set<number>();
  const extraRules: { readonly rule: HbaRule; readonly before: number }[] = [];
  let nextIndex = 0;
  for (const rule of standby) {
    const at = keys.indexOf(ruleKeyOf(rule), nextIndex);
    if (at === -1) extraRules.push({ rule, before: nextIndex });
    else {
      sharedIndexes.add(at);
      nextIndex = at + 1;
    }
  }
  return { extra: extraRules, lacking: primary.filter((_, at) => !sharedIndexes.has(at)) };
}

/**
 * Lists the rules and map entries of the spec that the server's rules replace. An operator or an earlier
 * attempt at adoption has put them there, and they were never in effect on any server.
 */
function replacedRuleChanges(
  accessInSpec: AccessSpec | undefined,
  { hba, identMaps = [] }: AccessSpec,
): PlannedChange[] {
  const retainedKeys = new Set(hba.map(ruleKeyOf));
  const change = {
    member: null,
    after: "gone",
    why: "it was set in the cluster, and the server's rules replace those",
  };
  return [
    ...(accessInSpec?.hba ?? [])
      .filter((rule) => !retainedKeys.has(ruleKeyOf(rule)))
      .map((rule) => ({ ...change, subject: "rule", before: displayedRule(rule) })),
    ...(accessInSpec?.identMaps ?? [])
      .filter((entry) => !hasEntry(identMaps, entry))
      .map((entry) => ({ ...change, subject: "map entry", before: displayedMapEntry(entry) })),
  ];
}

function includedFileChanges({ name, access: { hba, ident } }: HostRules): PlannedChange[] {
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
function localSuperuserChanges({ name, hba, access }: HostRules): PlannedChange[] {
  const rules = hba.filter((rule) => rule.type === "local" && mayMatchUser(rule, "postgres", null));
  const isForPostgres = ({ users }: HbaRule) => users.includes("all") || users.includes("postgres");
  const decidingIndexFor = (database: string) => {
    const at = rules.findIndex((rule) => isForPostgres(rule) && rule.databases.includes(database));
    return at === -1 ? rules.length : at;
  };
  const reachableRules = rules.filter(({ databases }, at) =>
    databases.some((each) => at <= decidingIndexFor(each === "replication" ? each : "all")),
  );
  const users = [...new Set(["root", access.systemUser])].join(" and ");
  return [
    {
      member: name,
      subject: "login of postgres on the Unix socket",
      before: reachableRules.map(displayedRule).join("; ") || "by guacamole's rules",
      after: `the system users ${users} without a password, also for replication, and nobody else`,
      why: "guacamole's own rules come first",
    },
  ];
}

/** Lists the `hostssl` and `hostnossl` rules that match other clients once the server offers TLS. */
function tlsRuleChanges({ name, hba, access }: HostRules): PlannedChange[] {
  if (access.hasTls) return [];
  return hba
    .filter(({ type }) => type === "hostssl" || type === "hostnossl")
    .map((rule) => ({
      member: name,
      subject: "rule",
      before: `${displayedRule(rule)}: ${rule.type === "hostssl" ? "matches nobody" : "matches every client"}`,
      after: `matches the clients that ${rule.type === "hostssl" ? "use" : "do without"} TLS`,
      why: "the server offers TLS from now on, and most clients prefer it",
    }));
}

function editedFileWarnings({ name, access: { hba, ident } }: HostRules): string[] {
  const files = [...new Set([...hba.edited, ...ident.edited])];
  return files.length === 0
    ? []
    : [
        `On ${name}, ${files.join(", ")} changed after PostgreSQL last read its configuration. The cluster gets the rules in the files, which may differ from those in effect: PostgreSQL does not show the loaded rules. To test the files first: SELECT pg_reload_conf()`,
      ];
}

function adminScopeWarnings(hba: readonly HbaRule[]): string[] {
  const methods = [...new Set(hba.filter(bypassesStoredPassword).map(({ method }) => method))];
  return methods.length === 0
    ? []
    : [
        `The adopted rules count as set with the scope admin, so those with ${methods.join(", ")} keep admitting superusers and other privileged roles. Once somebody without that scope changes such a rule, these roles need their password`,
      ];
}

/** Says how to get back the TLS that the cluster has required, if the server's rules are weaker. */
function stepsToRequireTls({ spec, requiresTls }: ClusterState, access: AccessSpec): string[] {
  const rule = requiresTls === undefined ? null : findPlainTextRule({ spec: { ...spec, access } });
  return rule === null
    ? []
    : [
        `The cluster keeps the server's pg_hba.conf rules, so it does not require TLS: ${rule.text}. Once all clients use TLS, run '${rule.command}'`,
      ];
}

/** Returns the reasons why the spec cannot hold these rules. */
function specObstacles({ members }: ClusterState, { hba, identMaps = [] }: AccessSpec): string[] {
  const memberNamesInRules = new Set(hba.flatMap((rule) => rule.members ?? []));
  const unknownNames = [...memberNamesInRules].filter(
    (name) => !members.some((member) => member.name === name),
  );
  const duplicate = findDuplicateName(hba) ?? findDuplicateName(identMaps);
  return [
    ...unknownNames.map(
      (name) =>
        `A comment '# guacamole: members=…' in pg_hba.conf names ${name}, which is not a member. Correct it.`,
    ),
    ...(duplicate === null ? [] : [`Two comments say '# guacamole: name=${duplicate.name}'. Remove one.`]),
    ...(hba.length > RULES_MAX
      ? [`There are ${hba.length} pg_hba.conf rules. Keep ${RULES_MAX} at most.`]
      : []),
    ...(identMaps.length > IDENT_MAPS_MAX
      ? [`pg_ident.conf has ${identMaps.length} entries. Keep ${IDENT_MAPS_MAX} at most.`]
      : []),
  ];
}
