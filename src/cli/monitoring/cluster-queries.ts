/**
 * Fragments of PromQL that the alert rules and the dashboard share.
 *
 * Every member reports the whole cluster, so each query reduces the members' values to one. A query
 * identifies the cluster by `guacamole_cluster_info`, because the user chooses the names of the scrape job
 * and of its labels.
 */

export const CLUSTER_LABELS = "cluster_name, cluster_id";
export const SAME_TARGET = "on (job, instance)";

/**
 * Returns the PromQL for the members whose view of the cluster is trusted: those with a Raft leader, or all
 * members if none has one. A partitioned member reports stale values.
 */
export function trustedTargetsOf(info: string): string {
  return `(${info} and ${SAME_TARGET} guacamole_raft_has_leader == 1) or on (cluster_id) ${info}`;
}
