/** Lists the members with which this member stays connected, and their addresses. */
import type { LogIndex, MemberId } from "../base/ids.ts";
import type { ClusterState } from "../cluster/state.ts";
import type { PeerAddress } from "../peer/link.ts";
import type { StoreIdentity } from "../store/identity.ts";

export function peersOf(
  {
    memberId,
    promotableFrom,
    peers: storedPeers,
  }: Pick<StoreIdentity, "memberId" | "promotableFrom" | "peers">,
  state: Pick<ClusterState, "members"> | null,
  appliedIndex: LogIndex,
): readonly PeerAddress[] {
  const peers = new Map<MemberId, PeerAddress>();
  // While a joining member replays old entries, the state may list members that have since moved or were
  // removed, and may not list the leader yet. So the peers that are stored with its identity are used too.
  if (appliedIndex <= promotableFrom)
    for (const { id, address } of storedPeers) peers.set(id, { id, address });
  for (const { id, peerAddress } of state?.members ?? []) {
    const overrides = storedPeers.filter(({ insteadOf }) => insteadOf === peerAddress);
    // An operator has set a new address in place of the member's address in the state. The override also
    // applies to another member id at that address, because a new member may have replaced the one that
    // moved. Both addresses are dialed, because the member may have moved back since.
    const override = overrides.find((each) => each.id === id) ?? overrides[0];
    const peer =
      override === undefined
        ? { address: peerAddress }
        : { address: override.address, formerAddress: peerAddress };
    peers.set(id, { id, ...peer });
  }
  peers.delete(memberId);
  return [...peers.values()];
}
