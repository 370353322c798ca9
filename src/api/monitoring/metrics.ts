/**
 * Defines all `guacamole_*` metrics. Both `/metrics` and the manual's table of metrics are generated from
 * this list.
 */

import type { Member } from "../../cluster/member.ts";
import type { HostMeasures } from "../../cluster/monitoring/host-measures.ts";
import { WARNING_CODES, WARNINGS } from "../../cluster/monitoring/warning-codes.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import type { Pool, PoolerReport } from "../../cluster/pooler/pooler.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import {
  type ClusterSnapshot,
  isUnreachable,
  lacksStatusWithoutLeader,
  lagOf,
  leaderActivityOf,
  reachablePrimaryOf,
  statusOf,
  writability,
} from "../../decision/cluster-snapshot.ts";
import { predictPrimaryLoss } from "../../decision/failover/prediction.ts";
import { affectedMembersOf } from "../../decision/monitoring/watched-warnings.ts";
import { tookMs } from "../backup/describe-jobs.ts";
import { toInstant } from "../http/instant.ts";
import type { ApiPorts } from "../http/ports.ts";
import { stateOf } from "../members/describe-member.ts";
import { describeMemberPooler, poolerStatusOf } from "../pooler/describe-pooler.ts";
import { describeSite } from "../site/describe-site.ts";
import { findWarnings } from "../status/warnings.ts";
import { type MetricFamily, renderFamily, type Sample } from "./prometheus-text.ts";

interface MeasuredSnapshot extends ClusterSnapshot {
  readonly host: HostMeasures;
  /**
   * The report of this host's pooler. Absent or null if the host has no pooler, or no report could be
   * obtained.
   */
  readonly pooler?: PoolerReport | null;
}

interface MetricsView extends MeasuredSnapshot {
  readonly ports: ApiPorts;
}

/** A sample's value. Null or undefined means unknown: the sample is then omitted, and never shown as 0. */
type SampleValue = number | boolean | null | undefined;
type SampleRow = readonly [...labels: string[], value: SampleValue];

interface Metric extends MetricFamily {
  readonly rows: (view: MetricsView) => readonly SampleRow[];
}

const RAFT_ROLE_VALUES = { follower: 0, "pre-candidate": 1, candidate: 2, leader: 3 } as const;

const labelledMetric = (
  name: string,
  labels: readonly string[],
  help: string,
  rows: Metric["rows"],
): Metric => ({
  name: `guacamole_${name}`,
  type: name.endsWith("_total") ? "counter" : "gauge",
  labels,
  help,
  rows,
});

const singleMetric = (name: string, help: string, value: (view: MetricsView) => SampleValue): Metric =>
  labelledMetric(name, [], help, (view) => [[value(view)]]);

type MemberReader<T> = (view: MetricsView, member: Member, status: MemberStatus | null) => T;

const labelledMemberMetric = (
  name: string,
  labels: readonly string[],
  help: string,
  rows: MemberReader<readonly SampleRow[]>,
) =>
  labelledMetric(name, ["member", ...labels], help, (view) =>
    view.state.members.flatMap((member) =>
      rows(view, member, statusOf(view, member.id)).map((row): SampleRow => [member.name, ...row]),
    ),
  );

const memberMetric = (name: string, help: string, value: MemberReader<SampleValue>): Metric =>
  labelledMemberMetric(name, [], help, (...args) => [[value(...args)]]);

/**
 * Defines a per-member metric that is omitted for an unreachable member, because its last status is not a
 * current measurement.
 */
const reachableMemberMetric = (
  name: string,
  help: string,
  value: (view: MetricsView, status: MemberStatus) => SampleValue,
): Metric =>
  memberMetric(name, help, (view, { id }, status) =>
    status === null || isUnreachable(view, id) ? null : value(view, status),
  );

const diskMetric = (
  name: string,
  help: string,
  value: (disk: HostMeasures["disks"][number]) => SampleValue,
): Metric =>
  labelledMetric(name, ["member", "path", "holds"], help, ({ host, ports }) =>
    host.disks.map((disk) => [ports.name, disk.path, disk.places.join(","), value(disk)]),
  );

const slotMetric = (
  name: string,
  help: string,
  value: (slot: HostMeasures["slots"][number]) => SampleValue,
): Metric =>
  labelledMetric(name, ["member", "slot"], help, ({ host, ports }) =>
    host.slots.map((slot) => [ports.name, slot.name, value(slot)]),
  );

const operationProgressMetric = (name: string, help: string, field: "doneBytes" | "totalBytes"): Metric =>
  labelledMemberMetric(name, ["kind"], help, (_view, _member, status) =>
    status?.work == null ? [] : [[status.work.kind, status.work[field]]],
  );

