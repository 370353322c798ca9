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
  ifLost = [],
}: ClusterDocument): string {
  const states = members.map(({ name, state, vote }) => [name, state, vote]);
  // The sentences and times are left out, because a lag would change the string every second.
  const predictions = ifLost.map(({ outcome, writes, successor }) => [outcome, writes, successor]);
  return JSON.stringify([
    states,
    reign,
    pauses,
    raft.leader,
    generation,
    isWritable,
    decision?.reason,
    warnings.map(({ code }) => code),
    predictions,
  ]);
}

/**
 * Returns a string that changes when the remedy for an outage may change. It leaves out how a standby streams,
 * because one without a primary changes its state at each attempt to connect.
 */
export function outageFingerprintOf({ members, reign, pauses, raft, decision }: ClusterDocument): string {
  const absent = members.filter(({ state }) => ["unreachable", "unknown", "stopped"].includes(state));
  return JSON.stringify([
    absent.map(({ name, state }) => [name, state]),
    reign,
    pauses,
    raft.leader,
    decision?.reason,
  ]);
}
