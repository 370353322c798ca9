/** Records the clusters that recoveries have left, and what is claimed of them. */
import { type Applied, accept, type ChangeOf, event } from "../applied.ts";
import type { Command } from "../command.ts";
import type { ClusterState } from "../state.ts";
import type { FormerCluster } from "./former-clusters.ts";

/** How many are remembered. The oldest are forgotten. */
const FORMER_CLUSTERS_MAX = 8;

/** The former clusters after a recovery from `before`. */
export function formerClustersAfter(
  before: ClusterState,
  command: Command,
  { memberId, newcomer, former }: ChangeOf<"recover-group">,
): Pick<ClusterState, "formerClusters"> {
  if (former === undefined) return {};
  const unconfirmed = newcomer === undefined ? "presumed" : "none";
  const claim = former.isConfirmed === true ? "confirmed" : unconfirmed;
  const left: FormerCluster = {
    clusterId: before.clusterId,
    members: before.members.map(({ id, name, peerAddress }) => ({ id, name, peerAddress })),
    claim,
    recoveredAtMs: command.atMs,
    survivorId: memberId,
    ...(former.logIndex === undefined ? {} : { logIndex: former.logIndex }),
  };
  // A drill does not speak for the cluster whose backup it has, either.
  const earlier = (before.formerClusters ?? []).map(
    (each): FormerCluster => (claim === "presumed" ? each : { ...each, claim }),
  );
  return { formerClusters: [...earlier, left].slice(-FORMER_CLUSTERS_MAX) };
}

/** An operator says that this cluster replaces all that it was recovered from. */
export function confirmRecovery(state: ClusterState, command: Command): Applied {
  const { formerClusters = [] } = state;
  if (formerClusters.every(({ claim }) => claim === "confirmed")) return accept(state);
  return accept(
    { ...state, formerClusters: formerClusters.map((each) => ({ ...each, claim: "confirmed" })) },
    event(command, "cluster.recovery-confirmed", { members: formerNames(state).join(", ") }),
  );
}

/** The members that recoveries have left behind. */
export function formerNames({ formerClusters = [] }: ClusterState): readonly string[] {
  const left = formerClusters.flatMap(({ members, survivorId }) =>
    members.filter(({ id }) => id !== survivorId),
  );
  return [...new Set(left.map(({ name }) => name))];
}
