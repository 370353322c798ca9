import type { Epoch } from "../../base/ids.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";

/** When a member first saw the present epoch and its fence, by the member's monotonic clock. */
export interface EpochSeen {
  readonly epoch: Epoch | null;
  readonly sinceMs: number;
  /** When the member first saw the present epoch's fence. Null if the epoch is not fenced. */
  readonly fenceSinceMs: number | null;
  /** When the member first saw the previous epoch's fence. Null if it never saw that fence. */
  readonly lastFenceSinceMs: number | null;
}

/** The record of a member that has not seen any epoch yet. */
export const NO_EPOCH_SEEN: EpochSeen = {
  epoch: null,
  sinceMs: 0,
  fenceSinceMs: null,
  lastFenceSinceMs: null,
};

/** Updates the record from the present cluster state. Returns the same object if nothing has changed. */
export function updateEpochSeen(previous: EpochSeen, reign: EpochState | null, nowMs: number): EpochSeen {
  const epoch = reign?.epoch ?? null;
  const isFenced = reign !== null && reign.fence !== null;
  if (epoch !== previous.epoch) {
    const fenceSinceMs = isFenced ? nowMs : null;
    return { epoch, sinceMs: nowMs, fenceSinceMs, lastFenceSinceMs: previous.fenceSinceMs };
  }
  return isFenced && previous.fenceSinceMs === null ? { ...previous, fenceSinceMs: nowMs } : previous;
}
