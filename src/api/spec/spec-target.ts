/** Makes a spec of a document: missing sections and masked secrets keep their present values. */
import { hashJson, isSameJson } from "../../base/json-hash.ts";
import { isScramVerifier } from "../../base/scram.ts";
import { type AccessSpec, type HbaRule, SECRET_OPTIONS } from "../../cluster/hba/hba-rule.ts";
import { identityWith } from "../../cluster/identity/identity.ts";
import { textOfValue } from "../../cluster/parameters/parameter-value.ts";
import type { Parameters } from "../../cluster/parameters/parameters.ts";
import { changedLayers } from "../../cluster/parameters/parameters.ts";
import { mergedPasswords } from "../../cluster/roles/check-database.ts";
import type { DatabaseSpec, DeclaredSpec, RoleSettings, RoleSpec } from "../../cluster/roles/declared.ts";
import { databaseSpecOf, roleSpecOf } from "../../cluster/roles/declared.ts";
import { withLogins } from "../../cluster/roles/login-pair.ts";
import { hasMask, MASK, masked, maskedText, RULE_PLACE, unmasked } from "../../cluster/spec/secrets.ts";
import {
  type ClusterSpec,
  postgresWithoutDefaults,
  quorumWithoutDefaults,
  type ReplicationSpec,
  replicationWithoutDefaults,
} from "../../cluster/spec/spec.ts";
import { type ClusterState, leaseMsOf } from "../../cluster/state.ts";
import { changedBreakGlass } from "../failover/policy-checks.ts";
import { canonicalMaps, canonicalRules } from "../hba/requested-rules.ts";
import { accessOf } from "../hba/validate-rules.ts";
import { type Caller, mayDo } from "../http/access.ts";
import { ApiProblem } from "../http/problem.ts";
import { clientCertificatesFrom } from "../identity/client-certificate-routes.ts";
import { providersFrom } from "../identity/identity-routes.ts";
import { hiddenFrom } from "../parameters/hidden-from.ts";
import { parseChange } from "../parameters/requested-parameters.ts";
import { requestedDelays } from "../replication/replication-checks.ts";
import { databaseFieldsOf } from "../roles/database-requests.ts";
import { invalidSpec } from "../roles/declare.ts";
import { roleFieldsOf } from "../roles/role-requests.ts";
import { describeSpec, type SpecBody } from "./spec-body.ts";

/**
 * Sections that are the same as in the last read keep their very object.
 *
 * @throws {ApiProblem} 422 for invalid values, and for a mask without a present value.
 */
export function targetOf(state: ClusterState, caller: Caller, body: SpecBody): ClusterSpec {
  const { spec } = state;
  const shown = describeSpec(state, spec, hiddenFrom(caller));
  const isSaid = (key: keyof SpecBody) => body[key] !== undefined && !isSameJson(body[key], shown[key]);
  return {
    durability: isSaid("durability") ? durabilityOf(body, spec) : spec.durability,
    timing: isSaid("timing") ? timingOf(state, body) : spec.timing,
    ...section("consensus", isSaid("consensus") ? body.consensus : spec.consensus),
    ...section("failover", isSaid("failover") ? body.failover : spec.failover),
    ...section("postgres", isSaid("postgres") ? postgresOf(state, body) : spec.postgres),
    ...section(
      "replication",
      isSaid("replication")
        ? body.replication && replicationWithoutDefaults(replicationFrom(body.replication))
        : spec.replication,
    ),
    ...section("access", isSaid("access") ? requestedAccess(state, body) : spec.access),
    ...section("declared", isSaid("declared") ? declaredOf(state, caller, body) : spec.declared),
    ...section(
      "breakGlass",
      isSaid("breakGlass") ? body.breakGlass && changedBreakGlass(spec, body.breakGlass) : spec.breakGlass,
    ),
    ...section(
      "identity",
      isSaid("identity") ? body.identity && requestedIdentity(body.identity) : spec.identity,
    ),
  };
}

function replicationFrom(sent: NonNullable<SpecBody["replication"]>): ReplicationSpec {
  const { delays, ...others } = sent;
  return { ...others, ...(delays === undefined ? {} : { delays: requestedDelays(delays) }) };
}

function requestedIdentity({
  providers,
  clientCertificates,
}: NonNullable<SpecBody["identity"]>): ClusterSpec["identity"] | null {
  return identityWith(
    providersFrom(providers),
    clientCertificates === undefined ? undefined : clientCertificatesFrom(clientCertificates),
  );
}

/**
 * An earlier version, but with the present logins of rotated roles: a rollback must not bring back an expired
 * password.
 */
