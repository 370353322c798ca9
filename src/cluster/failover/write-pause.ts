/** Computes for how long clients could not write during a change of the primary. */
import type { Observation } from "../observation.ts";
import type { FailoverRecord } from "../state.ts";

/**
 * Returns for how long the primary has served no clients by now, according to its member's status. Null if
 * the member reports no downtime.
 */
export function downForMs(primary: Observation | undefined, nowMs: number): number | null {
  const downMs = primary?.status.downMs;
  if (primary === undefined || downMs === undefined) return null;
  return Math.round(downMs + Math.max(0, nowMs - primary.statusAtMs));
}

/**
 * Returns the time from when the old primary stopped serving until the new primary could acknowledge its
 * first commit. Null if the new primary has not become writable, or the start of the downtime is unknown.
 */
export function pauseOf(records: readonly FailoverRecord[], record: FailoverRecord): number | null {
  const afterMs = writableAfterMs(record);
  const beforeMs = pausedBefore(records, record);
  return afterMs === undefined || beforeMs === null ? null : beforeMs + afterMs;
}

/** Returns the time from when the old primary stopped serving until the fence. Null if it is unknown. */
export function pausedBefore(records: readonly FailoverRecord[], record: FailoverRecord): number | null {
  const former = records.find(({ nextEpoch }) => nextEpoch === record.epoch);
  // The old primary never became writable, so the downtime started with the previous change of the primary.
  if (former !== undefined && writableAfterMs(former) === undefined) {
    const beforeMs = pausedBefore(records, former);
    return beforeMs === null ? null : beforeMs + Math.max(0, record.atMs - former.atMs);
  }
  return record.detectionMs;
}

function writableAfterMs({ phases }: FailoverRecord): number | undefined {
  return phases.find(({ phase }) => phase === "writable")?.afterMs;
}
