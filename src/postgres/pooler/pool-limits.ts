/**
 * PgBouncer's settings that keep its pools within the budget. `SET` changes them without a reload, and ends no login.
 *
 * All pools have one size. Session pools grow beyond it as PgBouncer's "reserve pool", but only while that has a timeout: so it is a gate.
 */
import { ownModesOf, type PoolerSpec, type PoolMode } from "../../cluster/pooler/pooler-spec.ts";

export type PoolLimits = Readonly<Record<string, string>>;

export const GATE_OPEN = { reserve_pool_timeout: "0.00001" } as const;
export const GATE_SHUT = { reserve_pool_timeout: "0" } as const;
/** Idle connections soon return to the budget. `min_pool_size` spares a pool's last one. */
const GIVES_BACK = { server_idle_timeout: "3" } as const;

/**
 * The short lifetime is for the changes that the supervisor misses: it may be away, and a change may be undone between two of its looks.
 * Without the reset, an application that has a pool to itself keeps its `SET` for as long as the connections live. They then have
 * PgBouncer's own times, as in release 0.4.0.
 */
export function unhurried(resets: boolean): PoolLimits {
  const times = resets
    ? { server_lifetime: "60", ...GIVES_BACK }
    : { server_lifetime: "3600", server_idle_timeout: "600" };
  return { ...times, query_wait_timeout: "120" };
}

/** A session's first query fails when it has waited so long for the budget. */
export const SESSION_WAIT_MS = 10_000;

/** How far a pool may grow through the gate. */
export function beyondSize(mode: PoolMode): number {
  return mode === "session" ? 1_000_000 : 0;
}

/** The size in PgBouncer's file, which holds without a supervisor. Nobody passes cancels then, so it is large unless it limits transactions. */
export function sizeInFile(spec: PoolerSpec): number {
  const hasTransactions = [spec.mode, ...ownModesOf(spec).map(([, mode]) => mode)].includes("transaction");
  return hasTransactions ? spec.poolSize : Math.max(spec.poolSize, spec.maxClients);
}

/** The pooler's own queries are short, so a longer wait is behind one that hangs on a dead server. */
const OWN_WAIT_MS = 500;

interface BlockedPool {
  /** Of the pooler's own role. Clients' logins wait in it. */
  readonly isOwn: boolean;
  readonly servers: number;
  /** Requests to cancel a query that wait for a connection. */
  readonly cancels: number;
  readonly longestWaitMs: number;
}

/**
 * The size at which a pool opens a connection that the budget must not hold back. 0: it waits for none. A request to cancel gets one only
 * while its pool has less than twice the size, and keeps the pool's waiting clients from getting any.
 */
export function sizeToPass({ isOwn, servers, cancels, longestWaitMs }: BlockedPool, size: number): number {
  if (cancels > 0) return Math.floor(servers / 2) + 1;
  return isOwn && longestWaitMs >= OWN_WAIT_MS ? Math.min(servers, size) + 1 : 0;
}

/**
 * @param takesBack PgBouncer closes only idle connections beyond the size, but old ones whenever a transaction ends: in each pool one in
 * the lifetime divided by the size, which is then a tenth of a second.
 * @param isCrowded as in `Share`.
 */
export function poolLimits(
  size: number,
  takesBack: boolean,
  refusesSessions: boolean,
  resets = false,
  isCrowded = false,
): PoolLimits {
  return {
    default_pool_size: String(size),
    ...GATE_SHUT,
    ...unhurried(resets),
    ...(isCrowded ? GIVES_BACK : {}),
    ...(takesBack ? { server_lifetime: String(size / 10) } : {}),
    ...(refusesSessions ? { query_wait_timeout: String(SESSION_WAIT_MS / 1_000) } : {}),
  };
}
