/**
 * Computes the PgBouncer settings that keep its pools within the connection budget. `SET` on the console
 * changes these settings without a reload, and interrupts no login.
 *
 * All pools to the primary have the same size. Session pools grow beyond that size through PgBouncer's
 * reserve pool, which is used only while `reserve_pool_timeout` is not 0. So the supervisor opens and closes
 * the reserve pool with that setting.
 */
import { hasTransactionPooling, type PoolerSpec, type PoolMode } from "../../cluster/pooler/pooler-spec.ts";
import type { BudgetShare } from "../../cluster/pooler/share-budget.ts";

/** Values of PgBouncer's settings, by name. */
export type PoolLimits = Readonly<Record<string, string>>;

export const RESERVE_POOL_OPEN = { reserve_pool_timeout: "0.00001" } as const;
export const RESERVE_POOL_CLOSED = { reserve_pool_timeout: "0" } as const;
/**
 * With this timeout, PgBouncer soon closes idle server connections, which frees them for other pools.
 * `min_pool_size` protects a pool's last connection from the timeout.
 */
const SHORT_IDLE_TIMEOUT = { server_idle_timeout: "3" } as const;

/**
 * Returns PgBouncer's default lifetime and idle timeout, except that idle connections are closed soon if they
 * are reset after each transaction anyway. Without the reset, an application that has a pool to itself keeps
 * its `SET` for as long as the connections last.
 */
export function normalTimeouts(resets: boolean): PoolLimits {
  return { server_lifetime: "3600", ...(resets ? SHORT_IDLE_TIMEOUT : { server_idle_timeout: "600" }) };
}

/**
 * The limits at which no pool opens a further server connection. `max_user_connections` also restricts the
 * pools that have their own `pool_size`.
 */
export const NO_GROWTH = {
  default_pool_size: "1",
  max_user_connections: "1",
  ...RESERVE_POOL_CLOSED,
  ...normalTimeouts(false),
};

/**
 * The value that stands for no limit. 0 cannot be used, because on a database's or a role's line PgBouncer
 * reads 0 as "use the global limit".
 */
export const UNLIMITED = 1_000_000;

/**
 * Returns `reserve_pool_size`, that is, how far a pool of this mode may grow beyond its size while the
 * reserve pool is open.
 */
export function reservePoolSizeOf(mode: PoolMode): number {
  return mode === "session" ? UNLIMITED : 0;
}

/**
 * Returns the pool size for PgBouncer's configuration file, which applies while no supervisor runs. Nobody
 * then raises the size for cancel requests (see `poolSizeForCancel`), so the size is large unless it has to
 * limit a transaction pool.
 */
export function poolSizeInFile(spec: PoolerSpec): number {
  return hasTransactionPooling(spec) ? spec.poolSize : Math.max(spec.poolSize, spec.maxClients);
}

/**
 * Returns the pool size at which a pool with `servers` connections opens one more for a cancel request.
 * PgBouncer does that only while the pool has fewer connections than twice its size. Until then the request
 * keeps the pool's waiting clients from getting a connection.
 */
export function poolSizeForCancel(servers: number): number {
  return Math.floor(servers / 2) + 1;
}

/**
 * Returns the settings that enforce this host's share of the connection budget.
 *
 * Of the connections beyond a pool's size, PgBouncer closes only idle ones. But when a transaction ends, it
 * closes a connection that has exceeded `server_lifetime`, at most one per pool every `server_lifetime /
 * size` seconds. So to shrink a busy pool (`shouldShrinkBusyPool`), the lifetime is set to make that interval
 * a tenth of a second.
 */
export function poolLimits(
  { size, most, shouldShrinkBusyPool: takesBack, isBudgetNearlyUsed: isCrowded, hasLeftovers }: BudgetShare,
  resets = false,
): PoolLimits {
  return {
    default_pool_size: String(size),
    max_db_connections: String(Math.min(most, UNLIMITED)),
    min_pool_size: hasLeftovers ? "0" : "1",
    ...RESERVE_POOL_CLOSED,
    ...normalTimeouts(resets),
    ...(isCrowded ? SHORT_IDLE_TIMEOUT : {}),
    ...(takesBack ? { server_lifetime: String(size / 10) } : {}),
  };
}
