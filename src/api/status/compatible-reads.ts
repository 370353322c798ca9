import type { MemberId } from "../../base/ids.ts";
import { formatLsn } from "../../base/lsn.ts";
import type { Member } from "../../cluster/member.ts";
import { followedEpochStateOf } from "../../cluster/site/source-epoch.ts";
import { type ClusterState, memberById } from "../../cluster/state.ts";
import { type ClusterSnapshot, lagOf, statusOf } from "../../decision/cluster-snapshot.ts";
import { parseHostAndPort } from "../../decision/desired-settings.ts";
import { stateOf } from "../members/describe-member.ts";
import { describeScheduledSwitchover } from "./describe-cluster.ts";

/**
 * Builds the documents of `/patroni`, `/cluster`, `/config` and `/history` with Patroni's field names, so
 * that monitoring that was written for Patroni keeps working.
 */

/**
 * The Patroni version that guacamole reports. Monitoring programs use it to decide how to read the other
 * fields.
 */
export const PATRONI_VERSION = "4.1.0";

export function describeSelfForMonitoring(
  snapshot: ClusterSnapshot | null,
  name: string,
  version: string,
  wallMs: number,
): Record<string, unknown> {
  const scope = snapshot === null ? {} : { scope: snapshot.state.name };
  const products = { patroni: { version: PATRONI_VERSION, name, ...scope }, guacamole: { version } };
  const status = snapshot?.selfStatus ?? null;
  if (snapshot === null || status === null)
    return { state: "uninitialized", role: "uninitialized", ...products };
  const { postgres } = status;
  const startedAtMs = "startedAtMs" in postgres ? postgres.startedAtMs : undefined;
  const serverVersion = "version" in postgres ? postgres.version : status.postgresMajor?.toString();
  const common = {
    state: postgres.kind === "primary" || postgres.kind === "standby" ? "running" : postgres.kind,
    role:
      postgres.kind === "primary"
        ? "primary"
        : snapshot.state.following?.headId === snapshot.selfId
          ? "standby_leader"
          : "replica",
    cluster_unlocked: followedEpochStateOf(snapshot.state)?.fence !== null,
    database_system_identifier: snapshot.state.systemIdentifier,
    tags: describePatroniTags(snapshot.state.members.find(({ id }) => id === snapshot.selfId)),
    ...(startedAtMs === undefined ? {} : { postmaster_start_time: formatPatroniTime(startedAtMs) }),
    ...(serverVersion === undefined ? {} : { server_version: versionNumber(serverVersion) }),
    ...((status.pendingRestart ?? []).length === 0 ? {} : { pending_restart: true }),
    ...((snapshot.state.pauses ?? []).length === 0 ? {} : { pause: true }),
    // Without a Raft leader `dcs_last_seen` is omitted. The metrics show that as 0, which fires alerts that
    // compare the value with the current time.
    ...(snapshot.raft.leaderId === null ? {} : { dcs_last_seen: Math.floor(wallMs / 1_000) }),
    ...products,
  };
  if (postgres.kind === "primary") {
    return {
      ...common,
      timeline: postgres.timeline,
      xlog: { location: postgres.writtenLsn },
      replication: postgres.standbys.map((standby) => ({
        application_name: standby.name,
        state: standby.state,
        sync_state: standby.syncState,
      })),
    };
  }
  if (postgres.kind === "standby") {
    return {
      ...common,
      timeline: postgres.timeline,
      xlog: {
        received_location: postgres.receivedLsn,
        replayed_location: postgres.replayedLsn,
        replayed_timestamp:
          postgres.replayedAtMs === undefined ? null : formatPatroniTime(postgres.replayedAtMs),
        paused: postgres.isPaused === true,
      },
      ...(postgres.walReceiver === null ? {} : { replication_state: postgres.walReceiver.status }),
      // A member's standby has no `restore_command`, so it uses the archive only while its member fetches WAL.
      ...(status.reason === "fetching-wal" ? { replication_state: "in archive recovery" } : {}),
      ...(isSyncStandby(snapshot, status.memberId) ? { quorum_standby: true } : {}),
    };
  }
  return common;
}

/**
 * Converts a version to the format of `server_version_num`: `15.20` becomes 150020, and `19rc1` becomes
 * 190000.
 */
function versionNumber(version: string): number {
  return Number.parseInt(version, 10) * 10_000 + Number.parseInt(version.split(".")[1] ?? "0", 10);
}

/** Formats a time as PostgreSQL does in UTC: with a space between date and time, and a numeric offset. */
function formatPatroniTime(ms: number): string {
  return new Date(ms).toISOString().replace("T", " ").replace("Z", "+00:00");
}

