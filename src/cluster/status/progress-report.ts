import { EXITS_AT_START_PREFIX } from "./start-failure.ts";

/**
 * The progress of PostgreSQL's long-running work, as its supervisor observes it without SQL
 * (`supervisor/process/progress-watch.ts`). Statuses carry it as `headway`.
 */
export interface ProgressReport {
  /** The time since the work was last seen to advance. Absent if no progress has been seen. */
  readonly advancedAgoMs?: number;
  /**
   * Set while a clean shutdown is under way and its checkpoint is not written yet. The supervisor aborts a
   * shutdown that makes no progress.
   */
  readonly isShuttingDown?: true;
  /**
   * Whether the shutdown checkpoint is written, and the WAL senders of all members have exited. Absent if no
   * such shutdown is under way.
   */
  readonly hasSentAll?: boolean;
}

/**
 * The kinds of work whose progress a member can ask its supervisor for. `recovery` is a start, a crash
 * recovery or a promotion. A shutdown is always watched.
 */
export const WATCHED_WORK = ["checkpoint", "recovery"] as const;
export type WatchedWork = (typeof WATCHED_WORK)[number];

/**
 * The part of an `Observation` that is needed. That type cannot be imported, because its file imports this
 * one.
 */
interface ProgressObservation {
  readonly statusAtMs: number;
  readonly status: { readonly headway?: ProgressReport; readonly startProblem?: string };
}

/**
 * Returns when a member's work last advanced, by the observer's clock. Returns minus infinity if no progress
 * is reported, or if the server exits at each start and so only repeats the same work.
 */
export function lastProgressAtMs(observation: ProgressObservation | undefined): number {
  const agoMs = observation?.status.headway?.advancedAgoMs;
  const isCrashLooping = observation?.status.startProblem?.startsWith(EXITS_AT_START_PREFIX) === true;
  if (observation === undefined || agoMs === undefined || isCrashLooping) return Number.NEGATIVE_INFINITY;
  return observation.statusAtMs - agoMs;
}
