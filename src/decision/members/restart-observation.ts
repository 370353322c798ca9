import type { MemberId } from "../../base/ids.ts";
import type { RestartStep } from "../../cluster/members/restart.ts";
import type { Observation } from "../../cluster/observation.ts";
import { lastProgressAtMs } from "../../cluster/status/progress-report.ts";

/**
 * What the leader has observed of the current step of a planned restart. All times are by its monotonic
 * clock.
 */
export interface RestartObservation {
  /** Identifies the step by its member and server instance. Null if no step is in progress. */
  readonly step: string | null;
  /** When the leader first saw the step. */
  readonly sinceMs: number;
  /**
   * When the leader first saw that the old server instance was gone. Null while that instance is still
   * running.
   */
  readonly downSinceMs: number | null;
  /**
   * When the server's checkpoint, shutdown or start last made progress. Absent if its member has reported no
   * progress.
   */
  readonly advancedAtMs?: number;
}

/** The value for a leader that has observed no step yet. */
export const NO_RESTART_OBSERVATION: RestartObservation = { step: null, sinceMs: 0, downSinceMs: null };

/** Updates what the leader has observed of the current step from the members' latest statuses. */
export function observeRestart(
  observation: RestartObservation,
  step: RestartStep | null,
  observations: ReadonlyMap<MemberId, Observation>,
  nowMs: number,
): RestartObservation {
  if (step === null) return observation.step === null ? observation : NO_RESTART_OBSERVATION;
  const stepKey = `${step.memberId} ${step.instance}`;
  const before: RestartObservation =
    stepKey === observation.step ? observation : { step: stepKey, sinceMs: nowMs, downSinceMs: null };
  const status = observations.get(step.memberId)?.status;
  const isOldInstanceRunning = status === undefined || status.instance === step.instance;
  const progressAtMs = lastProgressAtMs(observations.get(step.memberId));
  return {
    ...before,
    downSinceMs: before.downSinceMs ?? (isOldInstanceRunning ? null : nowMs),
    ...(progressAtMs > (before.advancedAtMs ?? before.sinceMs) ? { advancedAtMs: progressAtMs } : {}),
  };
}

/** Returns the times from which the step's timeouts count. Each report of progress moves them forward. */
export function timeoutStartsOf(
  observation: RestartObservation,
): Pick<RestartObservation, "sinceMs" | "downSinceMs"> {
  const { sinceMs, downSinceMs, advancedAtMs: atMs = sinceMs } = observation;
  return { sinceMs: atMs, downSinceMs: downSinceMs === null ? null : Math.max(downSinceMs, atMs) };
}
