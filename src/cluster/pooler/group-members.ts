/**
 * Expands the groups in `pg_hba.conf` rules for PgBouncer. PgBouncer does not support groups, so its file
 * lists their members, which the supervisor reads from the primary.
 */
import type { PooledRule, PoolerAccess } from "./pooler-access.ts";

/** The groups whose members the rules depend on. */
export interface GroupsRequest {
  readonly names: readonly string[];
  /** If true, each role with the same name as a database is a needed group too, as for `samerole`. */
  readonly ofDatabases: boolean;
}

export interface Group {
  readonly name: string;
  /** The group itself, and its direct and indirect members. */
  readonly members: readonly string[];
  /** True if `members` is complete. A member whose name PgBouncer's file cannot hold is left out. */
  readonly isWhole: boolean;
  /** True if a database has the same name as the group. */
  readonly isDatabase: boolean;
}

/**
 * The groups that were requested from the primary (`asked`), and those that it has, with their members
 * (`found`). A group that does not exist is missing from `found`.
 */
export interface GroupMembers {
  readonly asked: GroupsRequest;
  readonly found: readonly Group[];
}

/** Returns the groups that the rules depend on, or null if they depend on no group. */
export function groupsIn(rules: readonly PooledRule[]): GroupsRequest | null {
  const names = [...new Set(rules.flatMap(({ groups = [] }) => groups))].sort();
  const ofDatabases = rules.some(({ isSameRole }) => isSameRole === true);
  return names.length === 0 && !ofDatabases ? null : { names, ofDatabases };
}

/**
 * Returns the groups that the rules for both servers of a pooler depend on, or null if they depend on no
 * group.
 */
export function groupsOfAccess({ byGroups }: PoolerAccess): GroupsRequest | null {
  return byGroups === undefined ? null : groupsIn([...byGroups.primaryRules, ...byGroups.standbyRules]);
}

/** Returns the access settings with each group in the rules replaced by the names of its members. */
export function expandGroupsInAccess(access: PoolerAccess, knownGroups: GroupMembers | null): PoolerAccess {
  if (access.byGroups === undefined) return access;
  const { primaryRules, standbyRules } = access.byGroups;
  return {
    ...access,
    primaryRules: expandGroupsInRules(primaryRules, knownGroups),
    standbyRules: expandGroupsInRules(standbyRules, knownGroups),
  };
}

/**
 * Replaces the groups in rules by their members. Where not all members are known, a rule that admits lists
 * only the known members, and a rule that rejects applies to everybody.
 */
export function expandGroupsInRules(
  rules: readonly PooledRule[],
  knownGroups: GroupMembers | null,
): readonly PooledRule[] {
  const byName = new Map(knownGroups?.found.map((group) => [group.name, group]));
  const groupOf = (name: string): Pick<Group, "members" | "isWhole"> =>
    byName.get(name) ?? { members: [], isWhole: knownGroups?.asked.names.includes(name) === true };
  const databaseGroups =
    knownGroups?.asked.ofDatabases === true ? knownGroups.found.filter((each) => each.isDatabase) : null;
  // As in `pooledRules`, a user who was left out of a SCRAM rule must not get in with an MD5 hash through a
  // later rule.
  let shouldRequireScram = false;
  return rules.flatMap(({ groups = [], isSameRole, ...originalRule }) => {
    const rule =
      shouldRequireScram && originalRule.method === "md5"
        ? { ...originalRule, method: "scram-sha-256" as const }
        : originalRule;
    const isRejectRule = rule.method === "reject";
    const namedGroups = groups.map(groupOf);
    const areUsersKnown = namedGroups.every(({ isWhole }) => isWhole);
    const areDatabasesKnown = isSameRole !== true || databaseGroups?.every(({ isWhole }) => isWhole) === true;
    shouldRequireScram ||= originalRule.method === "scram-sha-256" && !(areUsersKnown && areDatabasesKnown);
    const users =
      rule.users === null || (isRejectRule && !areUsersKnown)
        ? null
        : new Set([...rule.users, ...namedGroups.flatMap(({ members }) => members)]);
    const mainRule = { ...rule, users: users && [...users] };
    const { type, address, method } = rule;
    if (isRejectRule && !areDatabasesKnown)
      return [{ type, address, method, databases: null, users: mainRule.users }];
    const sameRoleRules = (isSameRole === true ? (databaseGroups ?? []) : []).map(({ name, members }) => ({
      ...{ type, address, method, databases: [name] },
      users: members.filter((member) => users?.has(member) ?? true),
    }));
    return [mainRule, ...sameRoleRules.filter((each) => each.users.length > 0)];
  });
}
