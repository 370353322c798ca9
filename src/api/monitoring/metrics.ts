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
  lagOf,
  leadingOf,
  seenPrimary,
  statusOf,
  writability,
} from "../../decision/cluster-snapshot.ts";
import { failoverReadiness } from "../../decision/failover/failover-readiness.ts";
import { tookMs } from "../backup/describe-jobs.ts";
import { toInstant } from "../http/instant.ts";
import type { ApiPorts } from "../http/ports.ts";
import { stateOf } from "../members/describe-member.ts";
import { describeMemberPooler, poolerStatusOf } from "../pooler/describe-pooler.ts";
import { describeSite } from "../site/describe-site.ts";
import { describeWarnings } from "../status/warnings.ts";
import { type Family, renderFamily, type Sample } from "./prometheus-text.ts";

interface Measured extends ClusterSnapshot {
  readonly host: HostMeasures;
  /**
   * The report of this host's pooler. Absent or null if the host has no pooler, or no report could be
   * obtained.
   */
  readonly pooler?: PoolerReport | null;
}

interface Seen extends Measured {
  readonly ports: ApiPorts;
}

/** A sample's value. Null or undefined means unknown: the sample is then omitted, and never shown as 0. */
type Value = number | boolean | null | undefined;
type Row = readonly [...labels: string[], value: Value];

interface Metric extends Family {
  readonly rows: (seen: Seen) => readonly Row[];
}

const ROLES = { follower: 0, "pre-candidate": 1, candidate: 2, leader: 3 } as const;

const labelled = (name: string, labels: readonly string[], help: string, rows: Metric["rows"]): Metric => ({
  name: `guacamole_${name}`,
  type: name.endsWith("_total") ? "counter" : "gauge",
  labels,
  help,
  rows,
});

const single = (name: string, help: string, value: (seen: Seen) => Value): Metric =>
  labelled(name, [], help, (seen) => [[value(seen)]]);

type OfMember<T> = (seen: Seen, member: Member, status: MemberStatus | null) => T;

const perMember = (name: string, labels: readonly string[], help: string, rows: OfMember<readonly Row[]>) =>
  labelled(name, ["member", ...labels], help, (seen) =>
    seen.state.members.flatMap((member) =>
      rows(seen, member, statusOf(seen, member.id)).map((row): Row => [member.name, ...row]),
    ),
  );

const ofMember = (name: string, help: string, value: OfMember<Value>): Metric =>
  perMember(name, [], help, (...given) => [[value(...given)]]);

/**
 * Defines a per-member metric that is omitted for an unreachable member, because its last status is not a
 * current measurement.
 */
const ofHeard = (name: string, help: string, value: (seen: Seen, status: MemberStatus) => Value): Metric =>
  ofMember(name, help, (seen, { id }, status) =>
    status === null || isUnreachable(seen, id) ? null : value(seen, status),
  );

const ofDisk = (name: string, help: string, value: (disk: HostMeasures["disks"][number]) => Value): Metric =>
  labelled(name, ["member", "path", "holds"], help, ({ host, ports }) =>
    host.disks.map((disk) => [ports.name, disk.path, disk.places.join(","), value(disk)]),
  );

const ofSlot = (name: string, help: string, value: (slot: HostMeasures["slots"][number]) => Value): Metric =>
  labelled(name, ["member", "slot"], help, ({ host, ports }) =>
    host.slots.map((slot) => [ports.name, slot.name, value(slot)]),
  );

const ofWork = (name: string, help: string, field: "doneBytes" | "totalBytes"): Metric =>
  perMember(name, ["kind"], help, (_seen, _member, status) =>
    status?.work == null ? [] : [[status.work.kind, status.work[field]]],
  );

const ofPooler = (name: string, help: string, field: "clients" | "waiting"): Metric =>
  ofMember(name, help, (seen, { id }) => {
    const status = poolerStatusOf(seen, id);
    return status && describeMemberPooler(status)[field];
  });

