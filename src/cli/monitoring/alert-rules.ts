/**
 * Generates the alert rules for Prometheus: one for each code in `PROBLEM_DEFINITIONS`, and one for warnings
 * of newer releases.
 */
import {
  PROBLEM_DEFINITIONS,
  type ProblemDefinition,
  type Severity,
  WARNING_CODES,
  type WarningCode,
  type WarningOrAlertCode,
} from "../../cluster/monitoring/warning-codes.ts";
import { SAME_TARGET, withMemberName } from "./cluster-queries.ts";
import {
  ALERT_LABELS,
  CLUSTER_INFO,
  KNOWN_TARGETS,
  REPORTED_WARNINGS,
  REPORTER_LABELS,
  recordingRules,
  reportedBy,
  SAME_MEMBER,
  TRUSTED_TARGETS,
} from "./recording-rules.ts";

export interface RuleOptions {
  readonly lagSeconds: number;
  readonly backupAgeSeconds: number;
  /** The URL of the user's copy of docs/reference/warnings.md. If null, alerts have no link. */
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

/** How long a warning of each severity must last before its alert fires. */
const PENDING_DURATIONS: Readonly<Record<Severity, string>> = { critical: "30s", warning: "1m", info: "15m" };

/** Returns the PromQL for the highest value that the members in `from` report for each cluster. */
const maxPerClusterQuery = (series: string, from = TRUSTED_TARGETS): string =>
  `max by (cluster_id) (${reportedBy(from, series)})`;
const maxPerMemberQuery = (series: string): string =>
  `max by (cluster_id, member) (${reportedBy(TRUSTED_TARGETS, withMemberName(series))})`;

/** Adds the user's labels to a condition that has one series for each cluster or member. */
const withLabels = (condition: string, keptLabel = ""): string =>
  `(${condition}) * ${SAME_MEMBER} group_right (${keptLabel}) ${ALERT_LABELS}`;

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
  const connected = `${maxPerMemberQuery("guacamole_member_connected")} == 1`;
  const lastFailover = maxPerClusterQuery("guacamole_failover_last_seconds");
  const unscrapedMembers = `group without (exported_member, api) (${withMemberName(DOWN_TARGETS)}) and ${SAME_MEMBER} ${connected}`;
  return {
    "not-writable": {
      expr: withLabels(`${maxPerClusterQuery("guacamole_cluster_writable")} == 0 and ${HAS_PRIMARY}`),
      for: "30s",
    },
    "majority-lost": {
      expr: withLabels(`${maxPerClusterQuery("guacamole_raft_has_leader")} == 0`),
      for: "30s",
    },
    // This alert does not fire while the scrape job gets an answer from a cluster of the same name with a new
    // id (after a recovery).
    "no-member-answers": {
      expr: withLabels(
        `count by (cluster_id) (${DOWN_TARGETS} unless on (job, cluster_name) ${CLUSTER_INFO}) unless on (cluster_id) ${CLUSTER_INFO}`,
      ),
      for: "1m",
    },
    // A member of a known cluster is left to the other alerts, unless the cluster reports it as connected, in
    // which case only the scrape fails.
    "not-scraped": {
      expr: `(${unscrapedMembers}) or (up{job=~".*guacamole.*"} == 0 unless ${SAME_TARGET} ${KNOWN_TARGETS})`,
      for: "5m",
    },
    // The failover's time becomes a label, so that a second failover is a new alert.
    failover: {
      expr: withLabels(
        `count_values by (cluster_id) ("began_at", ${lastFailover} > time() - 900)`,
        "began_at",
      ),
      for: "0s",
    },
    // A pair whose standby votes can fail over, so only the warning shows that writes depend on one host.
    "no-failover": {
      expr: withLabels(
        `${maxPerClusterQuery("guacamole_failover_possible")} == 0 or max by (cluster_id) (${REPORTED_WARNINGS}{code="no-failover"})`,
      ),
      for: "2m",
    },
    "member-unreachable": {
      expr: withLabels(`(${UNREACHABLE_MEMBERS}) unless ${SAME_MEMBER} ${STOPPED_MEMBERS}`),
      for: "1m",
    },
    "standby-down": {
      expr: withLabels(
        `(${maxPerMemberQuery(abnormalStates)} and ${SAME_MEMBER} ${connected} and ${HAS_PRIMARY}) unless ${SAME_MEMBER} ${STOPPED_MEMBERS}`,
      ),
      for: "10m",
    },
    "standby-behind": { expr: withLabels(`(${lag} - ${delay} or ${lag}) > ${lagSeconds}`), for: "5m" },
    // This alert uses the values of all members, because each host sees its own backup directory, with or
    // without a Raft leader.
    "backup-old": {
      expr: withLabels(
        `time() - ${maxPerClusterQuery("guacamole_backup_last_success_seconds", CLUSTER_INFO)} > ${backupAgeSeconds} and ${HAS_PRIMARY}`,
      ),
      for: "1h",
    },
  };
}

export function alertRules(ruleOptions: RuleOptions): readonly AlertRule[] {
  const conditions: Partial<Record<string, Condition>> = conditionsOf(ruleOptions);
  const codeRules = Object.entries(PROBLEM_DEFINITIONS).map(([code, description]): AlertRule => {
    // A full disk counts as low too, so that the alert does not resolve when the disk gets fuller.
    const matcher = code === "disk-low" ? 'code=~"disk-low|disk-full"' : `code="${code}"`;
    const condition = conditions[code] ?? {
      expr: withLabels(`max by (cluster_id, member) (${REPORTED_WARNINGS}{${matcher}})`),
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
  // `withLabels` cannot serve several codes at once, so this alert takes its labels from one of the reports.
  const newerReports = `${REPORTED_WARNINGS}{code!~"${WARNING_CODES.join("|")}"}`;
  const newerWarningRule: AlertRule = {
    alert: "GuacamoleWarning",
    expr: `topk by (cluster_id, code, member) (1, group without (${REPORTER_LABELS}) (${newerReports}))`,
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
  const subject =
    "{{ or $labels.cluster_name $labels.job }}{{ with or $labels.member $labels.instance }}, {{ . }}{{ end }}";
  return {
    summary: `${subject}: ${meaning}`,
    description: remedy,
    ...(runbook === null ? {} : { runbook_url: `${runbook}#${code}` }),
  };
}

/** Returns the content of a file for Prometheus' `rule_files`. */
export function ruleFile(ruleOptions: RuleOptions): unknown {
  return { groups: [{ name: "guacamole", rules: [...recordingRules(), ...alertRules(ruleOptions)] }] };
}
