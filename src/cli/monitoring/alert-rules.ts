/**
 * Generates the alert rules for Prometheus: one for each code in `PROBLEM_DEFINITIONS`, and one for warnings
 * of newer releases.
 */
import {
  PROBLEM_DEFINITIONS,
  type ProblemDefinition,
  remedyLink,
  type Severity,
  WARNING_CODES,
  type WarningCode,
  type WarningOrAlertCode,
} from "../../cluster/monitoring/warning-codes.ts";
import { CLUSTER_LABELS, SAME_TARGET, trustedTargetsOf } from "./cluster-queries.ts";

export interface RuleOptions {
  readonly lagSeconds: number;
  readonly backupAgeSeconds: number;
  /**
   * The URL of the user's copy of docs/reference/warnings.md. If null, alerts link to the remedies page of a
   * member that answers.
   */
  readonly runbook: string | null;
}

export const DEFAULT_RULE_OPTIONS: RuleOptions = {
  lagSeconds: 60,
  backupAgeSeconds: 26 * 3_600,
  runbook: null,
};

interface Condition {
  readonly expr: string;
  readonly for: string;
}

export interface AlertRule extends Condition {
  readonly alert: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly annotations: Readonly<Record<string, string>>;
}

const CLUSTER_INFO = "guacamole_cluster_info";
/**
 * The name of the recording rule that lists the scrape targets whose metrics about the cluster are trusted:
 * the members with a Raft leader, or all members if none has one. See `trustedTargetsOf`.
 */
const TRUSTED_TARGETS = "guacamole:believed";
/**
 * A recorded series with the time at which each target last reported its cluster. The rule feeds on its own
 * earlier value, so a dead host stays known for as long as it is a scrape target.
 */
const KNOWN_TARGETS = "guacamole:known";
const SAME_MEMBER = "on (cluster_id, member)";
/** How long a warning of each severity must last before its alert fires. */
const PENDING_DURATIONS: Readonly<Record<Severity, string>> = { critical: "30s", warning: "1m", info: "15m" };

/**
 * Returns the PromQL for the highest value that the members in `from` report for each cluster. The result
 * keeps `labels` besides the cluster's labels.
 */
function maxPerClusterQuery(series: string, labels: readonly string[] = [], from = TRUSTED_TARGETS): string {
  return `max by (${[CLUSTER_LABELS, ...labels].join(", ")}) (${series} * ${SAME_TARGET} group_left (${CLUSTER_LABELS}) ${from})`;
}

const maxPerMemberQuery = (series: string): string => maxPerClusterQuery(series, ["member"]);
const STOPPED_MEMBERS = `${maxPerMemberQuery("guacamole_member_stopped")} == 1`;
const UNREACHABLE_MEMBERS = `${maxPerMemberQuery("guacamole_member_primary")} unless ${SAME_MEMBER} ${maxPerMemberQuery("guacamole_member_connected")} == 1`;
const HAS_PRIMARY = `on (cluster_id) ${maxPerClusterQuery("guacamole_epoch")}`;
const DOWN_TARGETS = `${KNOWN_TARGETS} and ${SAME_TARGET} up == 0`;

/** The warnings whose alerts use dedicated metrics. */
type WarningWithOwnMetric = "not-writable" | "majority-lost" | "no-failover" | "member-unreachable";

