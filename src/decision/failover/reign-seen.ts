import type { Epoch } from "../../base/ids.ts";
import type { Reign } from "../../cluster/state.ts";

/** When a member first saw the present epoch and its fence, by the member's monotonic clock. */
export interface ReignSeen {
  readonly epoch: Epoch | null;
  readonly sinceMs: number;
  /** When the member first saw the present epoch's fence. Null if the epoch is not fenced. */
  readonly fenceSinceMs: number | null;
  /** When the member first saw the previous epoch's fence. Null if it never saw that fence. */
  readonly lastFenceSinceMs: number | null;
}

/** The record of a member that has not seen any epoch yet. */
export const NO_REIGN_SEEN: ReignSeen = {
  epoch: null,
  sinceMs: 0,
  fenceSinceMs: null,
  lastFenceSinceMs: null,
};

/** Updates the record from the present cluster state. Returns the same object if nothing has changed. */
export function seeReign(seen: ReignSeen, reign: Reign | null, nowMs: number): ReignSeen {
  const epoch = reign?.epoch ?? null;
  const isFenced = reign !== null && reign.fence !== null;
  if (epoch !== seen.epoch) {
    const fenceSinceMs = isFenced ? nowMs : null;
    return { epoch, sinceMs: nowMs, fenceSinceMs, lastFenceSinceMs: seen.fenceSinceMs };
  }
  return isFenced && seen.fenceSinceMs === null ? { ...seen, fenceSinceMs: nowMs } : seen;
}
