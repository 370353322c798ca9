/** Whose reports are of the present. */
import type { MemberId } from "../../base/ids.ts";
import type { MemberStatus, Observation } from "../observation.ts";
import type { ClusterState } from "../state.ts";

/** What one member knows of the others. */
export interface Hearing {
  readonly selfId: MemberId;
  readonly state: ClusterState;
  readonly observations: ReadonlyMap<MemberId, Observation>;
  readonly nowMs: number;
}

/** A connection to a host that has frozen stays open for a while. */
const SILENT_MS = 5_000;
/** A member whose main thread hangs still answers heartbeats. */
const STALE_MS = 30_000;

/** A member's status if it is of the present. Null: it is not, or there is none. */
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
