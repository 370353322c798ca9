/**
 * Defines the `pg_hba.conf` rules that guacamole itself needs, and the default rules that apply if the spec
 * has none. It also selects the configured rules for each member.
 */

import type { AccessLines } from "../managed-settings.ts";
import { POOLER_DATABASE, POOLER_ROLE } from "../pooler/pooler-access.ts";
import { BREAK_GLASS_GROUP, BREAK_GLASS_PREFIX } from "../roles/break-glass.ts";
import type { PowerfulRoles } from "../roles/declared.ts";
import { LINK_ROLE } from "../site/link.ts";
import type { ClusterState } from "../state.ts";
import { identEntriesInForce, type RuleInForce, rulesInForce } from "./access-trust.ts";
import { type AccessSpec, type HbaRole, type HbaRule, isForMember } from "./hba-rule.ts";
import { renderIdentLine, renderRule } from "./hba-text.ts";

/** The role with which members connect to each other's servers, authenticated by their certificates. */
export const REPLICATION_ROLE = "guacamole_replicator";

const SUPERUSER_MAP = { map: "guacamole" };
const MEMBER_MAP = { map: "guacamole_members" };

function rule(
  type: HbaRule["type"],
  databases: string | readonly string[],
  user: string,
  method: string,
  options?: HbaRule["options"],
  clientAddress = "all",
): HbaRule {
  const address = type === "local" ? {} : { address: clientAddress };
  const optionsField = options === undefined ? {} : { options };
  return { type, databases: [databases].flat(), users: [user], ...address, method, ...optionsField };
}

/**
 * The databases to which `pg_rewind` may connect to read files. It uses the first one that accepts the
 * connection.
 */
export const REWIND_DATABASES = ["postgres", "template1"] as const;

/**
 * guacamole's own rules. They come first, so that no configured rule can lock members out:
 * - The superuser logs in over the Unix socket.
 * - The members' role logs in over the Unix socket too, which the local member needs if the superuser is
 *   locked out.
 * - Other members log in with that role by certificate.
 * - Every other network connection with that role is rejected.
 */
export const INTERNAL_RULES: readonly HbaRule[] = [
  rule("local", "all", "postgres", "peer", SUPERUSER_MAP),
  rule("local", "replication", "postgres", "peer", SUPERUSER_MAP),
  rule("local", "all", REPLICATION_ROLE, "peer", SUPERUSER_MAP),
  rule("local", "replication", REPLICATION_ROLE, "peer", SUPERUSER_MAP),
  rule("hostssl", "replication", REPLICATION_ROLE, "cert", MEMBER_MAP),
  rule("hostssl", REWIND_DATABASES, REPLICATION_ROLE, "cert", MEMBER_MAP),
  rule("host", "all", REPLICATION_ROLE, "reject"),
  rule("host", "replication", REPLICATION_ROLE, "reject"),
];

/**
 * The variant of `INTERNAL_RULES` for a server that may trust other CAs. Another CA could sign a certificate with
 * a member's name, so members need a password too. The certificate is still required, because a failover
 * stops a standby from receiving WAL by removing its WAL receiver's key.
 */
const INTERNAL_RULES_WITH_PASSWORD: readonly HbaRule[] = INTERNAL_RULES.map((each) =>
  each.method === "cert" ? { ...each, method: "scram-sha-256", options: { clientcert: "verify-ca" } } : each,
);

/**
 * The rules for the poolers' role. That role can read password hashes, so it needs both its certificate and
 * its password.
 */
const POOLER_RULES: readonly HbaRule[] = [
  rule("hostssl", POOLER_DATABASE, POOLER_ROLE, "scram-sha-256", { clientcert: "verify-full" }),
  rule("host", "all", POOLER_ROLE, "reject"),
  rule("local", "all", POOLER_ROLE, "reject"),
];

/**
 * The rules for the role of a linked site. The other site has no certificate from this site's CA, so it logs
 * in by password. It uses SCRAM channel binding, which requires TLS.
 */
const SITE_LINK_RULES: readonly HbaRule[] = [
  rule("hostssl", "replication", LINK_ROLE, "scram-sha-256"),
  rule("hostssl", REWIND_DATABASES, LINK_ROLE, "scram-sha-256"),
  ...(["host", "local"] as const).flatMap((type) =>
    ["all", "replication"].map((databases) => rule(type, databases, LINK_ROLE, "reject")),
  ),
];

/**
 * The users that stand for all break-glass roles. The regular expression covers those that are in no
 * group, as restored data can have them. PostgreSQL 15 takes it for a name that no role has.
 */
export const BREAK_GLASS_USERS: readonly string[] = [`+${BREAK_GLASS_GROUP}`, `/^${BREAK_GLASS_PREFIX}`];

/**
 * The rules that reject each break-glass role that no grant on this host has admitted before. They are always
 * there, so that no role can arrive in the WAL ahead of its rule.
 */
export const UNKNOWN_BREAK_GLASS_RULES: readonly HbaRule[] = (["host", "local"] as const).map((type) => ({
  ...rule(type, ["all", "replication"], "all", "reject"),
  users: BREAK_GLASS_USERS,
}));

