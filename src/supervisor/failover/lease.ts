/**
 * The times of a lease: pure functions of the host's own time, in milliseconds.
 *
 * Without standbys that acknowledge commits, PostgreSQL may be primary only under a lease. It ends by itself. The leader, on another
 * host, waits longer than it can last, so here it may only end too early.
 */
import type { Epoch } from "../../base/ids.ts";

/** PostgreSQL may be primary in `epoch` until `untilMs`. */
export interface Lease {
  readonly epoch: Epoch;
  readonly untilMs: number;
  /** The duration from the last stamp on. The times of the shutdown depend on it. */
  readonly durationMs: number;
}

export interface LeaseExtension {
  readonly epoch: Epoch;
  /** The host's time in a status of this boot. */
  readonly stampMs: number;
  readonly durationMs: number;
}

/** How long before the end of the lease the shutdown starts: a third of a short lease, a second of a long one. */
export function stopBudgetMs(durationMs: number): number {
  return Math.min(1_000, durationMs / 3);
}

/** The part of that time in which connected standbys still receive WAL. The rest is for the immediate stop. */
const FAST_SHARE = 0.7;

/** When the shutdown of PostgreSQL starts. */
export function stopsAtMs(lease: Lease): number {
  return lease.untilMs - stopBudgetMs(lease.durationMs);
}

/** Whether PostgreSQL may (still) become primary under this lease: it has not ended, and the shutdown has not started. */
export function isStanding(lease: Lease | null, nowMs: number): lease is Lease {
  return lease !== null && nowMs < stopsAtMs(lease);
}

/** The time limits of the fast stop and of the immediate one, after which PostgreSQL is killed. */
export function stopTimes(
  lease: Lease,
  nowMs: number,
): { readonly fastMs: number; readonly immediateMs: number } {
  const leftMs = Math.max(0, lease.untilMs - nowMs);
  const fastMs = leftMs * FAST_SHARE;
  return { fastMs, immediateMs: leftMs - fastMs };
}

/**
 * The lease after an extension. It never gets shorter. A stamp that is too old, lies in the future (of another boot), or is of an older
 * epoch has no effect.
 */
export function extended(lease: Lease | null, extension: LeaseExtension, nowMs: number): Lease | null {
  const { epoch, stampMs, durationMs } = extension;
  if (lease !== null && epoch < lease.epoch) return lease;
  const candidate: Lease = { epoch, untilMs: stampMs + durationMs, durationMs };
  if (stampMs > nowMs || !isStanding(candidate, nowMs)) return lease;
  if (lease === null || epoch > lease.epoch) return candidate;
  return candidate.untilMs > lease.untilMs ? candidate : lease;
}