const ofOwnPooler = (name: string, help: string, count: keyof PoolerReport["counts"]): Metric =>
  labelled(name, ["member"], help, ({ pooler, ports }) => [[ports.name, pooler?.counts[count]]]);

const ofPool = (name: string, help: string, value: (pool: Pool) => Value): Metric =>
  labelled(name, ["member", "database", "role"], help, ({ pooler, ports }) =>
    (pooler?.pools ?? []).map((pool) => [ports.name, pool.database, pool.role, value(pool)]),
  );

function reigning(seen: Seen): MemberStatus | null {
  const { reign } = seen.state;
  return reign === null ? null : statusOf(seen, reign.primaryId);
}

const siteOf = (seen: Seen) => describeSite(seen, seen.ports.clock.wallMs());

const seconds = (ms: number | null | undefined): Value => (ms == null ? null : Math.floor(ms / 1000));

const BUILD_INFO: Family = {
  name: "guacamole_build_info",
  type: "gauge",
  labels: ["member", "version"],
  help: "Version of this member's binary.",
};

const FORMED: Family = {
  name: "guacamole_formed",
  type: "gauge",
  labels: [],
  help: "1 if this member belongs to a cluster.",
};

const OF_CLUSTER: readonly Metric[] = [
  labelled(
    "cluster_info",
    ["cluster_name", "cluster_id", "member", "api"],
    "The cluster that this member belongs to, and the address of its API.",
    ({ state, selfId }) =>
      state.members
        .filter(({ id }) => id === selfId)
        .map(({ name, apiAddress }) => [state.name, state.clusterId, name, apiAddress, 1]),
  ),
  single(
    "cluster_initialized",
    "1 once 'guacamole init' has started.",
    (s) => s.state.initialization !== null,
  ),
  single(
    "cluster_writable",
    "1 if the primary accepts writes and they are acknowledged, as this member sees it. default_transaction_read_only is a warning instead.",
    (seen) => writability(seen).isWritable,
  ),
  single(
    "site_following",
    "1 if this is a standby cluster, which is not meant to accept writes.",
    ({ state }) => state.following?.ending === null,
  ),
  single(
    "site_streaming",
    "1 if the standby cluster receives WAL. Absent without a linked site or a source.",
    (seen) => siteOf(seen)?.isStreaming,
  ),
  single(
    "site_lag_bytes",
    "WAL that the standby cluster has not received.",
    (seen) => siteOf(seen)?.lagBytes,
  ),
  single(
    "failover_possible",
    "1 if writes would resume automatically after the loss of the primary's host. Absent with only one PostgreSQL server.",
    (seen) => failoverReadiness(seen)?.isPossible,
  ),
  labelled("warning", ["code", "severity"], "Number of warnings with this code in 'status'.", (seen) => {
    const codes = describeWarnings(seen, toInstant(seen.ports.clock.wallMs())).map(({ code }) => code);
    return WARNING_CODES.map((code) => [
      code,
      WARNINGS[code].severity,
      codes.filter((each) => each === code).length,
    ]);
  }),
  labelled(
    "leader_reason",
    ["reason"],
    "1 for the step that the leader is taking or waiting for.",
    (seen) => {
      const leading = leadingOf(seen);
      return leading === null ? [] : [[leading.reason, 1]];
    },
  ),
  single("epoch", "Epoch of the current primary.", ({ state }) => state.reign?.epoch),
  single(
    "fenced",
    "1 while the current primary is fenced and being replaced.",
    ({ state: { reign } }) => reign && reign.fence !== null,
  ),
  single(
    "cohort_standbys",
    "Number of synchronous standbys.",
    ({ state }) => state.reign?.cohort.standbyIds.length,
  ),
  single(
    "cohort_k",
    "Number of standbys that must acknowledge a commit.",
    ({ state }) => state.reign?.cohort.k,
  ),
  single("failovers_total", "Failovers.", ({ state }) => state.failoverCount),
  single("switchovers_total", "Switchovers.", ({ state }) => state.switchoverCount),
  single("failover_last_seconds", "When the last automatic failover began, in seconds since 1970.", (seen) =>
    seconds(seen.state.failovers?.findLast(({ kind }) => kind === "automatic")?.atMs),
  ),
  single(
    "operations_running",
    "Running operations.",
    ({ state }) => state.operations.filter(({ status }) => status === "running").length,
  ),

  ofMember(
    "member_primary",
    "1 for the member that is the primary, or chosen for promotion.",
    ({ state }, { id }) => state.reign?.primaryId === id,
  ),
  ofMember("member_connected", "1 if the connection to the member works.", (seen, { id }, status) =>
    status === null && id !== seen.selfId ? null : !isUnreachable(seen, id),
  ),
  perMember("member_state", ["state"], "1 for the member's present state.", (...given) => [
    [stateOf(...given), 1],
  ]),
  ofMember(
    "member_stopped",
    "1 if an operator has stopped the member, or taken its host out of service.",
    (_seen, { stopped }) => stopped != null,
  ),
  ofHeard("member_timeline", "PostgreSQL timeline of the member.", (_seen, { postgres }) =>
    "timeline" in postgres ? postgres.timeline : null,
  ),
  perMember(
    "certificate_end_seconds",
    ["certificate"],
    "Expiry of a certificate, in seconds since 1970.",
    (_seen, _member, status) => [
      ["member", seconds(status?.certificates?.memberEndsAtMs)],
      ["api", seconds(status?.certificates?.apiEndsAtMs)],
      ["authority", seconds(status?.certificates?.authorityEndsAtMs)],
      ["postgres", seconds(status?.certificates?.postgres?.shown?.endsAtMs)],
    ],
  ),
  ofWork("work_done_bytes", "Progress of long-running work on a member, such as a clone.", "doneBytes"),
  ofWork("work_total_bytes", "Total size of long-running work on a member.", "totalBytes"),

  single(
    "primary_written_lsn_bytes",
    "WAL position flushed by the primary.",
    (s) => seenPrimary(s)?.writtenLsn,
  ),
  ofHeard(
    "standby_receive_lag_bytes",
    "WAL written by the primary that the standby has not received.",
    (seen, status) => lagOf(seen, status)?.receivedBytes,
  ),
  ofHeard(
    "standby_replay_lag_bytes",
    "WAL written by the primary that the standby has not replayed.",
    (seen, status) => lagOf(seen, status)?.replayedBytes,
  ),
  ofHeard(
    "standby_replay_lag_seconds",
    "Age of the oldest WAL that the standby has not replayed, counted from this member's start at the earliest. 0 on an idle cluster.",
    (seen, status) => seconds(lagOf(seen, status)?.replayedMs),
  ),
  ofMember(
    "standby_apply_delay_seconds",
    "The configured delay of a delayed standby.",
    ({ state }, { name }) => seconds(delayOf(state.spec, name)?.ms),
  ),
  ofSlot("slot_kept_bytes", "WAL that a replication slot retains on this host.", (slot) => slot.keptBytes),
  ofSlot("slot_active", "1 if a consumer is connected to the slot.", (slot) => slot.isActive),

  ofDisk(
    "disk_free_bytes",
    "Free space on a file system that this host uses for the cluster.",
    (d) => d.freeBytes,
  ),
  ofDisk(
    "disk_size_bytes",
    "Size of the file system, without the part reserved for root.",
    (d) => d.freeBytes + d.usedBytes,
  ),
  ofDisk(
    "disk_free_inodes",
    "Free inodes of the file system, if they are limited.",
    ({ freeInodes, totalInodes }) => (totalInodes === 0 ? null : freeInodes),
  ),

  single(
    "archive_waiting_files",
    "WAL files on the primary that are waiting to be archived.",
    (seen) => reigning(seen)?.archive?.waiting,
  ),
  single(
    "archive_last_success_seconds",
    "When a WAL file was last archived, in seconds since 1970.",
    (seen) => reigning(seen)?.archive?.lastTakenAt,
  ),
  single("archive_failing", "1 while archiving fails, or leaves WAL waiting for minutes.", (seen) => {
    const status = reigning(seen);
    return status?.archive && status.archiveFailure !== undefined;
  }),
  single(
    "backup_last_success_seconds",
    "When the newest backup that this host sees ended, in seconds since 1970. 0: none is there, or it cannot be read.",
    ({ host }) => seconds(host.lastBackupAtMs),
  ),
  single(
    "rehearsal_last_success_seconds",
    "When the last restore test succeeded, in seconds since 1970.",
    ({ state }) => seconds(state.jobs?.rehearsal?.succeeded?.endedAtMs),
  ),
  single(
    "rehearsal_duration_seconds",
    "Duration of the last successful restore test, including its checks.",
    ({ state }) => {
      const last = state.jobs?.rehearsal?.succeeded;
      return last && seconds(tookMs(last));
    },
  ),

  perMember("pooler_state", ["state"], "1 for the present state of the host's pooler.", (seen, { id }) => {
    const status = poolerStatusOf(seen, id);
    return status === null ? [] : [[status.state, 1]];
  }),
  ofPooler("pooler_clients", "Clients of the host's pooler.", "clients"),
  ofPooler("pooler_waiting_clients", "Clients that are waiting for a server connection.", "waiting"),
  ofOwnPooler("pooler_pauses_total", "Pauses of this host's pooler, since its supervisor started.", "pauses"),
  ofOwnPooler(
    "pooler_expired_pauses_total",
    "Pauses that the supervisor had to end on its own.",
    "expiredPauses",
  ),
  ofOwnPooler("pooler_crashes_total", "Unexpected exits of PgBouncer.", "crashes"),
  ofPool(
    "pool_active_servers",
    "Server connections in use, in each of this host's first 200 pools.",
    (pool) => pool.activeServers,
  ),
  ofPool("pool_idle_servers", "Idle server connections in the pool.", (pool) => pool.idleServers),
  ofPool(
    "pool_longest_wait_seconds",
    "How long the pool's oldest waiting client has waited.",
    (pool) => pool.longestWaitMs / 1000,
  ),

  single("raft_term", "Raft term of this member.", ({ raft }) => raft.term),
  single(
    "raft_role",
    "Raft role of this member: 0 follower, 1 pre-candidate, 2 candidate, 3 leader.",
    ({ raft }) => ROLES[raft.role],
  ),
  single("raft_has_leader", "1 if this member knows a Raft leader.", ({ raft }) => raft.leaderId !== null),
  single("raft_commit_index", "Committed log index as this member knows it.", ({ raft }) => raft.commitIndex),
  single("raft_applied_index", "Log index that this member has applied.", (seen) => seen.appliedIndex),
  single("raft_last_index", "Last index of this member's log.", ({ raft }) => raft.lastIndex),
  single("raft_voters", "Voters in the Raft configuration.", ({ raft }) => raft.voterIds.length),
];

export const METRICS: readonly Family[] = [BUILD_INFO, FORMED, ...OF_CLUSTER];

/**
 * Renders all metrics in Prometheus' text format. The snapshot is null if this member belongs to no cluster
 * yet, and then only the build and `guacamole_formed` are reported.
 */
export function renderMetrics(ports: ApiPorts, seen: Measured | null): string {
  const families = [
    renderFamily(BUILD_INFO, [{ labels: [ports.name, ports.version], value: 1 }]),
    renderFamily(FORMED, [{ labels: [], value: Number(seen !== null) }]),
  ];
  if (seen === null) return families.join("");
  const given = { ...seen, ports };
  return [...families, ...OF_CLUSTER.map((each) => renderFamily(each, each.rows(given).flatMap(known)))].join(
    "",
  );
}

/** Returns the row as a sample, or no sample if its value is unknown. */
function known(row: Row): readonly Sample[] {
  const value = row.at(-1);
  return value == null ? [] : [{ labels: row.slice(0, -1).map(String), value: Number(value) }];
}