/**
 * The rules of a closed server, which come before those for applications. `all` does not match physical
 * replication, which therefore goes on.
 */
export const CLOSED_RULES: readonly HbaRule[] = [
  rule("local", "all", "all", "reject"),
  rule("host", "all", "all", "reject"),
];

/**
 * Adds the link role to a `reject` rule, for a cluster without a link. The role can exist after an unlink: it
 * remains on a delayed or lagging standby, and a restore brings it back.
 */
function withLinkRoleRejected(each: HbaRule): HbaRule {
  return each.method === "reject" ? { ...each, users: [...each.users, LINK_ROLE] } : each;
}

/**
 * Returns guacamole's own rules for a server. `asksPassword` changes only the authentication method, so the
 * same connections match these rules on every server.
 */
export function internalRules(
  asksPassword: boolean,
  admitsPoolers: boolean,
  admitsLink: boolean,
): readonly HbaRule[] {
  const memberRules = asksPassword ? INTERNAL_RULES_WITH_PASSWORD : INTERNAL_RULES;
  return [
    ...(admitsLink ? memberRules : memberRules.map(withLinkRoleRejected)),
    ...(admitsPoolers ? POOLER_RULES : []),
    ...(admitsLink ? SITE_LINK_RULES : []),
  ];
}

/**
 * The default rules of a cluster that does not require TLS: applications log in by password, and only members
 * may replicate.
 */
export const DEFAULT_RULES: readonly HbaRule[] = [
  rule("local", "all", "all", "scram-sha-256"),
  rule("host", "replication", "all", "reject"),
  rule("host", "all", "all", "scram-sha-256"),
];

/**
 * The default rules of a new cluster. As in `DEFAULT_RULES`, the third rule is the one for the network, so
 * scripts that change or remove rule 3 work with every list.
 */
export const TLS_RULES: readonly HbaRule[] = [
  ...DEFAULT_RULES.slice(0, 2),
  rule("hostssl", "all", "all", "scram-sha-256"),
];

const DEFAULT_ACCESS: AccessSpec = { revision: 0, hba: DEFAULT_RULES };
const TLS_ACCESS: AccessSpec = { revision: 0, hba: TLS_RULES };
/** The default rules of a cluster that 0.8.0 or an earlier release has formed with required TLS. */
const SAMEHOST_ACCESS: AccessSpec = {
  revision: 0,
  hba: [...TLS_RULES, rule("host", "all", "all", "scram-sha-256", undefined, "samehost")],
};

export type AccessState = Pick<ClusterState, "spec" | "requiresTls">;

/**
 * Returns the rules that members pass to their supervisors. If the result is undefined, they pass none, and
 * `DEFAULT_RULES` apply.
 */
export function accessForMembers({ spec, requiresTls }: AccessState): AccessSpec | undefined {
  if (spec.access !== undefined || requiresTls === undefined) return spec.access;
  return requiresTls === "everywhere" ? TLS_ACCESS : SAMEHOST_ACCESS;
}

/** Returns the cluster's effective rules: the configured ones, or else its default rules. */
export function accessInForce(state: AccessState): AccessSpec {
  return accessForMembers(state) ?? DEFAULT_ACCESS;
}

/** Returns the rules for applications that apply on a member with this name and role, in order. */
export function rulesFor(
  access: AccessSpec,
  member: { readonly role: HbaRole; readonly name: string },
  privilegedRoles: PowerfulRoles,
): readonly RuleInForce[] {
  return rulesInForce(access, privilegedRoles).filter(
    ({ rule }) =>
      (rule.roles === undefined || rule.roles.includes(member.role)) && isForMember(rule, member.name),
  );
}

interface CachedLines {
  readonly role: HbaRole;
  readonly name: string;
  readonly privilegedRoles: PowerfulRoles;
  readonly lines: AccessLines;
}

/**
 * Caches the rendered lines, because a member needs them at each of its checks and there can be thousands.
 */
const linesCache = new WeakMap<AccessSpec, CachedLines>();

/**
 * Returns the rules of `rulesFor` and the map entries as lines, or null if `access` is undefined. For
 * unchanged arguments it returns the same object.
 */
export function accessLinesFor(
  access: AccessSpec | undefined,
  member: { readonly role: HbaRole; readonly name: string },
  privilegedRoles: PowerfulRoles,
): AccessLines | null {
  if (access === undefined) return null;
  const cached = linesCache.get(access);
  const isCacheValid =
    cached?.role === member.role && cached.name === member.name && cached.privilegedRoles === privilegedRoles;
  if (isCacheValid) return cached.lines;
  const { role, name } = member;
  const lines = {
    revision: access.revision,
    hba: rulesFor(access, member, privilegedRoles).flatMap((each) => renderRule(each.rule)),
    identMaps: identEntriesInForce(access, privilegedRoles).map(renderIdentLine),
  };
  linesCache.set(access, { role, name, privilegedRoles, lines });
  return lines;
}
