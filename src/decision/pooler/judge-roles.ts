/**
 * Pure functions that work out whether the poolers admit certain roles, before and after a change of the
 * declared roles and databases.
 */
import { READ_SUFFIX } from "../../cluster/pooler/pooler.ts";
import {
  type RoleAccess,
  type RoleAccessChange,
  type RoleAccessRequest,
  refusalOf,
} from "../../cluster/pooler/refusals.ts";
import type { CatalogStatement, ObservedCatalog, ObservedRole } from "../../cluster/roles/catalog.ts";
import { changedDeclaration, type DeclaredSpec, PUBLIC_ROLE } from "../../cluster/roles/declared.ts";
import { planRoles } from "../roles/plan-roles.ts";
import { groupsOf, powerfulRoles } from "../roles/powerful-roles.ts";

export interface RolesView {
  readonly observed: ObservedCatalog;
  /**
   * For each role name that an admin has admitted to the poolers: true if the admission is for the role that
   * has this name at present, and false if it was for an earlier role of that name.
   */
  readonly admissions: ReadonlyMap<string, boolean>;
  readonly declared: DeclaredSpec | undefined;
  readonly generation: number;
}

/**
 * Returns each role's access before and after the change, in the order of `names`. A new admission is for the
 * role that has the name after the change.
 */
export function predictRoleAccess(
  { observed, admissions, declared, generation }: RolesView,
  { names, roles = {}, databases = {}, used = [], admitted = [...admissions.keys()] }: RoleAccessRequest,
): readonly RoleAccessChange[] {
  const changed = new Set(Object.keys(roles));
  const newDeclarations = changed.size === 0 ? null : changedDeclaration(declared, { roles }, generation + 1);
  const catalogAfterRoles =
    newDeclarations === null ? observed : catalogAfterRoleChanges(observed, newDeclarations, changed);
  const after = roleAccessOf(
    { ...catalogAfterRoles, databases: databasesAfterGrants(observed.databases, databases) },
    new Map(admitted.map((name) => [name, admissions.get(name) ?? true])),
    names,
    used,
  );
  return roleAccessOf(observed, admissions, names, used).map((now, index) => ({
    name: names[index] ?? "",
    now,
    after: after[index] ?? now,
  }));
}

/**
 * Returns the access to the poolers of each named role.
 * @param admissions for each admitted name, whether the admission is for the role that has this name at
 * present.
 */
export function roleAccessOf(
  observed: ObservedCatalog,
  admissions: ReadonlyMap<string, boolean>,
  names: readonly string[],
  used: readonly string[] = [],
): readonly RoleAccess[] {
  const privilegedRoles = powerfulRoles(observed);
  return names.map((name) => {
    const [role, isPowerful] = [observed.roles.get(name), privilegedRoles.has(name)];
    const admission = !admissions.has(name) ? "none" : admissions.get(name) === true ? "own" : "former";
    const refusal = refusalOf(
      role === undefined ? null : { ...role, name, isPowerful, admission },
      observed.now,
    );
    const closed = role?.superuser === true ? [] : databasesWithoutConnect(name, observed, used);
    return {
      refusal,
      isPowerful,
      password: role?.password ?? null,
      ...(typeof role?.validUntil === "string" && { validUntil: role.validUntil }),
      groups: groupsOf(name, observed),
      closed,
    };
  });
}

/** Returns the roles whose privileges the named role has, including itself and `public`. */
export function inheritedRolesOf(name: string, { roles }: ObservedCatalog): ReadonlySet<string> {
  // The loop also visits inherited groups, because iterating a `Set` reaches the entries that are added
  // meanwhile.
  const effectiveRoles = new Set([PUBLIC_ROLE, name]);
  for (const each of effectiveRoles) {
    const role = roles.get(each);
    if (role?.inherit === true) for (const { role: group } of role.memberOf) effectiveRoles.add(group);
  }
  return effectiveRoles;
}

