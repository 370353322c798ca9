import type { MemberId } from "../../base/ids.ts";
import type { RestartStep } from "../../cluster/members/restart.ts";
import type { Observation } from "../../cluster/observation.ts";
import { advancedAtMs } from "../../cluster/status/headway.ts";

/** When the leader first saw the present step of a planned restart, and the missing server, by its monotonic clock. */
export interface RestartSeen {
  /** Identifies the step. Null: there is none. */
  readonly step: string | null;
  readonly sinceMs: number;
  /** Null: the old server instance still runs. */
  readonly downSinceMs: number | null;
  /** When its checkpoint, shutdown or start last advanced. Absent: its member has told of no advance. */
  readonly advancedAtMs?: number;
}

/** A leader that has seen nothing yet. */
export const NO_RESTART_SEEN: RestartSeen = { step: null, sinceMs: 0, downSinceMs: null };

/** Updates the record. */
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

/** The times from which limits count: each advance moves them. */
export function fromLastAdvance(seen: RestartSeen): Pick<RestartSeen, "sinceMs" | "downSinceMs"> {
  const { sinceMs, downSinceMs, advancedAtMs: atMs = sinceMs } = seen;
  return { sinceMs: atMs, downSinceMs: downSinceMs === null ? null : Math.max(downSinceMs, atMs) };
}