export function targetOfVersion({ spec }: ClusterState, { declared, ...rest }: ClusterSpec): ClusterSpec {
  if (declared?.roles === undefined) return declared === undefined ? rest : { ...rest, declared };
  const roles = Object.entries(declared.roles).map(([name, role]) => {
    const said = withLogins(roleSpecOf(spec.declared, name), role);
    return [name, { ...said, since: role.since }] as const;
  });
  return { ...rest, declared: { ...declared, roles: Object.fromEntries(roles) } };
}

/** Null or undefined stands for the default, which is not stored. */
function section<Key extends keyof ClusterSpec>(
  key: Key,
  value: ClusterSpec[Key] | null | undefined,
): { readonly [K in Key]?: NonNullable<ClusterSpec[Key]> } {
  return (value == null ? {} : { [key]: value }) as { readonly [K in Key]?: NonNullable<ClusterSpec[Key]> };
}

function durabilityOf({ durability }: SpecBody, spec: ClusterSpec): ClusterSpec["durability"] {
  if (durability === undefined) return spec.durability;
  return durability.mode === "async" ? durability : quorumWithoutDefaults(durability);
}

function timingOf(state: ClusterState, { timing }: SpecBody): ClusterSpec["timing"] {
  const { spec } = state;
  if (timing === undefined) return spec.timing;
  const { leaseMs, ...rest } = timing;
  const follows = leaseMsOf({ ...state, spec: { ...spec, timing: rest } });
  const isShownOnly = spec.timing.leaseMs === undefined && leaseMs === follows;
  return leaseMs === undefined || isShownOnly ? rest : { ...rest, leaseMs };
}

function postgresOf(state: ClusterState, { postgres }: SpecBody): ClusterSpec["postgres"] {
  const said = parseChange(state, postgres?.parameters ?? {});
  const present = state.spec.postgres?.parameters ?? {};
  const ids = state.members.map(({ id }) => id);
  const members = Object.entries(said.members ?? {}).map(
    ([id, values]) =>
      [id, meantValues(values, present.members?.[id as keyof typeof present.members])] as const,
  );
  const parameters = changedLayers(
    {},
    {
      cluster: meantValues(said.cluster, present.cluster),
      primary: meantValues(said.primary, present.primary),
      standby: meantValues(said.standby, present.standby),
      members: Object.fromEntries(members),
    },
    ids,
  );
  return postgresWithoutDefaults(parameters, postgres?.drift) ?? undefined;
}

function meantValues(
  said: Readonly<Record<string, string | null>> = {},
  present: Parameters | undefined,
): Readonly<Record<string, string | null>> {
  return Object.fromEntries(
    Object.entries(said).map(([name, value]) => [
      name,
      value === null ? null : meant(name, value, own(present, name)),
    ]),
  );
}

function requestedAccess(state: ClusterState, { access }: SpecBody): AccessSpec | null {
  if (access == null) return null;
  const present = state.spec.access;
  const hba = unmaskedRules(canonicalRules(access.rules, "access.rules"), present?.hba ?? []);
  const maps = canonicalMaps(access.identMaps ?? [], "access.identMaps");
  const said = accessOf(state, hba, maps);
  const { untrusted: _, ...before } = { ...present, revision: said.revision };
  return present !== undefined && hashJson(before) === hashJson(said) ? present : said;
}

/**
 * Finds the secrets for masked rules: a rule keeps its secret if it is the same except for name and comment, in any
 * order.
 */
function unmaskedRules(rules: readonly HbaRule[], present: readonly HbaRule[]): readonly HbaRule[] {
  const shown = present.map((rule) => ({ rule, key: keyOf(masked(rule, RULE_PLACE) as HbaRule) }));
  return rules.map((rule, index) => {
    const hidden = Object.entries({ ...rule.options, comment: rule.comment ?? "" }).find(([name, value]) =>
      SECRET_OPTIONS.has(name) ? value === MASK : hasMask(value),
    );
    if (hidden === undefined) return rule;
    const key = keyOf(rule);
    const found = shown.filter((each) => each.key === key).map((each) => each.rule);
    const [first] = found;
    const isClear = found.every(({ options }) => hashJson(options) === hashJson(first?.options));
    if (first === undefined || !isClear) throw maskOfNothing(`access.rules.${index + 1}.${hidden[0]}`);
    const told = found.find(({ comment = "" }) => maskedText(comment) === (rule.comment ?? ""));
    const comment = told?.comment ?? rule.comment;
    if (comment !== undefined && hasMask(comment)) throw maskOfNothing(`access.rules.${index + 1}.comment`);
    return {
      ...rule,
      ...(first.options === undefined ? {} : { options: first.options }),
      ...(comment === undefined ? {} : { comment }),
    };
  });
}

function keyOf({ comment: _, name: __, ...rule }: HbaRule): string {
  return hashJson(rule);
}

