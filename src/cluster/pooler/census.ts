/**
 * A census is PostgreSQL's count of its connections. From it, each pooler learns how many connections all
 * other poolers hold.
 */
import { type BudgetUse, budgetOf, type ConnectionLimits } from "./budget.ts";
import { modeOf, type PoolerSpec } from "./pooler-spec.ts";
import type { OtherPool } from "./share-budget.ts";

/** The server connections of one pooler for one role and database. */
export interface CountedPool {
  readonly role: string;
  /** True if the connections present the same client certificate as the session that takes the census. */
  readonly isOwn: boolean;
  /** The number of connections. */
  readonly held: number;
  /** The number of connections that were opened in the last second. */
  readonly young: number;
  /**
   * True if one of the pool's server connections has been idle for so long that no transaction can be waiting
   * for a connection.
   */
  readonly hasSpare: boolean;
}

export interface ConnectionCensus extends ConnectionLimits {
  /** The connections of all clients, including direct clients and guacamole itself. */
  readonly connections: number;
  /** The connections that serve the poolers' clients. */
  readonly pools: readonly CountedPool[];
}

/**
 * The connections that poolers leave free even when direct clients have used up the reserve. They are for a
 * member's `pg_rewind`, and for logins.
 */
const FREE_CONNECTIONS_MIN = 3;

/**
 * Returns the budget, how much of it the poolers use, and how much of it direct clients have left available.
 */
export function budgetUseFromCensus(
  census: ConnectionCensus,
  poolerCount: number,
  reserve?: number,
): Omit<BudgetUse, "waiting"> {
  const budget = budgetOf(census, poolerCount, reserve);
  const used = census.pools.reduce((total, { held }) => total + held, 0);
  const free = census.maxConnections - census.privileged - census.connections;
  const usableByPoolers = used + free - Math.min(FREE_CONNECTIONS_MIN, budget.reserve);
  return { ...budget, used, available: Math.max(0, Math.min(budget.connections, usableByPoolers)) };
}

/**
 * Returns the connections that the server counts beyond this host's pools. Hosts do not report their demand
 * to each other, so it is estimated: a pool is assumed to want as many more connections as it has just
 * opened. It is assumed to want at least one, so that it gets the capacity to show its demand. A transaction
 * pool with a spare connection wants none.
 *
 * @param ownConnectionsByRole the number of connections that this host's pools had for each role at the time
 * of the census.
 */
export function otherPoolsOf(
  { pools }: ConnectionCensus,
  ownConnectionsByRole: ReadonlyMap<string, number>,
  spec: PoolerSpec,
): readonly OtherPool[] {
  const unmatchedByRole = new Map(ownConnectionsByRole);
  // Connections with this host's certificate are matched first. The others can be this host's too, because
  // after a renewal its older connections present another certificate.
  return pools
    .toSorted((a, b) => Number(b.isOwn) - Number(a.isOwn))
    .flatMap(({ role, isOwn, held: counted, young, hasSpare }) => {
      const matched = Math.min(counted, unmatchedByRole.get(role) ?? 0);
      unmatchedByRole.set(role, (unmatchedByRole.get(role) ?? 0) - matched);
      const held = counted - matched;
      if (held === 0) return [];
      // These are this host's backends that belong to no pool. A backend outlives its connection until its
      // query finishes, and no pool can release it.
      if (isOwn) return [{ isSession: true, held, growth: 0 }];
      const isSession = modeOf(spec, role) === "session";
      return [{ isSession, held, growth: hasSpare && !isSession ? 0 : Math.max(1, young) }];
    });
}
