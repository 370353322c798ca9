/**
 * Records the former clusters, from which this one was recovered, and whether their members must stop
 * (`former-clusters.ts`).
 */
import { type ApplyResult, accept, type ChangeOf, event } from "../applied.ts";
import type { Command } from "../command.ts";
import type { ClusterState } from "../state.ts";
import type { FormerCluster } from "./former-clusters.ts";

/** How many former clusters are remembered. The oldest are dropped first. */
const FORMER_CLUSTERS_MAX = 8;

/** Returns the list of former clusters after a recovery from the state `before`. */
export function formerClustersAfterRecovery(
  before: ClusterState,
  command: Command,
  { memberId, newcomer, former }: ChangeOf<"recover-group">,
): Pick<ClusterState, "formerClusters"> {
  if (former === undefined) return {};
  const unconfirmedClaim = newcomer === undefined ? "presumed" : "none";
  const claim = former.isConfirmed === true ? "confirmed" : unconfirmedClaim;
  const formerCluster: FormerCluster = {
    clusterId: before.clusterId,
    members: before.members.map(({ id, name, peerAddress }) => ({ id, name, peerAddress })),
    claim,
    recoveredAtMs: command.atMs,
    survivorId: memberId,
    ...(former.logIndex === undefined ? {} : { logIndex: former.logIndex }),
  };
  // The claims `none` and `confirmed` also replace those of earlier recoveries. A drill must not stop any
  // members on behalf of the cluster whose backup it uses.
  const earlier = (before.formerClusters ?? []).map(
    (each): FormerCluster => (claim === "presumed" ? each : { ...each, claim }),
  );
  return { formerClusters: [...earlier, formerCluster].slice(-FORMER_CLUSTERS_MAX) };
}

/** Applies an operator's confirmation that this cluster replaces all clusters from which it was recovered. */
export function confirmRecovery(state: ClusterState, command: Command): ApplyResult {
  const { formerClusters = [] } = state;
  if (formerClusters.every(({ claim }) => claim === "confirmed")) return accept(state);
  return accept(
    { ...state, formerClusters: formerClusters.map((each) => ({ ...each, claim: "confirmed" })) },
    event(command, "cluster.recovery-confirmed", { members: formerMemberNames(state).join(", ") }),
  );
}

/** Returns the names of the members that recoveries have left behind. */
export function formerMemberNames({ formerClusters = [] }: ClusterState): readonly string[] {
  const leftBehind = formerClusters.flatMap(({ members, survivorId }) =>
    members.filter(({ id }) => id !== survivorId),
  );
  return [...new Set(leftBehind.map(({ name }) => name))];
}