function declaredOf(state: ClusterState, caller: Caller, { declared }: SpecBody): DeclaredSpec | null {
  if (declared == null) return null;
  const present = state.spec.declared;
  const since = state.generation + 1;
  const trust = mayDo(caller.scopes, "admin") ? { isTrusted: true as const } : {};
  const roles = Object.entries(declared.roles ?? {}).map(([name, request]) => {
    const before = roleSpecOf(present, name);
    const { password } = request;
    const spec = {
      ...roleFieldsOf(name, request),
      ...(request.settings === undefined ? {} : { settings: settingsOf(request, before) }),
      ...(request.databaseSettings === undefined ? {} : { databaseSettings: inDatabases(request, before) }),
      ...(password === undefined ? {} : { password: verifierOf(name, password, before) }),
    };
    return [name, sameOr(before, { since, ...trust, ...withLogins(before, spec) })] as const;
  });
  const databases = Object.entries(declared.databases ?? {}).map(([name, request]) => {
    const before = databaseSpecOf(present, name);
    const spec = {
      ...databaseFieldsOf(request),
      ...(request.subscriptions === undefined
        ? {}
        : {
            subscriptions: mergedPasswords(
              before?.subscriptions,
              withoutPasswords(name, request.subscriptions),
            ),
          }),
      ...(request.settings === undefined ? {} : { settings: settingsOf(request, before) }),
    };
    return [name, sameOr(before, { since, ...trust, ...spec })] as const;
  });
  return {
    revision: since,
    ...(declared.drift === "report" ? { drift: "report" as const } : {}),
    ...(roles.length === 0 ? {} : { roles: Object.fromEntries(roles) }),
    ...(databases.length === 0 ? {} : { databases: Object.fromEntries(databases) }),
  };
}

/** An unchanged declaration keeps its author and version, so it needs no new permission. */
function sameOr<Spec extends RoleSpec | DatabaseSpec>(before: Spec | null, spec: Spec): Spec {
  const said = ({ since: _, isTrusted: __, ...rest }: Spec) => rest;
  return before !== null && isSameJson(said(before), said(spec)) ? before : spec;
}

/** A spec file is often in git, so it must not contain passwords. */
function verifierOf(name: string, password: string | null, before: RoleSpec | null): string | null {
  if (password === null || isScramVerifier(password)) return password;
  if (password !== MASK)
    throw invalidSpec(
      "role",
      name,
      "a file cannot contain a password: use *** for the current one, or a SCRAM-SHA-256 verifier; 'guacamole role password' sets one",
    );
  if (typeof before?.password === "string") return before.password;
  throw maskOfNothing(`declared.roles.${name.slice(0, 80)}.password`);
}

type Subscriptions = NonNullable<DatabaseSpec["subscriptions"]>;

/** The same goes for publishers' passwords. */
function withoutPasswords(database: string, subscriptions: Subscriptions): Subscriptions {
  const open = Object.entries(subscriptions).find(
    ([, each]) => each?.password !== undefined && each.password !== MASK,
  );
  if (open === undefined) return subscriptions;
  throw invalidSpec(
    "database",
    database,
    `subscriptions: ${open[0]}: a file cannot contain a password: use *** for the current one; 'guacamole subscription password' sets one`,
  );
}

type Settings = Readonly<Record<string, string | number | boolean | null>>;

function settingsOf(
  { settings }: { readonly settings?: Settings },
  before: { readonly settings?: RoleSettings } | null,
) {
  return meantSettings(settings ?? {}, before?.settings);
}

function inDatabases(
  { databaseSettings = {} }: { readonly databaseSettings?: Readonly<Record<string, Settings>> },
  before: RoleSpec | null,
) {
  const present = before?.databaseSettings;
  return Object.fromEntries(
    Object.entries(databaseSettings).map(([database, settings]) => {
      const known = present !== undefined && Object.hasOwn(present, database) ? present[database] : undefined;
      return [database, meantSettings(settings, known)] as const;
    }),
  );
}

function meantSettings(said: Settings, present: RoleSettings | undefined): RoleSettings {
  return Object.fromEntries(
    Object.entries(said).map(([name, value]) => {
      if (value === null) return [name, null] as const;
      return [name, meant(name, textOfValue(value), own(present, name) ?? undefined)] as const;
    }),
  );
}

function meant(name: string, given: string, present: string | undefined): string {
  const value = unmasked(name, given, present);
  if (value !== null) return value;
  throw maskOfNothing(name);
}

function maskOfNothing(field: string): ApiProblem {
  return new ApiProblem({
    status: 422,
    code: "invalid-request",
    detail: `${field}: the secret is masked, and the cluster has none here that it could keep. Nothing was changed.`,
    hint: "Write the secret itself, or remove the value.",
    errors: [{ field, message: "*** stands for the current value, and there is none" }],
  });
}

/** The name comes from the request, and may be `constructor`. */
function own<V>(values: Readonly<Record<string, V>> | undefined, name: string): V | undefined {
  return values !== undefined && Object.hasOwn(values, name) ? values[name] : undefined;
}