/** Returns the database names in `used` on which the role has no `CONNECT` privilege. */
function databasesWithoutConnect(name: string, observed: ObservedCatalog, used: readonly string[]): string[] {
  const { databases } = observed;
  const effectiveRoles = inheritedRolesOf(name, observed);
  return used.filter((requestedName) => {
    const isReaderName = !databases.has(requestedName) && requestedName.endsWith(READ_SUFFIX);
    const privileges = databases.get(
      isReaderName ? requestedName.slice(0, -READ_SUFFIX.length) : requestedName,
    )?.privileges;
    return (
      privileges !== undefined && ![...effectiveRoles].some((each) => privileges.get(each)?.has("connect"))
    );
  });
}

/**
 * Returns the databases with the changes of owners and privileges applied. A new owner takes over the
 * privileges of the former owner, who is expected to keep `CONNECT` unless `public` is listed.
 */
function databasesAfterGrants(
  currentDatabases: ObservedCatalog["databases"],
  changes: NonNullable<RoleAccessRequest["databases"]>,
): ObservedCatalog["databases"] {
  const after = new Map(currentDatabases);
  for (const [name, spec] of Object.entries(changes)) {
    const database = currentDatabases.get(name);
    if (spec === null || database === undefined) continue;
    const { owner = database.owner } = spec;
    const privileges = new Map(database.privileges);
    const ownerPrivileges = [database.owner, owner].flatMap((role) => [...(privileges.get(role) ?? [])]);
    privileges.set(database.owner, new Set(spec.privileges?.[PUBLIC_ROLE] === undefined ? ["connect"] : []));
    privileges.set(owner, new Set(ownerPrivileges));
    for (const [role, wantedPrivileges] of Object.entries(spec.privileges ?? {}))
      privileges.set(role, new Set(wantedPrivileges));
    after.set(name, { ...database, owner, privileges });
  }
  return after;
}

/**
 * Returns the catalog after the primary has applied the declarations of the `changed` roles. A declaration
 * that the primary would refuse changes nothing.
 */
export function catalogAfterRoleChanges(
  observed: ObservedCatalog,
  declared: DeclaredSpec,
  changed: ReadonlySet<string>,
): ObservedCatalog {
  const { attributes, memberships, drops } = planRoles(declared, observed);
  const roles = new Map(observed.roles);
  for (const { item, statement } of [...attributes, ...memberships, ...drops])
    if (changed.has(item.name)) simulateStatement(roles, statement);
  for (const [name, role] of drops.length === 0 ? [] : roles)
    roles.set(name, { ...role, memberOf: role.memberOf.filter((each) => roles.has(each.role)) });
  return { ...observed, roles };
}

/** A new role with PostgreSQL's default attributes. */
const NEW_ROLE: ObservedRole = {
  oid: 0,
  ...{ login: false, superuser: false, createdb: false, createrole: false, replication: false },
  ...{ bypassrls: false, inherit: true, connectionLimit: -1, validUntil: null, password: null },
  ...{ memberOf: [], settings: new Map(), databaseSettings: new Map() },
};

function simulateStatement(roles: Map<string, ObservedRole>, statement: CatalogStatement): void {
  const roleOrDefault = (name: string) => roles.get(name) ?? NEW_ROLE;
  if (statement.kind === "drop-role") roles.delete(statement.role);
  else if (statement.kind === "create-role" || statement.kind === "alter-role")
    roles.set(statement.role, { ...roleOrDefault(statement.role), ...statement.attributes });
  else if (statement.kind === "grant-role") {
    const { role, member, isAdmin } = statement;
    const memberOf = [...roleOrDefault(member).memberOf, { role, isAdmin, grantor: "" }];
    roles.set(member, { ...roleOrDefault(member), memberOf });
  } else if (statement.kind === "revoke-role" && !statement.isAdminOnly) {
    const memberOf = roleOrDefault(statement.member).memberOf.filter(({ role }) => role !== statement.role);
    roles.set(statement.member, { ...roleOrDefault(statement.member), memberOf });
  }
}
