import type { ClusterDocument } from "../../api/status/cluster-documents.ts";

/**
 * Returns a string that changes whenever the answer of `GET /v1/explain` may change. That route opens a
 * session in every database, so the console reads it again when this string changes instead of every second.
 */
export function clusterFingerprintOf({
  members,
  reign,
  pauses,
  raft,
  generation,
  isWritable,
  decision,
  warnings,
}: ClusterDocument): string {
  const states = members.map(({ name, state, vote }) => [name, state, vote]);
  // A lost member counts as a voter until the heartbeat timeout, and then only the text of this warning
  // changes. Its numbers are left out, because a lag or an age would change the string every second.
  const obstacle = warnings.find(({ code }) => code === "no-failover")?.text.replaceAll(/\d+/g, "");
  return JSON.stringify([
    states,
    reign,
    pauses,
    raft.leader,
    generation,
    isWritable,
    decision?.reason,
    warnings.map(({ code }) => code),
    obstacle,
  ]);
}
