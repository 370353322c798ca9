/** The maintenance window, in which pending restarts happen by themselves (`roadmap/0011`). */
import { isSameJson } from "../../base/json-hash.ts";
import { DEFAULT_TIME_ZONE, lastDue, nextDue, type Schedule } from "../../base/schedule.ts";

export interface MaintenanceSpec {
  /** When a window opens: a text of `base/schedule.ts`. */
  readonly schedule: string;
  /** Elapsed time, so a change of summer time makes no window longer or shorter. */
  readonly durationMs: number;
  /** Absent: UTC. */
  readonly timeZone?: string;
  readonly restartPending: boolean;
}

/** What the cluster remembers of its windows. All times are of wall clocks. */
export interface WindowRecord {
  /** Only a window that opens later may be used: the start of the last one that was, or the time when the section was changed. */
  readonly afterMs: number;
  /** The last restart that a window began. Absent: none since the section was changed. */
  readonly operationId?: string;
  /** Absent: no restart is pending. */
  readonly pending?: PendingRestart;
}

/** The leader's notes on a pending restart, so that the next leader and `status` have them. */
export interface PendingRestart {
  readonly sinceMs: number;
  /** The last obstacle inside a window. Absent: there was none. */
  readonly waited?: WindowNote & { readonly atMs: number };
  /** The last window that has passed without the restart. Absent: none has. */
  readonly missed?: WindowNote;
}

export interface WindowNote {
  readonly startMs: number;
  /** A clause. */
  readonly why: string;
}

/** The author of the restarts that a window begins. */
export const BY_WINDOW = "maintenance window";

function scheduleOf({ schedule, timeZone = DEFAULT_TIME_ZONE }: MaintenanceSpec): Schedule {
  return { text: schedule, timeZone };
}

/** The start of the first window that opens after this moment. */
export function nextStart(spec: MaintenanceSpec, afterMs: number): number {
  return nextDue(scheduleOf(spec), afterMs);
}

/** The last start after `afterMs` and up to `untilMs`. Null: there is none. */
export function lastStart(spec: MaintenanceSpec, afterMs: number, untilMs: number): number | null {
  const firstMs = nextStart(spec, afterMs);
  // Mostly there is one at most, which spares the search.
  return firstMs > untilMs ? null : (lastDue(scheduleOf(spec), firstMs, untilMs) ?? firstMs);
}

/** The start of the window that is open; of several that overlap, the last. Null: none is open. */
export function openStart(spec: MaintenanceSpec, nowMs: number): number | null {
  return lastStart(spec, nowMs - spec.durationMs, nowMs);
}

/** The start of the first window that may still begin a restart. It may be open. */
export function usableStart(spec: MaintenanceSpec, { afterMs }: WindowRecord, nowMs: number): number {
  const openMs = openStart(spec, nowMs);
  return openMs !== null && openMs > afterMs ? openMs : nextStart(spec, Math.max(nowMs, afterMs));
}

/**
 * The record under a new spec. A window that is open when the section changes is not used, so whoever mistypes a schedule or a zone sees the
 * next windows before anything restarts. Undefined: there is no section.
 */
export function recordUnder(
  record: WindowRecord | undefined,
  before: MaintenanceSpec | undefined,
  after: MaintenanceSpec | undefined,
  atMs: number,
): WindowRecord | undefined {
  if (after === undefined) return undefined;
  return isSameJson(before, after) ? record : { afterMs: Math.max(atMs, record?.afterMs ?? atMs) };
}
