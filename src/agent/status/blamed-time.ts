/**
 * Measures for how long PostgreSQL has failed to answer its member, without the time that the member itself
 * has waited for a processor. On an overloaded host, probes miss their deadlines although PostgreSQL works.
 */

/** A time by the monotonic clock, and for how long the member had waited for a processor until then. */
export interface Moment {
  readonly atMs: number;
  readonly waitedMs: number;
}

/** The most that one failure is excused for, so that a server that hangs on a busy host is still replaced. */
const EXCUSED_MS_MAX = 20_000;

/** Returns the part of the time between two moments for which PostgreSQL is to blame. */
export function blamedMs(since: Moment, now: Moment): number {
  const excusedMs = Math.min(now.waitedMs - since.waitedMs, EXCUSED_MS_MAX);
  return Math.max(0, Math.round(now.atMs - since.atMs - excusedMs));
}