const poolerMetric = (name: string, help: string, field: "clients" | "waiting"): Metric =>
  memberMetric(name, help, (view, { id }) => {
    const status = poolerStatusOf(view, id);
    return status && describeMemberPooler(status)[field];
  });

const localPoolerMetric = (name: string, help: string, count: keyof PoolerReport["counts"]): Metric =>
  labelledMetric(name, ["member"], help, ({ pooler, ports }) => [[ports.name, pooler?.counts[count]]]);

const poolMetric = (name: string, help: string, value: (pool: Pool) => SampleValue): Metric =>
  labelledMetric(name, ["member", "database", "role"], help, ({ pooler, ports }) =>
    (pooler?.pools ?? []).map((pool) => [ports.name, pool.database, pool.role, value(pool)]),
  );

function statusOfPrimary(view: MetricsView): MemberStatus | null {
  const { reign } = view.state;
  return reign === null ? null : statusOf(view, reign.primaryId);
}

const siteOf = (view: MetricsView) => describeSite(view, view.ports.clock.wallMs());

const seconds = (ms: number | null | undefined): SampleValue => (ms == null ? null : Math.floor(ms / 1000));

const BUILD_INFO: MetricFamily = {
  name: "guacamole_build_info",
  type: "gauge",
  labels: ["member", "version"],
  help: "Version of this member's binary.",
};

const CLUSTER_FORMED_METRIC: MetricFamily = {
  name: "guacamole_formed",
  type: "gauge",
  labels: [],
  help: "1 if this member belongs to a cluster.",
};

