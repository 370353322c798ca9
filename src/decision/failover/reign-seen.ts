import type { Epoch } from "../../base/ids.ts";
import type { Reign } from "../../cluster/state.ts";

/** When a member first saw the present epoch and its fence, by its monotonic clock. */
export interface ReignSeen {
  readonly epoch: Epoch | null;
  readonly sinceMs: number;
  /** Null: there is no fence. */
  readonly fenceSinceMs: number | null;
  /** When it saw the previous epoch's fence. Null: it did not. */
  readonly lastFenceSinceMs: number | null;
}

/** A member that has seen nothing yet. */
export const NO_REIGN_SEEN: ReignSeen = {
  epoch: null,
  sinceMs: 0,
  fenceSinceMs: null,
  lastFenceSinceMs: null,
};

/** Updates the record with the present cluster state. It returns the same object if nothing has changed. */
export function seeReign(seen: ReignSeen, reign: Reign | null, nowMs: number): ReignSeen {
  const epoch = reign?.epoch ?? null;
  const isFenced = reign !== null && reign.fence !== null;
  if (epoch !== seen.epoch) {
    const fenceSinceMs = isFenced ? nowMs : null;
    return { epoch, sinceMs: nowMs, fenceSinceMs, lastFenceSinceMs: seen.fenceSinceMs };
  }
  return isFenced && seen.fenceSinceMs === null ? { ...seen, fenceSinceMs: nowMs } : seen;
}
