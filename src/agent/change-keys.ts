/**
 * Summarizes what can change a member's decision about the other members, as strings that are compared to
 * detect a change. Heartbeats and WAL positions are omitted on purpose.
 */
import type { MemberId } from "../base/ids.ts";
import type { Consensus } from "../cluster/consensus.ts";
import type { Observation } from "../cluster/observation.ts";

/**
 * Returns a summary of which member leads and which members are connected. When either changes, WAL streams
 * may have closed too.
 */
export function connectivityFingerprintOf({ raft, observations }: Consensus): string {
  const connected = [...observations].filter(([, { isConnected }]) => isConnected).map(([id]) => id);
  return `${raft.leaderId} ${connected.sort().join(",")}`;
}

/**
 * Returns a summary of the primary's status. It is empty if no status is known, or if this member is the
 * primary.
 */
export function primaryStatusFingerprintOf(primary: Observation | null, selfId: MemberId): string {
  if (primary === null || primary.status.memberId === selfId) return "";
  const { postgres, promises, hasUncheckedSubscriptions } = primary.status;
  const readiness =
    postgres.kind === "primary" ? `${postgres.checkpointTimeline} ${postgres.isProvisioned}` : "";
  return `${primary.isConnected} ${postgres.kind} ${promises.walEpoch} ${readiness} ${hasUncheckedSubscriptions}`;
}
