/** Predicts which roles a change of the spec would lock out of the poolers. The functions are pure. */
import { containsNetwork, parseIpNetwork } from "../../base/ip-network.ts";
import { expandGroupsInRules, groupsIn } from "../../cluster/pooler/group-members.ts";
import { rulesOfPoolers } from "../../cluster/pooler/pooled-rules.ts";
import { isReaderPool, type Pool, READ_SUFFIX } from "../../cluster/pooler/pooler.ts";
import type { PooledRule } from "../../cluster/pooler/pooler-access.ts";
import { modeOf, poolerSpecByLogin } from "../../cluster/pooler/pooler-spec.ts";
import { PASSWORD_CHANGED, type Refusal, type RoleAccessChange } from "../../cluster/pooler/refusals.ts";
import type { ClusterState } from "../../cluster/state.ts";

/** A role that a change locks out of the poolers, or whose clients the change disconnects. */
export interface Lockout {
  readonly role: string;
  /** The number of affected clients that are connected now. */
  readonly clients: number;
  /**
   * The cause. `rules` means that no `pg_hba.conf` rule admits the role to `databases` from any address.
   * `connect` means that the role loses the `CONNECT` privilege on `databases`.
   */
  readonly why: Refusal | typeof PASSWORD_CHANGED | "rules" | "connect";
  readonly databases: readonly string[];
}

/**
 * Returns the roles that the change locks out. Only roles that the poolers accept now and that have a pool
 * are considered. A role has a pool if it has or has had clients.
 *
 * @param pools the pools of all hosts.
 * @returns the roles with the most clients first.
 */
export function findLockouts(
  [before, after]: readonly [before: ClusterState, after: ClusterState],
  pools: readonly Pool[],
  judgedRoles: readonly RoleAccessChange[],
): readonly Lockout[] {
  const [rulesBefore, rulesAfter] = [rulesOfPoolers(before), rulesOfPoolers(after)];
  const poolsByRole = Map.groupBy(pools, ({ role }) => role);
  const lockouts = judgedRoles.flatMap(({ name: role, now, after: next }): Lockout[] => {
    if (now.refusal !== null) return [];
    const rolePools = poolsByRole.get(role) ?? [];
    const lockoutOf = (why: Lockout["why"], affectedPools: readonly Pool[]) => {
      const clients = affectedPools.reduce((sum, pool) => sum + pool.activeClients + pool.waitingClients, 0);
      return {
        role,
        clients,
        why,
        databases: [...new Set(affectedPools.map(({ database }) => database))].sort(),
      };
    };
    if (next.refusal !== null) return [lockoutOf(next.refusal, rolePools)];
    const losingConnect = rolePools.filter(
      ({ database }) => next.closed.includes(database) && !now.closed.includes(database),
    );
    if (losingConnect.length > 0) return [lockoutOf("connect", losingConnect)];
    const losingRule = rolePools.filter(
      (pool) =>
        isAdmittedByRules(rulesBefore, pool, now.groups) && !isAdmittedByRules(rulesAfter, pool, next.groups),
    );
    if (losingRule.length > 0) return [lockoutOf("rules", losingRule)];
    // With session pooling a client keeps its server connection, so a change of the password does not
    // disconnect it.
    const disconnectsClients =
      next.password !== now.password && modeOf(poolerSpecByLogin(after.spec), role) === "transaction";
    return [lockoutOf(PASSWORD_CHANGED, rolePools)].filter(
      ({ clients }) => disconnectsClients && clients > 0,
    );
  });
  return lockouts.toSorted((a, b) => b.clients - a.clients);
}

/**
 * Checks whether the rules admit the pool's role to its database from at least one address. The addresses of
 * the actual clients are not known.
 */
function isAdmittedByRules(
  rules: ReturnType<typeof rulesOfPoolers>,
  pool: Pool,
  groups: readonly string[],
): boolean {
  const { role, database: name } = pool;
  const [serverRules, database] = isReaderPool(pool)
    ? [rules.standbyRules, name.slice(0, -READ_SUFFIX.length)]
    : [rules.primaryRules, name];
  const asked = groupsIn(serverRules);
  const found = [role, ...groups].map((group) => ({
    name: group,
    members: [role],
    isWhole: true,
    isDatabase: group === database,
  }));
  const matchingRules = expandGroupsInRules(serverRules, asked && { asked, found }).filter(
    ({ users, databases, isSameUser }) =>
      (users?.includes(role) ?? true) &&
      ((databases?.includes(database) ?? true) || (isSameUser === true && database === role)),
  );
  const rejectRules: PooledRule[] = [];
  for (const rule of matchingRules) {
    if (rule.method === "reject") rejectRules.push(rule);
    else if (!rejectRules.some((refusal) => covers(refusal, rule))) return true;
  }
  return false;
}

/** Checks whether `wide` matches every connection type and address that `narrow` matches. */
function covers(wide: PooledRule, narrow: PooledRule): boolean {
  if (wide.type !== "host" && wide.type !== narrow.type) return false;
  const [outer, inner] = [parseIpNetwork(wide.address), parseIpNetwork(narrow.address)];
  return wide.address === "all" || (outer.ok && inner.ok && containsNetwork(outer.value, inner.value));
}
