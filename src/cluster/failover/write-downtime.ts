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
export function writeDowntimeMsOf(records: readonly FailoverRecord[], record: FailoverRecord): number | null {
  const afterFenceMs = writableAfterMs(record);
  const beforeFenceMs = downtimeBeforeFenceMs(records, record);
  return afterFenceMs === undefined || beforeFenceMs === null ? null : beforeFenceMs + afterFenceMs;
}

/** Returns the time from when the old primary stopped serving until the fence. Null if it is unknown. */
export function downtimeBeforeFenceMs(
  records: readonly FailoverRecord[],
  record: FailoverRecord,
): number | null {
  const previousRecord = records.find(({ nextEpoch }) => nextEpoch === record.epoch);
  // The old primary never became writable, so the downtime started with the previous change of the primary.
  if (previousRecord !== undefined && writableAfterMs(previousRecord) === undefined) {
    const beforeFenceMs = downtimeBeforeFenceMs(records, previousRecord);
    return beforeFenceMs === null ? null : beforeFenceMs + Math.max(0, record.atMs - previousRecord.atMs);
  }
  return record.detectionMs;
}

function writableAfterMs({ phases }: FailoverRecord): number | undefined {
  return phases.find(({ phase }) => phase === "writable")?.afterMs;
}
