/**
 * Generates the Grafana dashboard, which covers availability. Statistics of statements and tables are left to
 * postgres_exporter.
 */
import { OPEN_WARNINGS, SAME_TARGET, trustedTargetsOf, withMemberName } from "./cluster-queries.ts";

const CLUSTER_INFO = 'guacamole_cluster_info{cluster_id="$cluster_id"}';
const DATA_SOURCE = { type: "prometheus", uid: "$datasource" };
const GRID_COLUMNS = 24;

/**
 * Returns the PromQL for a cluster-wide metric, using only the members whose view of the cluster is trusted.
 */
const clusterQuery = (series: string, by = "") =>
  `max by (${by}) (${withMemberName(series)} and ${SAME_TARGET} (${trustedTargetsOf(CLUSTER_INFO)}))`;
/** Returns the PromQL for a metric that each host measures locally, using all members. */
const hostQuery = (series: string, by = "") =>
  `max by (${by}) (${withMemberName(series)} and ${SAME_TARGET} ${CLUSTER_INFO})`;

interface Panel {
  readonly title: string;
  readonly description: string;
  readonly type: "stat" | "timeseries" | "state-timeline";
  readonly width: number;
  readonly expr: string;
  readonly legend?: string;
  readonly defaults?: Readonly<Record<string, unknown>>;
  readonly options?: Readonly<Record<string, unknown>>;
}

const thresholdSteps = (...all: readonly (readonly [from: number | null, color: string])[]) => ({
  thresholds: { mode: "absolute", steps: all.map(([value, color]) => ({ value, color })) },
});

const booleanMappings = (no: string, yes: string, colorOfNo: string) => ({
  mappings: [
    { type: "value", options: { 0: { text: no, color: colorOfNo }, 1: { text: yes, color: "green" } } },
  ],
});

const statPanel = (title: string, description: string, expr: string, more: Partial<Panel> = {}): Panel => ({
  ...{ title, description, expr, type: "stat", width: 4 },
  ...more,
  defaults: { ...thresholdSteps([null, "text"]), ...more.defaults },
});

const graphPanel = (
  title: string,
  description: string,
  expr: string,
  legend: string,
  unit: string,
): Panel => ({
  ...{ title, description, expr, legend, type: "timeseries", width: 8 },
  defaults: { unit, min: 0 },
});

const timelinePanel = (title: string, description: string, expr: string, legend: string): Panel => ({
  ...{ title, description, expr, legend, type: "state-timeline", width: 12 },
  defaults: { color: { mode: "palette-classic" } },
  options: { showValue: "never", legend: { showLegend: false } },
});

