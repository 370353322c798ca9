/** Groups in rules. PgBouncer knows none, so its file names their members, which the supervisor reads from the primary. */
import type { PooledRule, PoolerAccess } from "./pooler-access.ts";

/** The groups that rules depend on. */
export interface GroupsQuestion {
  readonly names: readonly string[];
  /** Also each role that is called like a database. */
  readonly ofDatabases: boolean;
}

export interface Group {
  readonly name: string;
  /** The group itself and its members, direct or not. */
  readonly members: readonly string[];
  /** It has no other member, whose name PgBouncer's file cannot hold. */
  readonly isWhole: boolean;
  readonly isDatabase: boolean;
}

/** What the primary has said. A group that does not exist is not `found`. */
export interface GroupMembers {
  readonly asked: GroupsQuestion;
  readonly found: readonly Group[];
}

/** Null: none. */
export function groupsIn(rules: readonly PooledRule[]): GroupsQuestion | null {
  const names = [...new Set(rules.flatMap(({ groups = [] }) => groups))].sort();
  const ofDatabases = rules.some(({ isSameRole }) => isSameRole === true);
  return names.length === 0 && !ofDatabases ? null : { names, ofDatabases };
}

/** The same for both servers of a pooler. */
export function groupsOfAccess({ byGroups }: PoolerAccess): GroupsQuestion | null {
  return byGroups === undefined ? null : groupsIn([...byGroups.primaryRules, ...byGroups.standbyRules]);
}

/** With rules that have only names. */
export function accessWithMembers(access: PoolerAccess, known: GroupMembers | null): PoolerAccess {
  if (access.byGroups === undefined) return access;
  const { primaryRules, standbyRules } = access.byGroups;
  return {
    ...access,
    primaryRules: withMembers(primaryRules, known),
    standbyRules: withMembers(standbyRules, known),
  };
}

/** Where not all members are known, a rule that admits has the known ones, and a rule that refuses has everybody. */
export function withMembers(rules: readonly PooledRule[], known: GroupMembers | null): readonly PooledRule[] {
  const byName = new Map(known?.found.map((group) => [group.name, group]));
  const groupOf = (name: string): Pick<Group, "members" | "isWhole"> =>
    byName.get(name) ?? { members: [], isWhole: known?.asked.names.includes(name) === true };
  const ofDatabases =
    known?.asked.ofDatabases === true ? known.found.filter((each) => each.isDatabase) : null;
  // As in `pooledRules`.
  let isScramOwed = false;
  return rules.flatMap(({ groups = [], isSameRole, ...given }) => {
    const rule =
      isScramOwed && given.method === "md5" ? { ...given, method: "scram-sha-256" as const } : given;
    const isRefusal = rule.method === "reject";
    const named = groups.map(groupOf);
    const hasUsers = named.every(({ isWhole }) => isWhole);
    const hasDatabases = isSameRole !== true || ofDatabases?.every(({ isWhole }) => isWhole) === true;
    isScramOwed ||= given.method === "scram-sha-256" && !(hasUsers && hasDatabases);
    const users =
      rule.users === null || (isRefusal && !hasUsers)
        ? null
        : new Set([...rule.users, ...named.flatMap(({ members }) => members)]);
    const main = { ...rule, users: users && [...users] };
    const { type, address, method } = rule;
    if (isRefusal && !hasDatabases) return [{ type, address, method, databases: null, users: main.users }];
    const own = (isSameRole === true ? (ofDatabases ?? []) : []).map(({ name, members }) => ({
      ...{ type, address, method, databases: [name] },
      users: members.filter((member) => users?.has(member) ?? true),
    }));
    return [main, ...own.filter((each) => each.users.length > 0)];
  });
}
