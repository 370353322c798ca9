/**
 * Fragments of PromQL that the alert rules and the dashboard share.
 *
 * Every member reports the whole cluster, so each query reduces the members' values to one. A query
 * identifies the cluster by `guacamole_cluster_info`, because the user chooses the names of the scrape job
 * and of its labels.
 */

export const SAME_TARGET = "on (job, instance)";

/**
 * Returns the PromQL for the members whose view of the cluster is trusted: those with a Raft leader, or all
 * members if none has one. A partitioned member reports stale values.
 */
export function trustedTargetsOf(info: string): string {
  return `(${info} and ${SAME_TARGET} guacamole_raft_has_leader == 1) or on (cluster_id) ${info}`;
}

/**
 * Returns the PromQL for a series about a member, with that member's name in `member`. Prometheus renames the
 * label to `exported_member` if the user's targets have a label `member` of their own.
 */
export function withMemberName(series: string): string {
  return `label_replace(${series}, "member", "$1", "exported_member", "(.+)")`;
}

const OWN_MEMBER_LABEL = `${SAME_TARGET} guacamole_cluster_info{exported_member!=""}`;

/** The PromQL for the open warnings. Only those about a member have `member`, whatever the targets' labels. */
export const OPEN_WARNINGS = `(label_replace(guacamole_warning > 0 and ${OWN_MEMBER_LABEL}, "member", "$1", "exported_member", "(.*)") or (guacamole_warning > 0 unless ${OWN_MEMBER_LABEL}))`;