function conditionsOf({
  lagSeconds,
  backupAgeSeconds,
}: RuleOptions): Record<Exclude<WarningOrAlertCode, WarningCode> | WarningWithOwnMetric, Condition> {
  const delay = maxPerMemberQuery("guacamole_standby_apply_delay_seconds");
  const lag = maxPerMemberQuery("guacamole_standby_replay_lag_seconds");
  const abnormalStates =
    'guacamole_member_state{state!~"running|streaming|delayed|voting|unreachable|cloning"}';
  return {
    "not-writable": {
      expr: `${maxPerClusterQuery("guacamole_cluster_writable")} == 0 and ${HAS_PRIMARY}`,
      for: "30s",
    },
    "majority-lost": { expr: `${maxPerClusterQuery("guacamole_raft_has_leader")} == 0`, for: "30s" },
    // This alert does not fire while the scrape job gets an answer from a cluster of the same name with a new
    // id (after a recovery).
    "no-member-answers": {
      expr: `count by (${CLUSTER_LABELS}) (${DOWN_TARGETS} unless on (job, cluster_name) ${CLUSTER_INFO}) unless on (cluster_id) ${CLUSTER_INFO}`,
      for: "1m",
    },
    // A member of a known cluster is left to the other alerts, unless the cluster reports it as connected, in
    // which case only the scrape fails.
    "not-scraped": {
      expr: `count by (job) (up{job=~".*guacamole.*"} == 0 unless ${SAME_TARGET} (${KNOWN_TARGETS} unless ${SAME_MEMBER} ${maxPerMemberQuery("guacamole_member_connected")} == 1))`,
      for: "5m",
    },
    failover: { expr: `time() - ${maxPerClusterQuery("guacamole_failover_last_seconds")} < 900`, for: "0s" },
    // A pair whose standby votes can fail over, so only the warning shows that writes depend on one host.
    "no-failover": {
      expr: `${maxPerClusterQuery("guacamole_failover_possible")} == 0 or ${maxPerClusterQuery('guacamole_warning{code="no-failover"}')} > 0`,
      for: "2m",
    },
    "member-unreachable": {
      expr: `(${UNREACHABLE_MEMBERS}) unless ${SAME_MEMBER} ${STOPPED_MEMBERS}`,
      for: "1m",
    },
    "standby-down": {
      expr: `(${maxPerMemberQuery(abnormalStates)} and ${SAME_MEMBER} ${maxPerMemberQuery("guacamole_member_connected")} == 1 and ${HAS_PRIMARY}) unless ${SAME_MEMBER} ${STOPPED_MEMBERS}`,
      for: "10m",
    },
    "standby-behind": { expr: `(${lag} - ${delay} or ${lag}) > ${lagSeconds}`, for: "5m" },
    // This alert uses the values of all members, because each host sees its own backup directory, with or
    // without a Raft leader.
    "backup-old": {
      expr: `time() - ${maxPerClusterQuery("guacamole_backup_last_success_seconds", [], CLUSTER_INFO)} > ${backupAgeSeconds} and ${HAS_PRIMARY}`,
      for: "1h",
    },
  };
}

export function alertRules(ruleOptions: RuleOptions): readonly AlertRule[] {
  const conditions: Partial<Record<string, Condition>> = conditionsOf(ruleOptions);
  const codeRules = Object.entries(PROBLEM_DEFINITIONS).map(([code, description]): AlertRule => {
    const condition = conditions[code] ?? {
      expr: `${maxPerClusterQuery(`guacamole_warning{code="${code}"}`)} > 0`,
      for: PENDING_DURATIONS[description.severity],
    };
    return {
      alert: `Guacamole${code.replaceAll(/(?:^|-)(.)/g, (_, first: string) => first.toUpperCase())}`,
      ...condition,
      labels: { severity: description.severity, code },
      annotations: annotationsOf(code, description, ruleOptions),
    };
  });
  const newerWarning = {
    meaning: "The cluster has the warning {{ $labels.code }}, which is newer than these alert rules.",
    remedy:
      "`guacamole status` has the details. `guacamole monitoring rules` prints the rules of this release.",
  };
  const newerWarningRule: AlertRule = {
    alert: "GuacamoleWarning",
    expr: `${maxPerClusterQuery(`guacamole_warning{code!~"${WARNING_CODES.join("|")}"}`, ["code", "severity"])} > 0`,
    for: PENDING_DURATIONS.warning,
    labels: {},
    annotations: annotationsOf("{{ $labels.code }}", newerWarning, ruleOptions),
  };
  return [...codeRules, newerWarningRule];
}

function annotationsOf(
  code: string,
  { meaning, remedy }: Omit<ProblemDefinition, "severity">,
  { runbook }: RuleOptions,
): AlertRule["annotations"] {
  const subject = "{{ or $labels.cluster_name $labels.job }}{{ with $labels.member }}, {{ . }}{{ end }}";
  const clusterSelector = "{cluster_id='%[1]s'}";
  const memberQuery = `printf "${CLUSTER_INFO}${clusterSelector} or on () ${KNOWN_TARGETS}${clusterSelector}" $labels.cluster_id | query`;
  const link = remedyLink('{{ . | sortByLabel "member" | first | label "api" }}', code);
  return {
    summary: `${subject}: ${meaning}`,
    description: remedy,
    runbook_url: runbook === null ? `{{ with ${memberQuery} }}${link}{{ end }}` : `${runbook}#${code}`,
  };
}

/** Returns the content of a file for Prometheus' `rule_files`. */
export function ruleFile(ruleOptions: RuleOptions): unknown {
  const trustedTargetsRule = {
    record: TRUSTED_TARGETS,
    expr: `max by (job, instance, ${CLUSTER_LABELS}) (${trustedTargetsOf(CLUSTER_INFO)})`,
  };
  const previousValue = `topk by (job, instance) (1, last_over_time(${KNOWN_TARGETS}[1d])) and ${SAME_TARGET} up`;
  const knownTargetsRule = {
    record: KNOWN_TARGETS,
    expr: `timestamp(${CLUSTER_INFO}) or ${SAME_TARGET} (${previousValue})`,
  };
  return {
    groups: [
      { name: "guacamole", rules: [trustedTargetsRule, knownTargetsRule, ...alertRules(ruleOptions)] },
    ],
  };
}