const CLUSTER_METRICS: readonly Metric[] = [
  labelledMetric(
    "cluster_info",
    ["cluster_name", "cluster_id", "member", "api"],
    "The cluster that this member belongs to, and the address of its API.",
    ({ state, selfId }) =>
      state.members
        .filter(({ id }) => id === selfId)
        .map(({ name, apiAddress }) => [state.name, state.clusterId, name, apiAddress, 1]),
  ),
  singleMetric(
    "cluster_initialized",
    "1 once 'guacamole init' has started.",
    (view) => view.state.initialization !== null,
  ),
  singleMetric(
    "cluster_writable",
    "1 if the primary accepts writes and they are acknowledged, as this member sees it. default_transaction_read_only is a warning instead.",
    (view) => writability(view).isWritable,
  ),
  singleMetric(
    "cluster_writable_unknown",
    "1 if the primary's member is silent, so that guacamole_cluster_writable is only what the standbys' streams suggest.",
    (view) => writability(view).isUnknown === true,
  ),
  singleMetric(
    "site_following",
    "1 if this is a standby cluster, which is not meant to accept writes.",
    ({ state }) => state.following?.ending === null,
  ),
  singleMetric(
    "site_streaming",
    "1 if the standby cluster receives WAL. Absent without a linked site or a source.",
    (view) => siteOf(view)?.isStreaming,
  ),
  singleMetric(
    "site_lag_bytes",
    "WAL that the standby cluster has not received.",
    (view) => siteOf(view)?.lagBytes,
  ),
  singleMetric(
    "failover_possible",
    "1 if writes would resume automatically after the loss of the primary's host, and 0 if they would not or if that is unknown. Absent with only one PostgreSQL server.",
    (view) => {
      // A gap in the series would resolve an alert that fires, so an unknown answer counts as 0.
      const predicted = predictPrimaryLoss(view);
      return predicted === null ? undefined : predicted.writes === "available";
    },
  ),
  labelledMetric(
    "warning",
    ["code", "severity", "member"],
    "Number of warnings with this code in 'status', for each affected member. The member is empty for a warning about the cluster.",
    (view) => {
      const warnings = findWarnings(view, toInstant(view.ports.clock.wallMs()));
      return WARNING_CODES.flatMap((code): SampleRow[] => {
        const { severity } = WARNINGS[code];
        const members = warnings
          .filter((each) => each.code === code)
          .map(affectedMembersOf)
          .flatMap((names) => (names.length === 0 ? [""] : names));
        if (members.length === 0) return [[code, severity, "", 0]];
        return [...Map.groupBy(members, String)].map(([member, { length }]) => [
          code,
          severity,
          member,
          length,
        ]);
      });
    },
  ),
  labelledMetric(
    "leader_reason",
    ["reason"],
    "1 for the step that the leader is taking or waiting for.",
    (view) => {
      const leaderStep = leaderActivityOf(view);
      return leaderStep === null ? [] : [[leaderStep.reason, 1]];
    },
  ),
  singleMetric("epoch", "Epoch of the current primary.", ({ state }) => state.reign?.epoch),
  singleMetric(
    "fenced",
    "1 while the current primary is fenced and being replaced.",
    ({ state: { reign } }) => reign && reign.fence !== null,
  ),
  singleMetric(
    "cohort_standbys",
    "Number of synchronous standbys.",
    ({ state }) => state.reign?.cohort.standbyIds.length,
  ),
  singleMetric(
    "cohort_k",
    "Number of standbys that must acknowledge a commit.",
    ({ state }) => state.reign?.cohort.k,
  ),
  singleMetric("failovers_total", "Failovers.", ({ state }) => state.failoverCount),
  singleMetric("switchovers_total", "Switchovers.", ({ state }) => state.switchoverCount),
  singleMetric(
    "failover_last_seconds",
    "When the last automatic failover began, in seconds since 1970.",
    (view) => seconds(view.state.failovers?.findLast(({ kind }) => kind === "automatic")?.atMs),
  ),
  singleMetric(
    "operations_running",
    "Running operations.",
    ({ state }) => state.operations.filter(({ status }) => status === "running").length,
  ),

  memberMetric(
    "member_primary",
    "1 for the member that is the primary, or chosen for promotion.",
    ({ state }, { id }) => state.reign?.primaryId === id,
  ),
  memberMetric("member_connected", "1 if the connection to the member works.", (view, { id }, status) =>
    status === null && id !== view.selfId ? null : !isUnreachable(view, id),
  ),
  // A sample with the state `unknown` would raise the alert `standby-down` for a standby that works.
  labelledMemberMetric(
    "member_state",
    ["state"],
    "1 for the member's present state. Without a Raft leader, absent for other members unless they are unreachable.",
    (view, member, status) =>
      lacksStatusWithoutLeader(view, member.id) ? [] : [[stateOf(view, member, status), 1]],
  ),
  memberMetric(
    "member_stopped",
    "1 if an operator has stopped the member, or taken its host out of service.",
    (_view, { stopped }) => stopped != null,
  ),
  reachableMemberMetric("member_timeline", "PostgreSQL timeline of the member.", (_view, { postgres }) =>
    "timeline" in postgres ? postgres.timeline : null,
  ),
  labelledMemberMetric(
    "certificate_end_seconds",
    ["certificate"],
    "Expiry of a certificate, in seconds since 1970.",
    (_view, _member, status) => [
      ["member", seconds(status?.certificates?.memberEndsAtMs)],
      ["api", seconds(status?.certificates?.apiEndsAtMs)],
      ["authority", seconds(status?.certificates?.authorityEndsAtMs)],
      ["postgres", seconds(status?.certificates?.postgres?.shown?.endsAtMs)],
    ],
  ),
  operationProgressMetric(
    "work_done_bytes",
    "Progress of long-running work on a member, such as a clone.",
    "doneBytes",
  ),
  operationProgressMetric("work_total_bytes", "Total size of long-running work on a member.", "totalBytes"),

  singleMetric(
    "primary_written_lsn_bytes",
    "WAL position flushed by the primary.",
    (view) => reachablePrimaryOf(view)?.writtenLsn,
  ),
  reachableMemberMetric(
    "standby_receive_lag_bytes",
    "WAL written by the primary that the standby has not received.",
    (view, status) => lagOf(view, status)?.receivedBytes,
  ),
  reachableMemberMetric(
    "standby_replay_lag_bytes",
    "WAL written by the primary that the standby has not replayed.",
    (view, status) => lagOf(view, status)?.replayedBytes,
  ),
  reachableMemberMetric(
    "standby_replay_lag_seconds",
    "Age of the oldest WAL that the standby has not replayed, counted from this member's start at the earliest. 0 on an idle cluster.",
    (view, status) => seconds(lagOf(view, status)?.replayedMs),
  ),
  memberMetric(
    "standby_apply_delay_seconds",
    "The configured delay of a delayed standby.",
    ({ state }, { name }) => seconds(delayOf(state.spec, name)?.ms),
  ),
  slotMetric(
    "slot_kept_bytes",
    "WAL that a replication slot retains on this host.",
    (slot) => slot.keptBytes,
  ),
  slotMetric("slot_active", "1 if a consumer is connected to the slot.", (slot) => slot.isActive),

  diskMetric(
    "disk_free_bytes",
    "Free space on a file system that this host uses for the cluster.",
    (disk) => disk.freeBytes,
  ),
  diskMetric(
    "disk_size_bytes",
    "Size of the file system, without the part reserved for root.",
    (disk) => disk.freeBytes + disk.usedBytes,
  ),
  diskMetric(
    "disk_free_inodes",
    "Free inodes of the file system, if they are limited.",
    ({ freeInodes, totalInodes }) => (totalInodes === 0 ? null : freeInodes),
  ),

  singleMetric(
    "archive_waiting_files",
    "WAL files on the primary that are waiting to be archived.",
    (view) => statusOfPrimary(view)?.archive?.waiting,
  ),
  singleMetric(
    "archive_last_success_seconds",
    "When a WAL file was last archived, in seconds since 1970.",
    (view) => statusOfPrimary(view)?.archive?.lastTakenAt,
  ),
  singleMetric("archive_failing", "1 while archiving fails, or leaves WAL waiting for minutes.", (view) => {
    const status = statusOfPrimary(view);
    return status?.archive && status.archiveFailure !== undefined;
  }),
  singleMetric(
    "backup_last_success_seconds",
    "When the newest backup that this host sees ended, in seconds since 1970. 0: none is there, or it cannot be read.",
    ({ host }) => seconds(host.lastBackupAtMs),
  ),
  singleMetric(
    "rehearsal_last_success_seconds",
    "When the last restore test succeeded, in seconds since 1970.",
    ({ state }) => seconds(state.jobs?.rehearsal?.succeeded?.endedAtMs),
  ),
  singleMetric(
    "rehearsal_duration_seconds",
    "Duration of the last successful restore test, including its checks.",
    ({ state }) => {
      const last = state.jobs?.rehearsal?.succeeded;
      return last && seconds(tookMs(last));
    },
  ),

  labelledMemberMetric(
    "pooler_state",
    ["state"],
    "1 for the present state of the host's pooler.",
    (view, { id }) => {
      const status = poolerStatusOf(view, id);
      return status === null ? [] : [[status.state, 1]];
    },
  ),
  poolerMetric("pooler_clients", "Clients of the host's pooler.", "clients"),
  poolerMetric("pooler_waiting_clients", "Clients that are waiting for a server connection.", "waiting"),
  localPoolerMetric(
    "pooler_pauses_total",
    "Pauses of this host's pooler, since its supervisor started.",
    "pauses",
  ),
  localPoolerMetric(
    "pooler_expired_pauses_total",
    "Pauses that the supervisor had to end on its own.",
    "expiredPauses",
  ),
  localPoolerMetric("pooler_crashes_total", "Unexpected exits of PgBouncer.", "crashes"),
  poolMetric(
    "pool_active_servers",
    "Server connections in use, in each of this host's first 200 pools.",
    (pool) => pool.activeServers,
  ),
  poolMetric("pool_idle_servers", "Idle server connections in the pool.", (pool) => pool.idleServers),
  poolMetric(
    "pool_longest_wait_seconds",
    "How long the pool's oldest waiting client has waited.",
    (pool) => pool.longestWaitMs / 1000,
  ),

  singleMetric("raft_term", "Raft term of this member.", ({ raft }) => raft.term),
  singleMetric(
    "raft_role",
    "Raft role of this member: 0 follower, 1 pre-candidate, 2 candidate, 3 leader.",
    ({ raft }) => RAFT_ROLE_VALUES[raft.role],
  ),
  singleMetric(
    "raft_has_leader",
    "1 if this member knows a Raft leader.",
    ({ raft }) => raft.leaderId !== null,
  ),
  singleMetric(
    "raft_commit_index",
    "Committed log index as this member knows it.",
    ({ raft }) => raft.commitIndex,
  ),
  singleMetric("raft_applied_index", "Log index that this member has applied.", (view) => view.appliedIndex),
  singleMetric("raft_last_index", "Last index of this member's log.", ({ raft }) => raft.lastIndex),
  singleMetric("raft_voters", "Voters in the Raft configuration.", ({ raft }) => raft.voterIds.length),
];

export const METRICS: readonly MetricFamily[] = [BUILD_INFO, CLUSTER_FORMED_METRIC, ...CLUSTER_METRICS];

/**
 * Renders all metrics in Prometheus' text format. The snapshot is null if this member belongs to no cluster
 * yet, and then only the build and `guacamole_formed` are reported.
 */
export function renderMetrics(ports: ApiPorts, measured: MeasuredSnapshot | null): string {
  const families = [
    renderFamily(BUILD_INFO, [{ labels: [ports.name, ports.version], value: 1 }]),
    renderFamily(CLUSTER_FORMED_METRIC, [{ labels: [], value: Number(measured !== null) }]),
  ];
  if (measured === null) return families.join("");
  const viewWithPorts = { ...measured, ports };
  return [
    ...families,
    ...CLUSTER_METRICS.map((each) => renderFamily(each, each.rows(viewWithPorts).flatMap(samplesOf))),
  ].join("");
}

/** Returns the row as a sample, or no sample if its value is unknown. */
function samplesOf(row: SampleRow): readonly Sample[] {
  const value = row.at(-1);
  return value == null ? [] : [{ labels: row.slice(0, -1).map(String), value: Number(value) }];
}