/**
 * Builds `/config`. It contains no settings, because the request needs no token. Monitoring programs only
 * compare it with the previous answer to detect a configuration change, and the spec's generation is enough
 * for that.
 */
export function describeConfigForMonitoring(snapshot: ClusterSnapshot | null): Record<string, unknown> {
  return snapshot === null ? {} : { generation: snapshot.state.generation };
}

export function describeClusterForMonitoring(snapshot: ClusterSnapshot | null): Record<string, unknown> {
  if (snapshot === null) return { members: [], scope: "" };
  const { state } = snapshot;
  return {
    members: state.members
      .filter(({ kind }) => kind === "data")
      .map((member) => describePatroniMember(snapshot, member)),
    pause: (state.pauses ?? []).length > 0,
    scope: state.name,
    ...describePatroniSchedule(state),
  };
}

/**
 * Describes the scheduled switchover with Patroni's time format: a numeric offset, and fractional seconds
 * only if they are not zero.
 */
function describePatroniSchedule(state: ClusterState): Record<string, unknown> {
  const scheduled = describeScheduledSwitchover(state);
  if (scheduled === null) return {};
  const { at, from, to } = scheduled;
  const when = at.replace(/(\.000)?Z$/, "+00:00");
  return { scheduled_switchover: { at: when, from, ...(to === null ? {} : { to }) } };
}

function describePatroniMember(snapshot: ClusterSnapshot, member: Member): Record<string, unknown> {
  const status = statusOf(snapshot, member.id);
  const postgres = status?.postgres;
  const lag = lagOf(snapshot, status);
  const isPrimary = snapshot.state.reign?.primaryId === member.id;
  return {
    name: member.name,
    role: isPrimary
      ? "leader"
      : snapshot.state.following?.headId === member.id
        ? "standby_leader"
        : isSyncStandby(snapshot, member.id)
          ? "quorum_standby"
          : "replica",
    state: stateOf(snapshot, member, status),
    api_url: `https://${member.apiAddress}/patroni`,
    ...parseHostAndPort(member.postgresAddress),
    ...(postgres !== undefined && "timeline" in postgres ? { timeline: postgres.timeline } : {}),
    ...(postgres?.kind === "primary" ? { lsn: formatLsn(postgres.writtenLsn) } : {}),
    ...((status?.pendingRestart ?? []).length === 0 ? {} : { pending_restart: true }),
    ...(isPrimary
      ? {}
      : {
          lag: lag?.replayedBytes ?? "unknown",
          receive_lag: lag?.receivedBytes ?? "unknown",
          replay_lag: lag?.replayedBytes ?? "unknown",
        }),
    tags: describePatroniTags(member),
  };
}

/** Checks whether the member is one of the synchronous standbys, for which commits may wait. */
function isSyncStandby({ state }: ClusterSnapshot, memberId: MemberId): boolean {
  return state.reign?.cohort.standbyIds.includes(memberId) ?? false;
}

function describePatroniTags(member: Member | undefined): Record<string, unknown> {
  if (member === undefined) return {};
  return {
    ...member.tags.custom,
    ...(member.tags.isNoLoadBalance === true ? { noloadbalance: true } : {}),
    ...(member.tags.isNoFailover ? { nofailover: true } : {}),
    ...(member.tags.isNoSync === true ? { nosync: true } : {}),
    ...(member.tags.isCloneSource === true ? { clonefrom: true } : {}),
    ...(member.tags.zone === undefined ? {} : { zone: member.tags.zone }),
    ...(member.tags.failoverPriority === 0 ? {} : { failover_priority: member.tags.failoverPriority }),
  };
}

/**
 * Builds `/history`: each earlier timeline with the LSN at which it ended, and with its epoch if that is
 * known. The newest entry also has the time of the promotion and the new primary. The cluster state has
 * neither for older entries, and Patroni too omits them where it does not know them.
 */
export function describeHistoryForMonitoring(
  snapshot: ClusterSnapshot | null,
): readonly (readonly (number | string)[])[] {
  const reign = snapshot?.state.reign ?? null;
  if (snapshot === null || reign === null) return [];
  const promotion = [
    formatPatroniTime(reign.appointedAtWallMs).replace(" ", "T"),
    memberById(snapshot.state, reign.primaryId)?.name ?? "",
  ];
  return (reign.lineage?.ancestors ?? []).map(({ timeline, endLsn }, index, ancestors) => {
    const epoch = reign.timelines.find((each) => each.timeline === timeline)?.epoch;
    const reason = epoch === undefined ? "left" : `end of epoch ${epoch}`;
    return [timeline, endLsn, reason, ...(index === ancestors.length - 1 ? promotion : [])];
  });
}
