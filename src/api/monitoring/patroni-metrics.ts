/** Renders metrics under Patroni's names, for dashboards and alerts that were written for Patroni. */
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { describeSelfForMonitoring, PATRONI_VERSION } from "../status/compatible-reads.ts";
import { renderFamily } from "./prometheus-text.ts";

/** The path of these metrics on the API's port. It needs no token. */
export const PATRONI_METRICS_PATH = "/metrics/patroni";

type PatroniMetric = readonly [name: string, type: "gauge" | "counter", help: string, value: number];

/** Renders the metrics in Prometheus' text format. As in Patroni, an unknown number is reported as 0. */
export function renderPatroniMetrics(
  snapshot: ClusterSnapshot | null,
  name: string,
  version: string,
  wallMs: number,
): string {
  const status = describeSelfForMonitoring(snapshot, name, version, wallMs);
  const xlog = (status["xlog"] ?? {}) as Readonly<Record<string, unknown>>;
  const [isPrimary, isReplica] = ["primary", "replica"].map((role) => status["role"] === role);
  const toNumber = (value: unknown) => (typeof value === "number" ? value : Number(value === true));
  const toSeconds = (time: unknown) => Date.parse(String(time)) / 1_000 || 0;
  const metrics: readonly PatroniMetric[] = [
    [
      "patroni_version",
      "gauge",
      "Version of Patroni whose interface this is, without periods.",
      patroniVersionNumber(),
    ],
    [
      "patroni_postgres_running",
      "gauge",
      "1 if PostgreSQL runs here.",
      toNumber(status["state"] === "running"),
    ],
    [
      "patroni_postmaster_start_time",
      "gauge",
      "When PostgreSQL started, in seconds since 1970, 0 if unknown.",
      toSeconds(status["postmaster_start_time"]),
    ],
    ["patroni_primary", "gauge", "1 if this member is the primary.", toNumber(isPrimary)],
    ["patroni_master", "gauge", "1 if this member is the primary.", toNumber(isPrimary)],
    ["patroni_replica", "gauge", "1 if this member is a standby.", toNumber(isReplica)],
    [
      "patroni_standby_leader",
      "gauge",
      "1 if this member streams from a primary elsewhere.",
      toNumber(status["role"] === "standby_leader"),
    ],
    ["patroni_sync_standby", "gauge", "Always 0: synchronous standbys are a quorum.", 0],
    [
      "patroni_quorum_standby",
      "gauge",
      "1 if commits wait for this member or others.",
      toNumber(status["quorum_standby"]),
    ],
    [
      "patroni_xlog_location",
      "counter",
      "WAL position of the primary, 0 elsewhere.",
      toNumber(xlog["location"]),
    ],
    [
      "patroni_xlog_received_location",
      "counter",
      "WAL received by a standby.",
      toNumber(xlog["received_location"]),
    ],
    [
      "patroni_xlog_replayed_location",
      "counter",
      "WAL replayed by a standby.",
      toNumber(xlog["replayed_location"]),
    ],
    [
      "patroni_xlog_replayed_timestamp",
      "gauge",
      "When the last transaction that a standby has replayed ended, in seconds since 1970, 0 if unknown.",
      toSeconds(xlog["replayed_timestamp"]),
    ],
    ["patroni_xlog_paused", "gauge", "1 if replay is paused on a standby.", toNumber(xlog["paused"])],
    [
      "patroni_postgres_streaming",
      "gauge",
      "1 if this standby streams.",
      toNumber(status["replication_state"] === "streaming"),
    ],
    [
      "patroni_postgres_in_archive_recovery",
      "gauge",
      "1 if this standby gets its WAL from the archive.",
      toNumber(status["replication_state"] === "in archive recovery"),
    ],
    [
      "patroni_postgres_server_version",
      "gauge",
      "Version of PostgreSQL, 0 if unknown.",
      toNumber(status["server_version"]),
    ],
    [
      "patroni_postgres_timeline",
      "counter",
      "Timeline of PostgreSQL, 0 if unknown.",
      toNumber(status["timeline"]),
    ],
    [
      "patroni_cluster_unlocked",
      "gauge",
      "1 if the cluster has no primary.",
      toNumber(status["cluster_unlocked"]),
    ],
    ["patroni_failsafe_mode_is_active", "gauge", "Always 0: there is no such mode.", 0],
    [
      "patroni_dcs_last_seen",
      "gauge",
      "When a Raft leader was known, in seconds since 1970.",
      toNumber(status["dcs_last_seen"]),
    ],
    [
      "patroni_pending_restart",
      "gauge",
      "1 if PostgreSQL needs a restart here.",
      toNumber(status["pending_restart"]),
    ],
    ["patroni_is_paused", "gauge", "1 if automatic failover is paused.", toNumber(status["pause"])],
  ];
  const labels = [snapshot?.state.name ?? "", name];
  return metrics
    .map(([metricName, type, help, value]) =>
      renderFamily({ name: metricName, type, help, labels: ["scope", "name"] }, [{ labels, value }]),
    )
    .join("");
}

/** Returns the emulated Patroni version as one number: 4.1.0 becomes 40100. */
function patroniVersionNumber(): number {
  return PATRONI_VERSION.split(".").reduce((sum, part) => sum * 100 + Number(part), 0);
}
