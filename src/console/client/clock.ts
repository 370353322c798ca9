/** The time by the member's clock, which has written most times that the console shows. */
import { signal } from "@preact/signals";

/** The header `Date` has whole seconds, and takes a moment to arrive. */
const SKEW_MS_MIN = 3_000;

let aheadMs = 0;

/** Milliseconds since 1970. It advances each second. */
export const wallMs = signal(Date.now());

/** Takes the member's time from the header `Date` of an answer. */
export function learnTime(date: string | null): void {
  const skewMs = Date.parse(date ?? "") - Date.now();
  if (Number.isFinite(skewMs)) aheadMs = Math.abs(skewMs) < SKEW_MS_MIN ? 0 : skewMs;
}

/** A moment, for asking later how long ago it was. */
export interface Stamp {
  readonly steadyMs: number;
  readonly browserMs: number;
  /** By the member's clock. */
  readonly at: string;
}

/** This moment. */
export function stamp(): Stamp {
  const browserMs = Date.now();
  return { steadyMs: performance.now(), browserMs, at: new Date(browserMs + aheadMs).toISOString() };
}

/** The steady clock stands still while a laptop sleeps, and the other one can be set back: the longer time counts. */
export function ageMs({ steadyMs, browserMs }: Stamp): number {
  return Math.max(performance.now() - steadyMs, Date.now() - browserMs);
}

function advance(): void {
  if (!document.hidden) wallMs.value = Date.now() + aheadMs;
}

setInterval(advance, 1_000);
document.addEventListener("visibilitychange", advance);
