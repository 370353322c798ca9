/**
 * Tracks the time on the member's clock, because most timestamps that the console shows come from that clock.
 */
import { signal } from "@preact/signals";

/**
 * A smaller clock skew is ignored, because the `Date` header has a resolution of one second and takes a
 * moment to arrive.
 */
const SKEW_MS_MIN = 3_000;

let memberClockSkewMs = 0;

/**
 * The member's current time, in milliseconds since 1970. It is updated each second while the tab is visible.
 */
export const wallMs = signal(Date.now());

/** Updates the clock skew from the `Date` header of a response. */
export function updateClockSkew(date: string | null): void {
  const skewMs = Date.parse(date ?? "") - Date.now();
  if (Number.isFinite(skewMs)) memberClockSkewMs = Math.abs(skewMs) < SKEW_MS_MIN ? 0 : skewMs;
}

/** A point in time, recorded so that its age can be computed later. */
export interface Timestamp {
  readonly monotonicMs: number;
  readonly browserMs: number;
  /** The time on the member's clock, in ISO 8601. */
  readonly at: string;
}

/** Returns the current point in time. */
export function timestampNow(): Timestamp {
  const browserMs = Date.now();
  return {
    monotonicMs: performance.now(),
    browserMs,
    at: new Date(browserMs + memberClockSkewMs).toISOString(),
  };
}

/**
 * Returns the larger of the ages on the two clocks, because the monotonic clock stops while a laptop sleeps,
 * and the wall clock can be set back.
 */
export function ageMs({ monotonicMs: steadyMs, browserMs }: Timestamp): number {
  return Math.max(performance.now() - steadyMs, Date.now() - browserMs);
}

function updateWallClock(): void {
  if (!document.hidden) wallMs.value = Date.now() + memberClockSkewMs;
}

setInterval(updateWallClock, 1_000);
document.addEventListener("visibilitychange", updateWallClock);
