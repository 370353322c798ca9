import type { MemberId } from "../base/ids.ts";
import type { Lsn } from "../base/lsn.ts";
import { OCCUPIED_DIRECTORY_REMEDY } from "../cluster/adopt/occupied-directory.ts";
import type { RaftStatus } from "../cluster/consensus.ts";
import { currentStatusOf } from "../cluster/monitoring/current-status.ts";
import type { PrimaryLsnHistory } from "../cluster/monitoring/wal-times.ts";
import {
  asSeenByClients,
  type MemberStatus,
  type Observation,
  type PrimaryStatus,
} from "../cluster/observation.ts";
import { withLatestKnownPositions } from "../cluster/replication/standby-progress.ts";
import type { EpochState } from "../cluster/safety/epoch-state.ts";
import {
  isUnfencedPrimary,
  isWritable,
  streamingStandbysOf,
  syncStandbysInEffect,
  withoutStuckStandbys,
} from "../cluster/safety/writable.ts";
import { isPausedForUpgrade } from "../cluster/site/exchange.ts";
import { type ClusterState, longestLeaseMs, memberName, standbyNameOf } from "../cluster/state.ts";
import { isAllDataMissing } from "../cluster/status/missing-data.ts";
import { wraparoundStopsWrites } from "../cluster/status/obstacles.ts";
import { refusesAllClients } from "../cluster/status/refusal.ts";
import type { ClusterView } from "./cluster-view.ts";

/**
 * The cluster state and the members' statuses at one moment. Every read of the API is a pure function of this
 * snapshot.
 */
export interface ClusterSnapshot {
  readonly selfId: MemberId;
  readonly selfStatus: MemberStatus | null;
  readonly state: ClusterState;
  readonly raft: RaftStatus;
  readonly appliedIndex: number;
  readonly observations: ReadonlyMap<MemberId, Observation>;
  readonly nowMs: number;
  readonly nowWallMs: number;
  /**
   * The highest LSN that this member has seen the primary write. It explains a failover that is held because the
   * standbys lack that WAL.
   */
  readonly seenLsn?: Lsn | null;
  /**
   * With `init = "auto"`, a clause that says what the automatic bootstrap is waiting for on this host. Absent
   * if operators form and initialize the cluster.
   */
  readonly founding?: string;
  /**
   * The times at which this member saw the primary reach each WAL position. Only snapshots for the API have
   * them, because only the API shows lag as a time.
   */
  readonly walTimes?: Pick<PrimaryLsnHistory, "lagMsOf"> | null;
  /** Set if the other members have informed this member that it was removed, so that it is about to exit. */
  readonly ownRemoval?: { readonly isErased: boolean } | null;
}

/**
 * Returns the input for the leader's decisions (`ClusterView`) as this member would have it if it were the
 * leader. Facts that only a leader knows get their most cautious value.
 */
export function leaderViewOf(snapshot: ClusterSnapshot): ClusterView {
  const { state, selfId, observations, raft, nowMs, nowWallMs, seenLsn = null } = snapshot;
  const primary = state.reign === null ? undefined : observations.get(state.reign.primaryId)?.status.postgres;
  return {
    state,
    selfId,
    observations,
    voterIds: raft.voterIds,
    nowMs,
    nowWallMs,
    // A member's unresponsiveness is measured from the last contact with it, whichever member is the leader.
    leadingSinceMs: Number.NEGATIVE_INFINITY,
    reignSinceMs: Number.NEGATIVE_INFINITY,
    fenceSinceMs: null,
    lastFenceSinceMs: null,
    leaseUntilMs: nowMs + longestLeaseMs(state),
    primaryLsn: primary?.kind === "primary" ? primary.writtenLsn : seenLsn,
    formerLeaderId: null,
  };
}

/** Returns the latest known status of a member. For this member itself, that is its local status. */
export function statusOf(snapshot: ClusterSnapshot, id: MemberId): MemberStatus | null {
  if (id === snapshot.selfId && snapshot.selfStatus !== null) return snapshot.selfStatus;
  return snapshot.observations.get(id)?.status ?? null;
}