const PANELS: readonly Panel[] = [
  statPanel("Writes", "Commits are accepted and acknowledged.", clusterQuery("guacamole_cluster_writable"), {
    defaults: booleanMappings("not accepted", "accepted", "red"),
  }),
  statPanel(
    "Primary",
    "The member that is the primary.",
    `${clusterQuery("guacamole_member_primary", "member")} == 1`,
    {
      legend: "{{member}}",
      options: { textMode: "name" },
    },
  ),
  statPanel(
    "Failover",
    "Writes would resume automatically after the loss of the primary's host.",
    clusterQuery("guacamole_failover_possible"),
    { defaults: booleanMappings("not possible", "possible", "orange") },
  ),
  statPanel("Majority", "A member knows a Raft leader.", clusterQuery("guacamole_raft_has_leader"), {
    defaults: booleanMappings("lost", "present", "red"),
  }),
  statPanel(
    "Warnings",
    "'guacamole status' has the details.",
    clusterQuery("sum by (job, instance) (guacamole_warning)"),
    {
      defaults: thresholdSteps([null, "green"], [1, "orange"]),
    },
  ),
  statPanel(
    "Last backup",
    "Age of the newest backup that a host sees.",
    `time() - (${hostQuery("guacamole_backup_last_success_seconds")} > 0)`,
    { defaults: { unit: "s", noValue: "none" } },
  ),
  timelinePanel(
    "Members",
    "The state of each member.",
    clusterQuery("guacamole_member_state", "member, state"),
    "{{member}} {{state}}",
  ),
  {
    ...timelinePanel(
      "Warnings by code",
      "Each member explains them at /remedies.",
      "",
      "{{code}} {{member}}",
    ),
    expr: clusterQuery(OPEN_WARNINGS, "code, member"),
  },
  graphPanel(
    "Replay lag",
    "Age of the oldest WAL that a standby has not replayed.",
    clusterQuery("guacamole_standby_replay_lag_seconds", "member"),
    "{{member}}",
    "s",
  ),
  graphPanel(
    "WAL not received",
    "WAL of the primary that a standby lacks.",
    clusterQuery("guacamole_standby_receive_lag_bytes", "member"),
    "{{member}}",
    "bytes",
  ),
  graphPanel(
    "WAL written",
    "WAL written by the primary.",
    `clamp_min(deriv((${clusterQuery("guacamole_primary_written_lsn_bytes")})[$__rate_interval:$__interval]), 0)`,
    "WAL",
    "Bps",
  ),
  graphPanel(
    "Free disk",
    "Each file system that a member uses.",
    hostQuery("guacamole_disk_free_bytes / guacamole_disk_size_bytes", "member, holds"),
    "{{member}}: {{holds}}",
    "percentunit",
  ),
  graphPanel(
    "WAL kept by slots",
    "An inactive slot fills the disk.",
    hostQuery("guacamole_slot_kept_bytes", "member, slot"),
    "{{member}}: {{slot}}",
    "bytes",
  ),
  graphPanel(
    "WAL waiting for the archive",
    "Files on the primary.",
    clusterQuery("guacamole_archive_waiting_files"),
    "files",
    "none",
  ),
  {
    ...timelinePanel("Leader", "The step that the Raft leader takes or waits for.", "", "{{reason}}"),
    expr: clusterQuery("guacamole_leader_reason", "reason"),
  },
  {
    ...timelinePanel("Primary over time", "Each change is a failover or a switchover.", "", "{{member}}"),
    expr: `${clusterQuery("guacamole_member_primary", "member")} == 1`,
  },
  {
    ...graphPanel(
      "Pooler clients",
      "This panel is empty unless a pooler runs.",
      clusterQuery("guacamole_pooler_clients", "member"),
      "{{member}}",
      "none",
    ),
    width: 12,
  },
  {
    ...graphPanel(
      "Waiting in a pooler",
      "Clients without a server connection: the pool is full, or paused.",
      clusterQuery("guacamole_pooler_waiting_clients", "member"),
      "{{member}}",
      "none",
    ),
    width: 12,
  },
];

function variable(name: string, label: string, query: string) {
  return { name, label, type: "query", datasource: DATA_SOURCE, query, refresh: 2, sort: 1 };
}

export function dashboard() {
  let [x, y] = [0, 0];
  const panels = PANELS.map(({ title, description, type, width, expr, legend, defaults, options }, at) => {
    const gridPos = { x, y, w: width, h: type === "stat" ? 4 : 8 };
    x = (x + width) % GRID_COLUMNS;
    if (x === 0) y += gridPos.h;
    // A stat panel uses an instant query. The last value of a range query would hide that no member answers.
    const queryKind = { instant: type === "stat", range: type !== "stat" };
    return {
      ...{ id: at + 1, title, description, type, gridPos, datasource: DATA_SOURCE, options: options ?? {} },
      fieldConfig: { defaults: defaults ?? {}, overrides: [] },
      targets: [{ refId: "A", datasource: DATA_SOURCE, expr, legendFormat: legend ?? "", ...queryKind }],
    };
  });
  const variables = [
    { name: "datasource", label: "Prometheus", type: "datasource", query: "prometheus" },
    variable("cluster_name", "Cluster", "label_values(guacamole_cluster_info, cluster_name)"),
    variable(
      "cluster_id",
      "Id",
      'label_values(guacamole_cluster_info{cluster_name="$cluster_name"}, cluster_id)',
    ),
  ];
  return {
    uid: "guacamole",
    title: "guacamole",
    tags: ["guacamole", "postgresql"],
    schemaVersion: 39,
    time: { from: "now-3h", to: "now" },
    refresh: "30s",
    graphTooltip: 1,
    templating: { list: variables },
    panels,
  };
}
