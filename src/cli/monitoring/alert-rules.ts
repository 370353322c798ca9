/**
 * Generates the alert rules for Prometheus: one for each code in `TROUBLES`, and one for warnings of newer
 * releases.
 */
import {
  remedyLink,
  type Severity,
  TROUBLES,
  type Trouble,
  type TroubleCode,
  WARNING_CODES,
  type WarningCode,
} from "../../cluster/monitoring/warning-codes.ts";
import { believedOf, CLUSTER, SAME_TARGET } from "./cluster-queries.ts";

export interface RuleChoices {
  readonly lagSeconds: number;
  readonly backupAgeSeconds: number;
  /**
   * The URL of the user's copy of docs/troubleshooting.md. If null, alerts link to the remedies page of a
   * member that answers.
   */
  readonly runbook: string | null;
}

export const DEFAULT_CHOICES: RuleChoices = { lagSeconds: 60, backupAgeSeconds: 26 * 3_600, runbook: null };

interface Condition {
  readonly expr: string;
  readonly for: string;
}

export interface AlertRule extends Condition {
  readonly alert: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly annotations: Readonly<Record<string, string>>;
}

const INFO = "guacamole_cluster_info";
/** A recorded series with the targets whose view of the cluster is trusted. See `believedOf`. */
const BELIEVED = "guacamole:believed";
/**
 * A recorded series with the time at which each target last reported its cluster. The rule feeds on its own
 * earlier value, so a dead host stays known for as long as it is a scrape target.
 */
const KNOWN = "guacamole:known";
const OF_MEMBER = "on (cluster_id, member)";
/** How long a warning of each severity must last before its alert fires. */
const LASTS: Readonly<Record<Severity, string>> = { critical: "30s", warning: "1m", info: "15m" };

/**
 * Returns the PromQL for the highest value that the members in `from` report for each cluster. The result
 * keeps `labels` besides the cluster's labels.
 */
function highest(series: string, labels: readonly string[] = [], from = BELIEVED): string {
  return `max by (${[CLUSTER, ...labels].join(", ")}) (${series} * ${SAME_TARGET} group_left (${CLUSTER}) ${from})`;
}

const ofMembers = (series: string): string => highest(series, ["member"]);
const STOPPED = `${ofMembers("guacamole_member_stopped")} == 1`;
const UNHEARD = `${ofMembers("guacamole_member_primary")} unless ${OF_MEMBER} ${ofMembers("guacamole_member_connected")} == 1`;
const HAS_PRIMARY = `on (cluster_id) ${highest("guacamole_epoch")}`;
const DOWN = `${KNOWN} and ${SAME_TARGET} up == 0`;

/**
 * The warnings whose alerts use dedicated metrics instead of `guacamole_warning`. Members of earlier releases
 * report those metrics too.
 */
type Measured = "not-writable" | "majority-lost" | "no-failover" | "member-unreachable";

