import type { MemberId } from "../../base/ids.ts";
import type { RestartStep } from "../../cluster/members/restart.ts";
import type { Observation } from "../../cluster/observation.ts";
import { advancedAtMs } from "../../cluster/status/headway.ts";

/**
 * What the leader has observed of the current step of a planned restart. All times are by its monotonic
 * clock.
 */
export interface RestartSeen {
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
export const NO_RESTART_SEEN: RestartSeen = { step: null, sinceMs: 0, downSinceMs: null };

/** Updates what the leader has observed of the current step from the members' latest statuses. */
export function seeRestart(
  seen: RestartSeen,
  step: RestartStep | null,
  observations: ReadonlyMap<MemberId, Observation>,
  nowMs: number,
): RestartSeen {
  if (step === null) return seen.step === null ? seen : NO_RESTART_SEEN;
  const name = `${step.memberId} ${step.instance}`;
  const before: RestartSeen = name === seen.step ? seen : { step: name, sinceMs: nowMs, downSinceMs: null };
  const status = observations.get(step.memberId)?.status;
  const isThere = status === undefined || status.instance === step.instance;
  const toldMs = advancedAtMs(observations.get(step.memberId));
  return {
    ...before,
    downSinceMs: before.downSinceMs ?? (isThere ? null : nowMs),
    ...(toldMs > (before.advancedAtMs ?? before.sinceMs) ? { advancedAtMs: toldMs } : {}),
  };
}

/** Returns the times from which the step's timeouts count. Each report of progress moves them forward. */
export function fromLastAdvance(seen: RestartSeen): Pick<RestartSeen, "sinceMs" | "downSinceMs"> {
  const { sinceMs, downSinceMs, advancedAtMs: atMs = sinceMs } = seen;
  return { sinceMs: atMs, downSinceMs: downSinceMs === null ? null : Math.max(downSinceMs, atMs) };
}
