/**
 * Describes the maintenance window, in which pending restarts are carried out automatically (`roadmap/0011`).
 */
import { isSameJson } from "../../base/json-hash.ts";
import { DEFAULT_TIME_ZONE, lastDue, nextDue, type Schedule } from "../../base/schedule.ts";

export interface MaintenanceSpec {
  /** When a window opens, in the syntax of `base/schedule.ts`. */
  readonly schedule: string;
  /**
   * The length of a window in elapsed time, so a change to or from daylight saving time does not affect it.
   */
  readonly durationMs: number;
  /** The time zone of the schedule. If absent, it is UTC. */
  readonly timeZone?: string;
  readonly restartPending: boolean;
}

/** What the cluster state records about its maintenance windows. All times are wall-clock times. */
export interface WindowRecord {
  /**
   * Only a window that opens after this time may be used. It is the start of the last window that was used,
   * or the time when the spec's section `maintenance` was changed.
   */
  readonly afterMs: number;
  /**
   * The last restart operation that a window started. Absent if there was none since the spec's section
   * `maintenance` was changed.
   */
  readonly operationId?: string;
  /** Absent if no restart is pending. */
  readonly pending?: PendingRestart;
}

/** What the leader has recorded about a pending restart, for the next leader and for `guacamole status`. */
export interface PendingRestart {
  readonly sinceMs: number;
  /** The last reason for which the restart had to wait during a window. Absent if it has not had to wait. */
  readonly waited?: WindowObstacle & { readonly atMs: number };
  /** The last window that has passed without the restart. Absent if no window was missed. */
  readonly missed?: WindowObstacle;
}

/** A window, identified by its start, with the reason why the restart did not take place in it. */
export interface WindowObstacle {
  readonly startMs: number;
  /** Why the restart did not take place, as a clause. */
  readonly why: string;
}

/** The name that is recorded as the author of restarts that a window starts. */
export const WINDOW_AUTHOR = "maintenance window";

function scheduleOf({ schedule, timeZone = DEFAULT_TIME_ZONE }: MaintenanceSpec): Schedule {
  return { text: schedule, timeZone };
}

/** Returns the start of the first window that opens after `afterMs`. */
export function nextWindowStart(spec: MaintenanceSpec, afterMs: number): number {
  return nextDue(scheduleOf(spec), afterMs);
}

/**
 * Returns the start of the last window that opens after `afterMs` and no later than `untilMs`. Null if there
 * is none.
 */
export function lastWindowStart(spec: MaintenanceSpec, afterMs: number, untilMs: number): number | null {
  const firstMs = nextWindowStart(spec, afterMs);
  // Usually at most one window opens in the range, so searching on from the first one is cheap.
  return firstMs > untilMs ? null : (lastDue(scheduleOf(spec), firstMs, untilMs) ?? firstMs);
}

/**
 * Returns the start of the window that is open now, or of the latest one if several overlap. Null if no
 * window is open.
 */
export function openWindowStart(spec: MaintenanceSpec, nowMs: number): number | null {
  return lastWindowStart(spec, nowMs - spec.durationMs, nowMs);
}

/** Returns the start of the first window that may still start a restart. That window may already be open. */
export function usableWindowStart(spec: MaintenanceSpec, { afterMs }: WindowRecord, nowMs: number): number {
  const openMs = openWindowStart(spec, nowMs);
  return openMs !== null && openMs > afterMs ? openMs : nextWindowStart(spec, Math.max(nowMs, afterMs));
}

/**
 * Returns the record of windows after a change of the spec, or undefined if the new spec has no section
 * `maintenance`. A window that is open when that section changes is not used. So an operator who mistypes a
 * schedule or a time zone sees the next windows before anything restarts.
 */
export function windowRecordAfterChange(
  record: WindowRecord | undefined,
  before: MaintenanceSpec | undefined,
  after: MaintenanceSpec | undefined,
  atMs: number,
): WindowRecord | undefined {
  if (after === undefined) return undefined;
  return isSameJson(before, after) ? record : { afterMs: Math.max(atMs, record?.afterMs ?? atMs) };
}
