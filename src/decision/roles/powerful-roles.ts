/**
 * Finds the privileged ("powerful") roles: those that have the rights of a superuser, or can get them through
 * a membership.
 */
import { REPLICATION_ROLE } from "../../cluster/hba/hba-own.ts";
import { BREAK_GLASS_PREFIX } from "../../cluster/roles/break-glass.ts";
import type { ObservedCatalog } from "../../cluster/roles/catalog.ts";
import {
  type DeclaredSpec,
  type PowerfulRoles,
  PRIVILEGED_PREDEFINED_ROLES,
  PRIVILEGED_ROLE_FLAGS,
} from "../../cluster/roles/declared.ts";
import { loginName } from "../../cluster/roles/login-pair.ts";
import { LINK_ROLE } from "../../cluster/site/link.ts";

/**
 * Returns the roles that have the rights of a superuser, or will get them by their declarations, whether
 * directly or through memberships.
 */
export function powerfulRoles(
  { roles }: ObservedCatalog,
  declared: DeclaredSpec["roles"] = {},
): ReadonlySet<string> {
  const privileged = new Set(PRIVILEGED_PREDEFINED_ROLES);
  const membersByGroup = new Map<string, string[]>();
  const addMember = (group: string, name: string) => {
    const all = membersByGroup.get(group);
    if (all === undefined) membersByGroup.set(group, [name]);
    else all.push(name);
  };
  for (const [name, role] of roles) {
    if (PRIVILEGED_ROLE_FLAGS.some((power) => role[power])) privileged.add(name);
    for (const { role: group } of role.memberOf) addMember(group, name);
  }
  for (const [name, role] of Object.entries(declared)) {
    if (role.logins !== undefined)
      for (const login of ["a", "b"] as const) addMember(name, loginName(name, login));
    if (role.isTrusted !== true) continue;
    if (PRIVILEGED_ROLE_FLAGS.some((power) => role[power] === true)) privileged.add(name);
    for (const [group, membership] of Object.entries(role.memberOf ?? {}))
      if (membership !== "none") addMember(group, name);
  }
  const queue = [...privileged];
  for (let next = queue.pop(); next !== undefined; next = queue.pop()) {
    for (const member of membersByGroup.get(next) ?? []) {
      if (privileged.has(member)) continue;
      privileged.add(member);
      queue.push(member);
    }
  }
  return privileged;
}

/**
 * The maximum number of role and group names that are recorded in the cluster state, which every member keeps
 * in memory.
 */
const NAMES_RECORDED_MAX = 10_000;

/**
 * Returns the privileged roles, each with all roles that it is a member of. guacamole's own roles are left
 * out, because no user's `pg_hba.conf` rule admits them. Returns null if there are too many names to record.
 */
export function powerfulRolesWithMemberships(
  observed: ObservedCatalog,
  declared: DeclaredSpec["roles"] = {},
): PowerfulRoles {
  const isGuacamoleRole = (name: string) =>
    name === REPLICATION_ROLE || name === LINK_ROLE || name.startsWith(BREAK_GLASS_PREFIX);
  const names = [...powerfulRoles(observed, declared)].filter((name) => !isGuacamoleRole(name)).sort();
  const entries = names.map((name) => [name, groupsOf(name, observed)] as const);
  const count = entries.reduce((sum, [, groups]) => sum + 1 + groups.length, 0);
  return count > NAMES_RECORDED_MAX ? null : Object.fromEntries(entries);
}

/** Returns the roles that the named role is a member of, directly or indirectly. */
export function groupsOf(name: string, { roles }: ObservedCatalog): readonly string[] {
  const groups = new Set<string>();
  const queue = [name];
  for (let next = queue.pop(); next !== undefined; next = queue.pop()) {
    for (const { role } of roles.get(next)?.memberOf ?? []) {
      if (groups.has(role)) continue;
      groups.add(role);
      queue.push(role);
    }
  }
  return [...groups].sort();
}
