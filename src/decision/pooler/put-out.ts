/** Whom a change of the spec would put out of the poolers. Pure. */
import { containsNetwork, parseIpNetwork } from "../../base/ip-network.ts";
import { groupsIn, withMembers } from "../../cluster/pooler/group-members.ts";
import { rulesOfPoolers } from "../../cluster/pooler/pooled-rules.ts";
import { type Pool, READ_SUFFIX } from "../../cluster/pooler/pooler.ts";
import type { PooledRule } from "../../cluster/pooler/pooler-access.ts";
import { byLoginOf, modeOf } from "../../cluster/pooler/pooler-spec.ts";
import { type JudgedChange, PASSWORD_CHANGED, type Refusal } from "../../cluster/pooler/refusals.ts";
import type { ClusterState } from "../../cluster/state.ts";

export interface PutOut {
  readonly role: string;
  /** Those that are connected now. */
  readonly clients: number;
  /** `rules`: no rule admits it to `databases`, from any address. `connect`: it loses that privilege on them. */
  readonly why: Refusal | typeof PASSWORD_CHANGED | "rules" | "connect";
  readonly databases: readonly string[];
}

/**
 * Only roles that come through now, and have a pool: they have clients, or have had.
 *
 * @param pools of all hosts.
 * @returns those with the most clients first.
 */
export function putOut(
  [before, after]: readonly [before: ClusterState, after: ClusterState],
  pools: readonly Pool[],
  judged: readonly JudgedChange[],
): readonly PutOut[] {
  const [rulesBefore, rulesAfter] = [rulesOfPoolers(before), rulesOfPoolers(after)];
  const byRole = Map.groupBy(pools, ({ role }) => role);
  const found = judged.flatMap(({ name: role, now, after: next }): PutOut[] => {
    if (now.refusal !== null) return [];
    const own = byRole.get(role) ?? [];
    const out = (why: PutOut["why"], those: readonly Pool[]) => {
      const clients = those.reduce((sum, pool) => sum + pool.activeClients + pool.waitingClients, 0);
      return { role, clients, why, databases: [...new Set(those.map(({ database }) => database))].sort() };
    };
    if (next.refusal !== null) return [out(next.refusal, own)];
    const closed = own.filter(
      ({ database }) => next.closed.includes(database) && !now.closed.includes(database),
    );
    if (closed.length > 0) return [out("connect", closed)];
    const shut = own.filter(
      (pool) => mayCome(rulesBefore, pool, now.groups) && !mayCome(rulesAfter, pool, next.groups),
    );
    if (shut.length > 0) return [out("rules", shut)];
    // A session keeps its server connection, and needs no password any more.
    const isCut = next.password !== now.password && modeOf(byLoginOf(after.spec), role) === "transaction";
    return [out(PASSWORD_CHANGED, own)].filter(({ clients }) => isCut && clients > 0);
  });
  return found.toSorted((a, b) => b.clients - a.clients);
}

/** From any address: those of the clients are not known here. */
function mayCome(
  rules: ReturnType<typeof rulesOfPoolers>,
  { role, database: name }: Pool,
  groups: readonly string[],
): boolean {
  const isReader = name.endsWith(READ_SUFFIX);
  const [given, database] = isReader
    ? [rules.standbyRules, name.slice(0, -READ_SUFFIX.length)]
    : [rules.primaryRules, name];
  const asked = groupsIn(given);
  const found = [role, ...groups].map((group) => ({
    name: group,
    members: [role],
    isWhole: true,
    isDatabase: group === database,
  }));
  const met = withMembers(given, asked && { asked, found }).filter(
    ({ users, databases, isSameUser }) =>
      (users?.includes(role) ?? true) &&
      ((databases?.includes(database) ?? true) || (isSameUser === true && database === role)),
  );
  const refusals: PooledRule[] = [];
  for (const rule of met) {
    if (rule.method === "reject") refusals.push(rule);
    else if (!refusals.some((refusal) => covers(refusal, rule))) return true;
  }
  return false;
}

function covers(wide: PooledRule, narrow: PooledRule): boolean {
  if (wide.type !== "host" && wide.type !== narrow.type) return false;
  const [outer, inner] = [parseIpNetwork(wide.address), parseIpNetwork(narrow.address)];
  return wide.address === "all" || (outer.ok && inner.ok && containsNetwork(outer.value, inner.value));
}