/**
 * Checks whether a member's last status may be outdated, because the connection to the member is down or has
 * broken since.
 */
export function isUnreachable(
  snapshot: Pick<ClusterSnapshot, "selfId" | "observations">,
  id: MemberId,
): boolean {
  if (id === snapshot.selfId) return false;
  const observation = snapshot.observations.get(id);
  return observation !== undefined && (!observation.isConnected || observation.isPast === true);
}

/**
 * Checks whether a member's last status is too old to describe its server, because the member is unreachable
 * or hangs.
 */
export function isStatusOutdated(snapshot: ClusterSnapshot, id: MemberId): boolean {
  return snapshot.observations.has(id) && currentStatusOf(snapshot, id) === null;
}

/**
 * Checks whether a member's status may be missing only because there is no Raft leader, which forwards the
 * statuses. That says nothing against the member, unless this member's own connection to it is known to be down.
 */
export function lacksStatusWithoutLeader(snapshot: ClusterSnapshot, id: MemberId): boolean {
  if (id === snapshot.selfId || currentStatusOf(snapshot, id) !== null) return false;
  return snapshot.observations.get(id)?.isConnected !== false && snapshot.raft.leaderId === null;
}

/**
 * Checks whether the server of a member without a current status is still seen in a replication stream, by
 * the other end of that stream.
 */
export function hasOpenStream(snapshot: ClusterSnapshot, id: MemberId): boolean {
  const { state } = snapshot;
  const { reign } = state;
  if (reign === null || !isStatusOutdated(snapshot, id)) return false;
  if (id === reign.primaryId) return syncStandbysReportingStream(snapshot, reign).length > 0;
  const primary = currentStatusOf(snapshot, reign.primaryId)?.postgres;
  const standbyName = standbyNameOf(state, id);
  return primary?.kind === "primary" && primary.standbys.some(({ name }) => name === standbyName);
}

/**
 * Returns the PostgreSQL status of the appointed primary, or null unless that member is reachable and its
 * PostgreSQL has left recovery.
 */
export function reachablePrimaryOf(snapshot: ClusterSnapshot): PrimaryStatus | null {
  const { reign } = snapshot.state;
  if (reign === null || isUnreachable(snapshot, reign.primaryId)) return null;
  const status = statusOf(snapshot, reign.primaryId);
  const postgres = status === null ? null : asSeenByClients(status.postgres);
  return postgres?.kind === "primary" ? postgres : null;
}

/** Returns the synchronous standbys whose own statuses show that they stream from the primary. */
function syncStandbysReportingStream(
  snapshot: ClusterSnapshot,
  { epoch, cohort }: EpochState,
): readonly MemberId[] {
  return cohort.standbyIds.filter((id) => {
    const status = isStatusOutdated(snapshot, id) ? null : statusOf(snapshot, id);
    if (status?.postgres.kind !== "standby" || status.promises.walEpoch !== epoch) return false;
    const { walReceiver } = status.postgres;
    const isStreaming = walReceiver?.status === "streaming" && walReceiver.silentMs === undefined;
    return isStreaming && status.promises.pledgedEpoch < epoch;
  });
}

interface Writability {
  readonly isWritable: boolean;
  /** Set if the primary's commits cannot be seen, so that `isWritable` is only what the streams suggest. */
  readonly isUnknown?: true;
  readonly reason: string;
}

/**
 * Judges a primary whose member has no current status. While enough standbys stream from it, it counts as
 * writable, so that a stopped member raises no false alarm and takes no clients away. But a stream can look
 * alive while no commit gets through.
 */
