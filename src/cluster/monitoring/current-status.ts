/** Decides whether a member's last status is recent enough to be trusted. */
import type { MemberId } from "../../base/ids.ts";
import type { MemberStatus, Observation } from "../observation.ts";
import type { ClusterState } from "../state.ts";

/** What one member knows about the other members. */
export interface ObservationView {
  readonly selfId: MemberId;
  readonly state: ClusterState;
  readonly observations: ReadonlyMap<MemberId, Observation>;
  readonly nowMs: number;
}

/**
 * The shortest time without contact after which a member's status is not trusted. A longer heartbeat timeout
 * takes precedence. The state of the connection is not enough, because a connection to a frozen host stays
 * open for a while.
 */
const NO_CONTACT_LIMIT_MS = 5_000;
/**
 * The time after which a member's next status is overdue. An idle member checks its server at least every two
 * seconds, and a check takes three if neither the supervisor nor PostgreSQL answers.
 */
export const STATUS_DUE_AFTER_MS = 5_000;

/**
 * Returns the last time at which a member is known to have worked. Its Raft thread answers heartbeats even if
 * its main thread hangs, so contact counts only until the next status is overdue.
 */
export function respondedAtMs({ heardAtMs, statusAtMs }: Observation): number {
  return Math.min(heardAtMs, statusAtMs + STATUS_DUE_AFTER_MS);
}

/**
 * Returns a member's status if it is current. Returns null if there is none, if it is too old, or if contact
 * with the member was lost.
 */
export function currentStatusOf(
  { selfId, state, observations, nowMs }: ObservationView,
  id: MemberId,
): MemberStatus | null {
  const observation = observations.get(id);
  if (observation === undefined) return null;
  if (id === selfId) return observation.status;
  const isSilent =
    nowMs - respondedAtMs(observation) > Math.max(NO_CONTACT_LIMIT_MS, state.spec.timing.suspectMs);
  const isConnectionLost = !observation.isConnected || observation.isPast === true;
  return isConnectionLost || isSilent ? null : observation.status;
}
