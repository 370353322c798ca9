/**
 * Parts of PromQL that rules and dashboard share. Every member reports the whole cluster, so each query takes one value for it, and knows
 * the cluster by `guacamole_cluster_info`: the names of the job and of its labels are the user's.
 */

export const CLUSTER = "cluster_name, cluster_id";
export const SAME_TARGET = "on (job, instance)";

/** The members whose view counts: those with a Raft leader, or all if none has one. A member that is cut off has old news. */
export function believedOf(info: string): string {
  return `(${info} and ${SAME_TARGET} guacamole_raft_has_leader == 1) or on (cluster_id) ${info}`;
}