function writabilityOfSilentPrimary(snapshot: ClusterSnapshot, reign: EpochState): Writability {
  const name = memberName(snapshot.state, reign.primaryId);
  const standbys = syncStandbysReportingStream(snapshot, reign);
  const isWritable = standbys.length > 0 && standbys.length >= reign.cohort.k;
  const lacksLeader = lacksStatusWithoutLeader(snapshot, reign.primaryId);
  if (!isWritable && !lacksLeader) return { isWritable, reason: `the primary ${name} cannot be reached` };
  const cause = lacksLeader
    ? `no status of the primary ${name} arrives without a Raft leader`
    : `guacamole on the primary ${name} does not respond`;
  const names = standbys.map((id) => memberName(snapshot.state, id)).join(" and ");
  const streams = isWritable
    ? `, but ${names} still ${standbys.length > 1 ? "stream" : "streams"} from it`
    : "";
  return { isWritable, isUnknown: true, reason: `${cause}${streams}` };
}

/** Determines whether a write would be accepted and acknowledged now, and gives the reason for people. */
export function writability(snapshot: ClusterSnapshot): Writability {
  const notWritable = (reason: string) => ({ isWritable: false, reason });
  const { state } = snapshot;
  const { reign } = state;
  if (state.initialization === null) return notWritable(`not initialized: ${adviceWithoutPrimary(snapshot)}`);
  const otherSiteName = state.link?.other?.name;
  if (state.following != null)
    return notWritable(
      state.following.ending === null
        ? `this standby cluster replicates from ${otherSiteName ?? "a remote primary"}, and is read-only`
        : "this site is being promoted",
    );
  if (state.link?.own.offer != null)
    return notWritable(`this site has stopped for a site switchover to ${otherSiteName}`);
  if (reign === null) return notWritable("being initialized: no primary has been chosen yet");
  if (isAllDataMissing(snapshot))
    return notWritable("the data directory of every member is missing or empty");
  const name = memberName(state, reign.primaryId);
  if (reign.fence !== null && isPausedForUpgrade(state))
    return notWritable(`${name} has stopped for a change of the major version`);
  if (reign.fence !== null) return notWritable(`a failover is running: ${name} is being replaced`);
  const status = statusOf(snapshot, reign.primaryId);
  if (status === null) {
    const isStreamedFrom = syncStandbysReportingStream(snapshot, reign).length > 0;
    const unseen = notWritable(`the primary ${name} has not reported yet`);
    return isStreamedFrom ? { ...unseen, isUnknown: true } : unseen;
  }
  if (isStatusOutdated(snapshot, reign.primaryId)) return writabilityOfSilentPrimary(snapshot, reign);
  const postgres = asSeenByClients(status.postgres);
  if (postgres.kind === "standby") return notWritable(`${name} is being promoted`);
  const refusal = status.checks?.refusal;
  if (refusesAllClients(refusal))
    return notWritable(`PostgreSQL on ${name} refuses new sessions: ${refusal.why}`);
  if (postgres.kind !== "primary")
    return notWritable(`PostgreSQL on ${name} does not accept connections (${postgres.kind})`);
  if (!isUnfencedPrimary(reign, status)) return notWritable(`${name} has given up its role as primary`);
  if (status.reason === "cut-off")
    return notWritable(`${name} can reach neither a Raft majority nor a standby, and is read-only`);
  if (wraparoundStopsWrites(status.obstacles?.wraparound))
    return notWritable(`PostgreSQL on ${name} assigns no more transaction IDs, to prevent a wraparound`);
  const cohort = syncStandbysInEffect(state, reign, postgres);
  const streamingCount = streamingStandbysOf(state, cohort, postgres).length;
  const { k } = cohort;
  if (!isWritable(state, reign.primaryId, postgres)) {
    const shortage =
      streamingCount < k
        ? `a commit needs ${k} ${k === 1 ? "standby" : "standbys"}, and ${streamingCount === 0 ? "none streams" : `only ${streamingCount} can stream`} from ${name}`
        : `${name} is primary, and waits for its standbys to receive its WAL`;
    return notWritable(
      postgres.isClosed === true
        ? `${shortage}; until standbys have confirmed its commits, ${name} admits no application`
        : shortage,
    );
  }
  const working = withoutStuckStandbys(postgres);
  if (!isWritable(state, reign.primaryId, working))
    return notWritable(
      `commits are blocked: the standbys of ${name} are connected, but too few acknowledge its WAL`,
    );
  const workingCount = streamingStandbysOf(state, cohort, working).length;
  return {
    isWritable: true,
    reason: `${name} accepts writes, and ${workingCount} synchronous ${workingCount === 1 ? "standby streams" : "standbys stream"}`,
  };
}

