/**
 * PgBouncer's settings that keep its pools within the budget. `SET` changes them without a reload, and ends no login.
 *
 * All pools have one size. Session pools grow beyond it as PgBouncer's "reserve pool", but only while that has a timeout: so it is a gate.
 */
import type { PoolMode } from "../../cluster/pooler/pooler-spec.ts";

export type PoolLimits = Readonly<Record<string, string>>;

export const GATE_OPEN = { reserve_pool_timeout: "0.00001" } as const;
export const GATE_SHUT = { reserve_pool_timeout: "0" } as const;

/**
 * The short lifetime is for the changes that the supervisor misses: it may be away, and a change may be undone between two of its looks.
 * Without the reset, a job that has a pool to itself keeps its `SET` for as long as the connection lives.
 */
export function unhurried(resets: boolean): PoolLimits {
  return { server_lifetime: resets ? "60" : "3600", query_wait_timeout: "120" };
}

/** A session's first query fails when it has waited so long for the budget. */
export const SESSION_WAIT_MS = 10_000;

/** How far a pool may grow through the gate. */
export function beyondSize(mode: PoolMode): number {
  return mode === "session" ? 1_000_000 : 0;
}

/**
 * @param takesBack PgBouncer closes only idle connections beyond the size, but old ones whenever a transaction ends: in each pool one in
 * the lifetime divided by the size, which is then a tenth of a second.
 */
export function poolLimits(
  size: number,
  takesBack: boolean,
  refusesSessions: boolean,
  resets = false,
): PoolLimits {
  return {
    default_pool_size: String(size),
    ...GATE_SHUT,
    ...unhurried(resets),
    ...(takesBack ? { server_lifetime: String(size / 10) } : {}),
    ...(refusesSessions ? { query_wait_timeout: String(SESSION_WAIT_MS / 1_000) } : {}),
  };
}
