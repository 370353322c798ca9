/** How long clients could not write at a change of the primary. */
import type { Observation } from "../observation.ts";
import type { FailoverRecord } from "../state.ts";

/** For how long the primary has served no clients by now, as its member reports it. Null: it reports no such thing. */
export function downForMs(primary: Observation | undefined, nowMs: number): number | null {
  const downMs = primary?.status.downMs;
  if (primary === undefined || downMs === undefined) return null;
  return Math.round(downMs + Math.max(0, nowMs - primary.statusAtMs));
}

/**
 * From the end of the old primary's service to the first commit that the new one could acknowledge. Null: that has not come, or the
 * beginning is unknown.
 */
export function pauseOf(records: readonly FailoverRecord[], record: FailoverRecord): number | null {
  const afterMs = writableAfterMs(record);
  const beforeMs = pausedBefore(records, record);
  return afterMs === undefined || beforeMs === null ? null : beforeMs + afterMs;
}

/** From the end of the old primary's service until the fence. Null: unknown. */
export function pausedBefore(records: readonly FailoverRecord[], record: FailoverRecord): number | null {
  const former = records.find(({ nextEpoch }) => nextEpoch === record.epoch);
  // The old primary never accepted a write, so the pause is still that of the change before.
  if (former !== undefined && writableAfterMs(former) === undefined) {
    const beforeMs = pausedBefore(records, former);
    return beforeMs === null ? null : beforeMs + Math.max(0, record.atMs - former.atMs);
  }
  return record.detectionMs;
}

function writableAfterMs({ phases }: FailoverRecord): number | undefined {
  return phases.find(({ phase }) => phase === "writable")?.afterMs;
}
