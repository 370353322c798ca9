/** What of the other members may change a member's mind, as a text to compare. Heartbeats and WAL positions are no news. */
import type { MemberId } from "../base/ids.ts";
import type { Consensus } from "../cluster/consensus.ts";
import type { Observation } from "../cluster/observation.ts";

/** Who leads, who is connected (where that changes, streams may have ended too), and how another member is as primary. */
export function newsOf(
  { raft, observations }: Consensus,
  primary: Observation | null,
  selfId: MemberId,
): string {
  const connected = [...observations].filter(([, { isConnected }]) => isConnected).map(([id]) => id);
  const others = `${raft.leaderId} ${connected.sort().join(",")}`;
  if (primary === null || primary.status.memberId === selfId) return others;
  const { postgres, promises } = primary.status;
  const ready = postgres.kind === "primary" ? `${postgres.checkpointTimeline} ${postgres.isProvisioned}` : "";
  return `${others} ${primary.isConnected} ${postgres.kind} ${promises.walEpoch} ${ready}`;
}
