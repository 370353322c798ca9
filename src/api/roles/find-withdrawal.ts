/**
 * Finds the access that a change takes away, by comparing it with the cluster state. `announce-unreached.ts`
 * names the places at which that access may remain.
 */
import { isSameJson } from "../../base/json-hash.ts";
import { asRecord, ownProperty } from "../../base/records.ts";
import type { Change } from "../../cluster/command.ts";
import { accessInForce } from "../../cluster/hba/hba-own.ts";
import type { AccessSpec, HbaRule } from "../../cluster/hba/hba-rule.ts";
import { renderIdentLine, renderRuleLine } from "../../cluster/hba/hba-text.ts";
import type { IdentitySpec } from "../../cluster/identity/identity.ts";
import { admittedNames } from "../../cluster/pooler/refusals.ts";
import {
  type DatabaseSpec,
  type DeclaredChanges,
  databaseSpecOf,
  ROLE_FLAGS,
  type RoleSpec,
  roleSpecOf,
} from "../../cluster/roles/declared.ts";
import { EVERY_OBJECT } from "../../cluster/roles/grants.ts";
import type { ClusterState } from "../../cluster/state.ts";

/** What a change takes away, by the way in which a member learns of it. */
export interface Withdrawal {
  /** The roles that lose a login, a password, an attribute or a membership. That travels in the WAL. */
  readonly roles?: readonly string[];
  /** True if privileges are revoked. That travels in the WAL too. */
  readonly hasPrivileges?: boolean;
  /** What each host enforces for its PostgreSQL once it has the change from the Raft log. */
  readonly onServers?: "rules" | "certificate" | "break-glass" | null;
  /** True if a credential for the API ends, which witnesses serve too. */
  readonly isForApi?: boolean;
}

type RoleFields = Omit<RoleSpec, "since">;
type DatabaseFields = Omit<DatabaseSpec, "since">;

/** Returns what a change takes away. The result has no true or non-empty field if that is nothing. */
export function withdrawalOf(state: ClusterState, change: Change): Withdrawal {
  if (change.kind === "revoke-token" || change.kind === "sign-out-all") return { isForApi: true };
  if (change.kind === "revoke-role-certificates") return { onServers: "certificate" };
  if (change.kind === "end-break-glass") return { onServers: "break-glass" };
  if (change.kind !== "declare" && change.kind !== "change-spec") return {};
  const before = state.spec;
  const { declared } = before;
  const after = change.kind === "declare" ? before : change.spec;
  const { roles = {}, databases = {} } = declaredChangesOf(change);
  const admitted = admittedNames({ ...after, ...(declared && { declared }) });
  return {
    roles: Object.entries(roles).flatMap(([name, role]) =>
      role !== null && restrictsRole(roleSpecOf(declared, name) ?? {}, role) ? [name] : [],
    ),
    hasPrivileges:
      admittedNames(before).some((name) => !admitted.includes(name)) ||
      Object.entries(databases).some(
        ([name, each]) => each !== null && restrictsDatabase(databaseSpecOf(declared, name) ?? {}, each),
      ),
    onServers: restrictsRules(accessInForce(state), accessInForce({ ...state, spec: after }))
      ? "rules"
      : null,
    isForApi: restrictsIdentities(before.identity, after.identity),
  };
}

/** Returns the declarations of roles and databases that a change makes. */
export function declaredChangesOf(change: Change): DeclaredChanges {
  if (change.kind === "declare") return change.changes;
  return change.kind === "change-spec" ? (change.declares ?? {}) : {};
}

/**
 * Checks whether a role's new declaration takes something away. Where the former one is silent, the role may
 * have had anything on the server.
 */
