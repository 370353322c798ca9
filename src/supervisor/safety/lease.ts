/**
 * Computes the times of a lease, with pure functions of the host's own clock in milliseconds.
 *
 * Without standbys that acknowledge commits, PostgreSQL may be primary only under a lease, which expires
 * unless it is extended. The leader, on another host, waits for longer than the lease can last. So this host
 * may end a lease too early, but never too late.
 */
import type { Epoch } from "../../base/ids.ts";

/** The permission for PostgreSQL to be primary in `epoch` until `untilMs`. */
export interface Lease {
  readonly epoch: Epoch;
  readonly untilMs: number;
  /**
   * The duration of the lease, counted from the timestamp of its last extension (`stampMs`). The timing of
   * the shutdown depends on the duration.
   */
  readonly durationMs: number;
}

export interface LeaseExtension {
  readonly epoch: Epoch;
  /**
   * The time by this host's clock at which it made the status that the leader has confirmed. It is valid only
   * during the same boot.
   */
  readonly stampMs: number;
  readonly durationMs: number;
}

/**
 * Returns how long before the lease's expiry the shutdown starts: a third of a short lease, and one second of
 * a long one.
 */
export function stopBudgetMs(durationMs: number): number {
  return Math.min(1_000, durationMs / 3);
}

/**
 * The share of the remaining lease that is given to the fast shutdown, in which connected standbys still
 * receive WAL. The rest is for the immediate shutdown.
 */
const FAST_SHUTDOWN_SHARE = 0.7;

/** Returns the time at which the shutdown of PostgreSQL starts. */
export function stopsAtMs(lease: Lease): number {
  return lease.untilMs - stopBudgetMs(lease.durationMs);
}

/**
 * Checks whether PostgreSQL may become or stay primary under this lease, which is so until the shutdown is
 * due.
 */
export function isLeaseValid(lease: Lease | null, nowMs: number): lease is Lease {
  return lease !== null && nowMs < stopsAtMs(lease);
}

/**
 * Returns the time limits of the fast shutdown and of the immediate shutdown that follows it. After both,
 * PostgreSQL is killed.
 */
export function shutdownTimeouts(
  lease: Lease,
  nowMs: number,
): { readonly fastMs: number; readonly immediateMs: number } {
  const remainingMs = Math.max(0, lease.untilMs - nowMs);
  const fastMs = remainingMs * FAST_SHUTDOWN_SHARE;
  return { fastMs, immediateMs: remainingMs - fastMs };
}

/**
 * Returns the lease after an extension, which never shortens a lease within its epoch. The extension has no
 * effect if it is of an older epoch, if its timestamp is too old, or if its timestamp lies in the future
 * because it is of another boot, whose clock began elsewhere (`process/host-time.ts`).
 */
export function extendedLease(lease: Lease | null, extension: LeaseExtension, nowMs: number): Lease | null {
  const { epoch, stampMs, durationMs } = extension;
  if (lease !== null && epoch < lease.epoch) return lease;
  const candidate: Lease = { epoch, untilMs: stampMs + durationMs, durationMs };
  if (stampMs > nowMs || !isLeaseValid(candidate, nowMs)) return lease;
  if (lease === null || epoch > lease.epoch) return candidate;
  return candidate.untilMs > lease.untilMs ? candidate : lease;
}