/**
 * Returns the LSN up to which the primary has written, or null if that is not known. In a standby cluster,
 * this is the remote primary's position as the standby leader last saw it.
 */
export function primaryWrittenLsnOf(snapshot: ClusterSnapshot): Lsn | null {
  const { following } = snapshot.state;
  if (following == null) return reachablePrimaryOf(snapshot)?.writtenLsn ?? null;
  const standbyLeader = isUnreachable(snapshot, following.headId)
    ? null
    : statusOf(snapshot, following.headId);
  const remoteLsn = standbyLeader?.source?.primary?.lsn ?? null;
  return remoteLsn === null || standbyLeader?.postgres.kind !== "standby"
    ? remoteLsn
    : (Math.max(remoteLsn, standbyLeader.postgres.receivedLsn) as Lsn);
}

/**
 * Returns how far a standby lags behind the primary, in bytes of WAL and in time. Returns null if either
 * position is unknown.
 */
export function lagOf(
  snapshot: ClusterSnapshot,
  status: MemberStatus | null,
): { readonly receivedBytes: number; readonly replayedBytes: number; readonly replayedMs: number } | null {
  const newestLsn = primaryWrittenLsnOf(snapshot);
  if (newestLsn === null || status === null || status.postgres.kind !== "standby") return null;
  const { receivedLsn, replayedLsn } = withLatestKnownPositions(snapshot, status.memberId, status.postgres);
  // The lag in time is the age of the oldest WAL that the standby had not replayed at its last status. So the
  // lag is 0 behind an idle primary.
  const atMs = snapshot.observations.get(status.memberId)?.statusAtMs ?? snapshot.nowMs;
  return {
    replayedMs: Math.max(0, Math.round(snapshot.walTimes?.lagMsOf(replayedLsn, atMs) ?? 0)),
    receivedBytes: Math.max(0, newestLsn - receivedLsn),
    replayedBytes: Math.max(0, newestLsn - replayedLsn),
  };
}

/** Returns what the Raft leader reports about its decisions, or null if this member does not know. */
export function leaderActivityOf(snapshot: ClusterSnapshot): MemberStatus["leading"] {
  const { leaderId } = snapshot.raft;
  return leaderId === null ? null : (statusOf(snapshot, leaderId)?.leading ?? null);
}

/**
 * Returns advice, without a full stop, for a cluster that has no primary yet. The advice is `guacamole init`
 * only if that command would work and no automatic bootstrap will run it.
 */
export function adviceWithoutPrimary(snapshot: ClusterSnapshot): string {
  const { state, founding } = snapshot;
  if (state.following != null)
    return state.link == null
      ? "Use the source's primary, which 'guacamole site show' names. 'guacamole site promote' promotes this standby cluster"
      : "Use the primary site, which 'guacamole site show' names. 'guacamole site handover' moves the primary here";
  if (state.initialization !== null) return "'guacamole status' shows the progress of the initialization";
  const withForeignData = state.members.flatMap(({ id, name }) => {
    const postgres = statusOf(snapshot, id)?.postgres;
    return postgres?.kind === "foreign" ? [{ name, ...postgres }] : [];
  });
  const runningPrimary = withForeignData.find(({ existing }) => existing?.serves === "primary");
  if (runningPrimary !== undefined)
    return `'guacamole adopt ${runningPrimary.name}' takes over the PostgreSQL that runs on ${runningPrimary.name}`;
  const [first] = withForeignData;
  if (first !== undefined)
    return `${first.name} has other data: ${first.detail}. ${OCCUPIED_DIRECTORY_REMEDY}`;
  return founding === undefined
    ? "'guacamole init' creates the PostgreSQL cluster"
    : `init = "auto" creates the PostgreSQL cluster by itself: ${founding}`;
}