export function restrictsRole(before: RoleFields, after: RoleFields): boolean {
  if (after.isAbsent === true) return before.isAbsent !== true || after.isOnce === true;
  const { password, validUntil, memberOf = {}, logins } = after;
  const endsPassword =
    logins === undefined
      ? password !== undefined && before.password !== null && password !== before.password
      : before.logins === undefined ||
        logins.aVerifier !== before.logins.aVerifier ||
        logins.bVerifier !== before.logins.bVerifier ||
        logins.previous.until < before.logins.previous.until;
  const endsMembership = Object.entries(memberOf).some(([group, membership]) => {
    const former = ownProperty(before.memberOf, group);
    return membership !== former && (membership === "none" || former === "admin");
  });
  return (
    endsPassword ||
    endsMembership ||
    lowersLimit(before, after) ||
    ROLE_FLAGS.some((flag) => after[flag] === false && before[flag] !== false) ||
    (typeof validUntil === "string" && (before.validUntil == null || validUntil < before.validUntil))
  );
}

function lowersLimit(before: { connectionLimit?: number }, after: { connectionLimit?: number }): boolean {
  const [former, next] = [before.connectionLimit ?? -1, after.connectionLimit ?? -1];
  return next >= 0 && (former < 0 || next < former);
}

function restrictsDatabase(before: DatabaseFields, after: DatabaseFields): boolean {
  const accessOf = ({ owner, privileges, defaultPrivileges, schemas }: DatabaseFields) => ({
    owner,
    privileges,
    defaultPrivileges,
    schemas,
  });
  return lowersLimit(before, after) || revokes(accessOf(before), accessOf(after));
}

/**
 * Checks whether a tree of grants replaces an owner, or has a list of privileges that is newly empty or lacks
 * a former one. An object without an entry of its own for a role has that of `EVERY_OBJECT`.
 */
function revokes(before: unknown, after: unknown): boolean {
  if (typeof after === "string") return before !== undefined && before !== after;
  if (Array.isArray(after))
    return Array.isArray(before) ? before.some((each) => !after.includes(each)) : after.length === 0;
  const [former, next] = [asRecord(before), asRecord(after)];
  const entryOf = (tree: Record<string, unknown>, key: string) =>
    Object.hasOwn(tree, EVERY_OBJECT)
      ? { ...asRecord(tree[EVERY_OBJECT]), ...asRecord(ownProperty(tree, key)) }
      : ownProperty(tree, key);
  return Object.keys({ ...former, ...next }).some((key) => revokes(entryOf(former, key), entryOf(next, key)));
}

/**
 * Checks whether new rules may refuse a login that the former ones admit. That is so if a map entry or an
 * admitting rule is gone, or if such a rule has a new predecessor with another way of authentication.
 */
function restrictsRules(before: AccessSpec, after: AccessSpec): boolean {
  if (before === after) return false;
  const entries = new Set(after.identMaps?.map(renderIdentLine));
  if (before.identMaps?.some((entry) => !entries.has(renderIdentLine(entry))) === true) return true;
  const keyOf = (rule: HbaRule) => `${renderRuleLine(rule)} ${rule.roles} ${rule.members}`;
  const wayOf = ({ method, options }: HbaRule) => JSON.stringify([method, options]);
  const remaining = after.hba.map((rule) => ({ key: keyOf(rule), way: wayOf(rule) }));
  for (const rule of before.hba) {
    const [key, way] = [keyOf(rule), wayOf(rule)];
    const index = remaining.findIndex((each) => each.key === key);
    const isOvertaken = remaining.slice(0, Math.max(0, index)).some((each) => each.way !== way);
    if (rule.method !== "reject" && (index < 0 || isOvertaken)) return true;
    if (index >= 0) remaining.splice(index, 1);
  }
  return false;
}

/** Checks whether an identity provider or the rules for client certificates are changed or removed. */
function restrictsIdentities(before: IdentitySpec | undefined, after: IdentitySpec | undefined): boolean {
  const { providers = [], clientCertificates } = before ?? {};
  return (
    providers.some((provider) => after?.providers.some((each) => isSameJson(each, provider)) !== true) ||
    (clientCertificates !== undefined && !isSameJson(clientCertificates, after?.clientCertificates ?? null))
  );
}