function conditionsOf({
  lagSeconds,
  backupAgeSeconds,
}: RuleChoices): Record<Exclude<TroubleCode, WarningCode> | Measured, Condition> {
  const delay = ofMembers("guacamole_standby_apply_delay_seconds");
  const lag = ofMembers("guacamole_standby_replay_lag_seconds");
  const resting = 'guacamole_member_state{state!~"running|streaming|delayed|voting|unreachable|cloning"}';
  return {
    "not-writable": { expr: `${highest("guacamole_cluster_writable")} == 0 and ${HAS_PRIMARY}`, for: "30s" },
    "majority-lost": { expr: `${highest("guacamole_raft_has_leader")} == 0`, for: "30s" },
    // This alert does not fire while the scrape job gets an answer from a cluster of the same name with a new
    // id (after a recovery), or from a target that reports no cluster (an earlier release).
    "no-member-answers": {
      expr: `count by (${CLUSTER}) (${DOWN} unless on (job, cluster_name) ${INFO} unless on (job) (up == 1 unless ${SAME_TARGET} ${INFO})) unless on (cluster_id) ${INFO}`,
      for: "1m",
    },
    // A member of a known cluster is left to the other alerts, unless the cluster reports it as connected, in
    // which case only the scrape fails.
    "not-scraped": {
      expr: `count by (job) (up{job=~".*guacamole.*"} == 0 unless ${SAME_TARGET} (${KNOWN} unless ${OF_MEMBER} ${ofMembers("guacamole_member_connected")} == 1))`,
      for: "5m",
    },
    failover: { expr: `time() - ${highest("guacamole_failover_last_seconds")} < 900`, for: "0s" },
    "no-failover": { expr: `${highest("guacamole_failover_possible")} == 0`, for: "2m" },
    "member-unreachable": { expr: `(${UNHEARD}) unless ${OF_MEMBER} ${STOPPED}`, for: "1m" },
    "standby-down": {
      expr: `(${ofMembers(resting)} and ${OF_MEMBER} ${ofMembers("guacamole_member_connected")} == 1 and ${HAS_PRIMARY}) unless ${OF_MEMBER} ${STOPPED}`,
      for: "10m",
    },
    "standby-behind": { expr: `(${lag} - ${delay} or ${lag}) > ${lagSeconds}`, for: "5m" },
    // This alert uses the values of all members, because each host sees its own backup directory, with or
    // without a Raft leader.
    "backup-old": {
      expr: `time() - ${highest("guacamole_backup_last_success_seconds", [], INFO)} > ${backupAgeSeconds} and ${HAS_PRIMARY}`,
      for: "1h",
    },
  };
}

export function alertRules(choices: RuleChoices): readonly AlertRule[] {
  const conditions: Partial<Record<string, Condition>> = conditionsOf(choices);
  const known = Object.entries(TROUBLES).map(([code, trouble]): AlertRule => {
    const condition = conditions[code] ?? {
      expr: `${highest(`guacamole_warning{code="${code}"}`)} > 0`,
      for: LASTS[trouble.severity],
    };
    return {
      alert: `Guacamole${code.replaceAll(/(?:^|-)(.)/g, (_, first: string) => first.toUpperCase())}`,
      ...condition,
      labels: { severity: trouble.severity, code },
      annotations: annotationsOf(code, trouble, choices),
    };
  });
  const later = {
    meaning: "The cluster has the warning {{ $labels.code }}, which is newer than these alert rules.",
    remedy:
      "`guacamole status` has the details. `guacamole monitoring rules` prints the rules of this release.",
  };
  const unknown: AlertRule = {
    alert: "GuacamoleWarning",
    expr: `${highest(`guacamole_warning{code!~"${WARNING_CODES.join("|")}"}`, ["code", "severity"])} > 0`,
    for: LASTS.warning,
    labels: {},
    annotations: annotationsOf("{{ $labels.code }}", later, choices),
  };
  return [...known, unknown];
}

function annotationsOf(
  code: string,
  { meaning, remedy }: Omit<Trouble, "severity">,
  { runbook }: RuleChoices,
): AlertRule["annotations"] {
  const who = "{{ or $labels.cluster_name $labels.job }}{{ with $labels.member }}, {{ . }}{{ end }}";
  const ofCluster = "{cluster_id='%[1]s'}";
  const member = `printf "${INFO}${ofCluster} or on () ${KNOWN}${ofCluster}" $labels.cluster_id | query`;
  const link = remedyLink('{{ . | sortByLabel "member" | first | label "api" }}', code);
  return {
    summary: `${who}: ${meaning}`,
    description: remedy,
    runbook_url: runbook === null ? `{{ with ${member} }}${link}{{ end }}` : `${runbook}#${code}`,
  };
}

/** Returns the content of a file for Prometheus' `rule_files`. */
export function ruleFile(choices: RuleChoices): unknown {
  const believed = { record: BELIEVED, expr: `max by (job, instance, ${CLUSTER}) (${believedOf(INFO)})` };
  const before = `topk by (job, instance) (1, last_over_time(${KNOWN}[1d])) and ${SAME_TARGET} up`;
  const known = { record: KNOWN, expr: `timestamp(${INFO}) or ${SAME_TARGET} (${before})` };
  return { groups: [{ name: "guacamole", rules: [believed, known, ...alertRules(choices)] }] };
}
