/**
 * Generates the recording rules on which the alert rules build.
 *
 * The alerts' conditions keep only `cluster_id` and `member`, so that no label of the user's can split a
 * cluster. The user's labels are added afterwards, from `ALERT_LABELS`.
 */
import { OPEN_WARNINGS, SAME_TARGET, trustedTargetsOf, withMemberName } from "./cluster-queries.ts";

export const CLUSTER_INFO = "guacamole_cluster_info";
/** Matches series about the same member, or about the same cluster if both have no `member`. */
export const SAME_MEMBER = "on (cluster_id, member)";

/**
 * The name of the recording rule that lists the scrape targets whose metrics about the cluster are trusted:
 * the members with a Raft leader, or all members if none has one. See `trustedTargetsOf`.
 */
export const TRUSTED_TARGETS = "guacamole:believed";
/**
 * A recorded series with the time at which each target last reported its cluster. The rule feeds on its own
 * earlier value, so a dead host stays known for as long as it is a scrape target.
 */
export const KNOWN_TARGETS = "guacamole:known";
/** A recorded series for each open warning that a trusted target reports, with the labels of its cluster. */
export const REPORTED_WARNINGS = "guacamole:warnings";
/** A recorded series of value 1 for each cluster and each member, with the labels that its alerts get. */
export const ALERT_LABELS = "guacamole:labels";

/** The labels that belong to one target, and never to its cluster. */
const TARGET_LABELS = "instance, pod, exported_member, api";
/** The usual names for where a host is. PromQL cannot find out by itself which labels differ. */
const PLACE_LABELS = "host, hostname, node, rack, zone, az, availability_zone, dc, datacenter, region";
/** The labels of a report that say who made it, and not what it is about. */
export const REPORTER_LABELS = `${TARGET_LABELS}, ${PLACE_LABELS}`;

/** Returns the PromQL for what the targets in `from` report, with the labels of their cluster. */
export function reportedBy(from: string, series: string): string {
  return `${series} * ${SAME_TARGET} group_left (cluster_name, cluster_id) ${from}`;
}

/**
 * A member has the labels of its own target, or else those of its cluster. A cluster has the labels that its
 * targets share. Dead targets count too, so that an alert keeps its identity when a host dies.
 */
function alertLabelsQuery(): string {
  const ofTargets = `group without (${TARGET_LABELS}, member) (${KNOWN_TARGETS})`;
  const ofUniformClusters = `${ofTargets} and on (cluster_id) count by (cluster_id) (${ofTargets}) == 1`;
  const ofClusters = `${ofUniformClusters} or on (cluster_id) group without (${PLACE_LABELS}) (${ofTargets})`;
  const ofScrapedMembers = `group without (exported_member, api) (${withMemberName(KNOWN_TARGETS)})`;
  const mentions = `${reportedBy(TRUSTED_TARGETS, withMemberName("guacamole_member_primary"))} or ${REPORTED_WARNINGS}`;
  const ofOtherMembers = `group without (${REPORTER_LABELS}, code, severity) (${mentions})`;
  const candidates = `((${ofClusters}) or ${ofScrapedMembers} or ${SAME_MEMBER} ${ofOtherMembers})`;
  // If other labels differ too, one candidate is chosen. The previous choice wins, so that alerts do not flap.
  return `clamp_max(topk by (cluster_id, member) (1, ${candidates} + ${ALERT_LABELS} or ${candidates}), 1)`;
}

/** Returns the rules in the order in which they depend on each other. */
export function recordingRules(): readonly { readonly record: string; readonly expr: string }[] {
  const previouslyKnown = `topk by (job, instance) (1, last_over_time(${KNOWN_TARGETS}[1d])) and ${SAME_TARGET} up`;
  return [
    {
      record: TRUSTED_TARGETS,
      expr: `max by (job, instance, cluster_name, cluster_id) (${trustedTargetsOf(CLUSTER_INFO)})`,
    },
    { record: KNOWN_TARGETS, expr: `timestamp(${CLUSTER_INFO}) or ${SAME_TARGET} (${previouslyKnown})` },
    { record: REPORTED_WARNINGS, expr: reportedBy(TRUSTED_TARGETS, OPEN_WARNINGS) },
    { record: ALERT_LABELS, expr: alertLabelsQuery() },
  ];
}
