/** Finds the voter of a *pair*: a cluster of two servers without a witness, of which only one votes. */
import type { MemberId } from "../../base/ids.ts";
import type { ClusterState } from "../../cluster/state.ts";

/** Returns the only voter of a pair, or null if the cluster is not a pair. */
export function voterOfPair({ members }: ClusterState, voterIds: readonly MemberId[]): MemberId | null {
  const hasOnlyServers = members.every(({ kind, isLeaving }) => kind === "data" && !isLeaving);
  return members.length === 2 && hasOnlyServers && voterIds.length === 1 ? (voterIds[0] ?? null) : null;
}
