/** A server's own count of its connections, from which each pooler learns what all others hold. */
import { type BudgetUse, budgetOf, type Slots } from "./budget.ts";
import { modeOf, type PoolerSpec } from "./pooler-spec.ts";
import type { OtherPool } from "./share-budget.ts";

/** The connections of one pooler for one role and database. */
export interface CountedPool {
  readonly role: string;
  /** They show the same certificate as the session that asks. */
  readonly isOwn: boolean;
  readonly held: number;
  /** Those that were opened in the last second. */
  readonly young: number;
  /** One has been idle for longer than it could be if a transaction waited. */
  readonly hasSpare: boolean;
}

export interface Census extends Slots {
  /** Of all clients, also direct ones and guacamole's. */
  readonly connections: number;
  /** Those of the poolers' clients. */
  readonly pools: readonly CountedPool[];
}

/** Poolers leave so many connections free even when direct clients have taken the reserve: for a member's rewind, and for logins. */
const LEFT_FREE = 3;

/** The budget, and how much of it direct clients have left. */
export function useOf(census: Census, poolers: number, reserve?: number): Omit<BudgetUse, "waiting"> {
  const budget = budgetOf(census, poolers, reserve);
  const used = census.pools.reduce((total, { held }) => total + held, 0);
  const free = census.maxConnections - census.privileged - census.connections;
  const left = used + free - Math.min(LEFT_FREE, budget.reserve);
  return { ...budget, used, available: Math.max(0, Math.min(budget.connections, left)) };
}

/**
 * All that the server counts beyond this host's pools. Nobody says what another host wants: a pool is taken to want as many more as it
 * has just opened, and at least one, so that it finds room to show its demand. A transaction pool with a spare connection wants none.
 *
 * @param own by role: the connections that this host's pools had at the count.
 */
export function othersOf(
  { pools }: Census,
  own: ReadonlyMap<string, number>,
  spec: PoolerSpec,
): readonly OtherPool[] {
  const unmatched = new Map(own);
  // Its own first. After a renewal this host's older connections show another certificate.
  return pools
    .toSorted((a, b) => Number(b.isOwn) - Number(a.isOwn))
    .flatMap(({ role, isOwn, held: counted, young, hasSpare }) => {
      const matched = Math.min(counted, unmatched.get(role) ?? 0);
      unmatched.set(role, (unmatched.get(role) ?? 0) - matched);
      const held = counted - matched;
      if (held === 0) return [];
      // A process outlives its connection until its query ends, and no pool can give it back.
      if (isOwn) return [{ isSession: true, held, growth: 0 }];
      const isSession = modeOf(spec, role) === "session";
      return [{ isSession, held, growth: hasSpare && !isSession ? 0 : Math.max(1, young) }];
    });
}
