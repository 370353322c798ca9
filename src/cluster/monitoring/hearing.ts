/** Decides whether a member's last status is recent enough to be trusted. */
import type { MemberId } from "../../base/ids.ts";
import type { MemberStatus, Observation } from "../observation.ts";
import type { ClusterState } from "../state.ts";

/** What one member knows about the other members. */
export interface Hearing {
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
const SILENT_MS = 5_000;
/**
 * The age after which a status is not trusted. Contact is not enough, because a member whose main thread
 * hangs still answers heartbeats.
 */
const STALE_MS = 30_000;

/**
 * Returns a member's status if it is current. Returns null if there is none, if it is too old, or if contact
 * with the member was lost.
 */
export function heardStatus(
  { selfId, state, observations, nowMs }: Hearing,
  id: MemberId,
): MemberStatus | null {
  const seen = observations.get(id);
  if (seen === undefined) return null;
  if (id === selfId) return seen.status;
  const isSilent = nowMs - seen.heardAtMs > Math.max(SILENT_MS, state.spec.timing.suspectMs);
  const isGone = !seen.isConnected || seen.isPast === true;
  return isGone || isSilent || nowMs - seen.statusAtMs > STALE_MS ? null : seen.status;
}
