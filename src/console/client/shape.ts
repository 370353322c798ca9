import type { ClusterDocument } from "../../api/status/cluster-documents.ts";

/** Changes whenever the answer to "what if" may. That answer opens a session in every database, so it is not asked each second. */
export function shapeOf({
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
  return JSON.stringify([
    states,
    reign,
    pauses,
    raft.leader,
    generation,
    isWritable,
    decision?.reason,
    warnings.map(({ code }) => code),
  ]);
}
