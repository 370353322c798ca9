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
 * The age after which a status is not trusted. Contact is not enough, because a member whose main thread
 * hangs still answers heartbeats.
 */
const STATUS_AGE_MS_MAX = 30_000;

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
  const isSilent = nowMs - observation.heardAtMs > Math.max(NO_CONTACT_LIMIT_MS, state.spec.timing.suspectMs);
  const isConnectionLost = !observation.isConnected || observation.isPast === true;
  return isConnectionLost || isSilent || nowMs - observation.statusAtMs > STATUS_AGE_MS_MAX
    ? null
    : observation.status;
}
