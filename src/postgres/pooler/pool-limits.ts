/**
 * PgBouncer's settings that keep its pools within the budget. `SET` changes them without a reload, and ends no login.
 *
 * All pools to the primary have one size. Session pools grow beyond it as PgBouncer's "reserve pool", but only while that has a timeout: so it is a gate.
 */
import { ownModesOf, type PoolerSpec, type PoolMode } from "../../cluster/pooler/pooler-spec.ts";
import type { Share } from "../../cluster/pooler/share-budget.ts";

export type PoolLimits = Readonly<Record<string, string>>;

export const GATE_OPEN = { reserve_pool_timeout: "0.00001" } as const;
export const GATE_SHUT = { reserve_pool_timeout: "0" } as const;
/** Idle connections soon return to the budget. `min_pool_size` spares a pool's last one. */
const GIVES_BACK = { server_idle_timeout: "3" } as const;

/**
 * These are PgBouncer's own times, except that idle connections are soon closed where they are reset anyway. Without the reset, an
 * application that has a pool to itself keeps its `SET` for as long as the connections live.
 */
export function unhurried(resets: boolean): PoolLimits {
  return { server_lifetime: "3600", ...(resets ? GIVES_BACK : { server_idle_timeout: "600" }) };
}

/** No pool begins a login. The limit for each role also holds the pools that have a size of their own. */
export const NO_GROWTH = {
  default_pool_size: "1",
  max_user_connections: "1",
  ...GATE_SHUT,
  ...unhurried(false),
};

/** PgBouncer takes a limit of 0 on a line for the general one, so this stands for none. */
export const UNLIMITED = 1_000_000;

/** How far a pool may grow through the gate. */
export function beyondSize(mode: PoolMode): number {
  return mode === "session" ? UNLIMITED : 0;
}

/** The size in PgBouncer's file, which holds without a supervisor. Nobody passes cancels then, so it is large unless it limits transactions. */
export function sizeInFile(spec: PoolerSpec): number {
  const hasTransactions = [spec.mode, ...ownModesOf(spec).map(([, mode]) => mode)].includes("transaction");
  return hasTransactions ? spec.poolSize : Math.max(spec.poolSize, spec.maxClients);
}

/**
 * The size at which a pool with so many connections opens one for a request to cancel a query. PgBouncer does that only while the pool has
 * less than twice the size, and until then the request keeps the pool's waiting clients from getting any.
 */
export function sizeForCancel(servers: number): number {
  return Math.floor(servers / 2) + 1;
}

/**
 * PgBouncer closes only idle connections beyond the size, but old ones whenever a transaction ends: in each pool one in the lifetime divided
 * by the size. So a share that `takesBack` has a lifetime which makes that a tenth of a second.
 */
export function poolLimits(
  { size, most, takesBack, isCrowded, hasLeftovers }: Share,
  resets = false,
): PoolLimits {
  return {
    default_pool_size: String(size),
    max_db_connections: String(Math.min(most, UNLIMITED)),
    min_pool_size: hasLeftovers ? "0" : "1",
    ...GATE_SHUT,
    ...unhurried(resets),
    ...(isCrowded ? GIVES_BACK : {}),
    ...(takesBack ? { server_lifetime: String(size / 10) } : {}),
  };
}
