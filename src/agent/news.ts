/** What of the other members may change a member's mind, as a text to compare. Heartbeats and WAL positions are no news. */
import type { MemberId } from "../base/ids.ts";
import type { Consensus } from "../cluster/consensus.ts";
import type { Observation } from "../cluster/observation.ts";

/** Who leads, and who is connected: where that changes, streams may have ended too. */
export function contactsOf({ raft, observations }: Consensus): string {
  const connected = [...observations].filter(([, { isConnected }]) => isConnected).map(([id]) => id);
  return `${raft.leaderId} ${connected.sort().join(",")}`;
}

/** How another member is as primary. */
export function newsOf(primary: Observation | null, selfId: MemberId): string {
  if (primary === null || primary.status.memberId === selfId) return "";
  const { postgres, promises } = primary.status;
  const ready = postgres.kind === "primary" ? `${postgres.checkpointTimeline} ${postgres.isProvisioned}` : "";
  return `${primary.isConnected} ${postgres.kind} ${promises.walEpoch} ${ready}`;
}
