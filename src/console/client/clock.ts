/**
 * Tracks the time on the member's clock, because most timestamps that the console shows come from that clock.
 */
import { signal } from "@preact/signals";

/**
 * A smaller clock skew is ignored, because the `Date` header has a resolution of one second and takes a
 * moment to arrive.
 */
const SKEW_MS_MIN = 3_000;

let aheadMs = 0;

/**
 * The member's current time, in milliseconds since 1970. It is updated each second while the tab is visible.
 */
export const wallMs = signal(Date.now());

/** Updates the clock skew from the `Date` header of a response. */
export function learnTime(date: string | null): void {
  const skewMs = Date.parse(date ?? "") - Date.now();
  if (Number.isFinite(skewMs)) aheadMs = Math.abs(skewMs) < SKEW_MS_MIN ? 0 : skewMs;
}

/** A point in time, recorded so that its age can be computed later. */
export interface Stamp {
  readonly steadyMs: number;
  readonly browserMs: number;
  /** The time on the member's clock, in ISO 8601. */
  readonly at: string;
}

/** Returns the current point in time. */
export function stamp(): Stamp {
  const browserMs = Date.now();
  return { steadyMs: performance.now(), browserMs, at: new Date(browserMs + aheadMs).toISOString() };
}

/**
 * Returns the larger of the ages on the two clocks, because the monotonic clock stops while a laptop sleeps,
 * and the wall clock can be set back.
 */
export function ageMs({ steadyMs, browserMs }: Stamp): number {
  return Math.max(performance.now() - steadyMs, Date.now() - browserMs);
}

function advance(): void {
  if (!document.hidden) wallMs.value = Date.now() + aheadMs;
}

setInterval(advance, 1_000);
document.addEventListener("visibilitychange", advance);
