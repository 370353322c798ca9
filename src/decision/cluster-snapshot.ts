import type { MemberId } from "../base/ids.ts";
import type { Lsn } from "../base/lsn.ts";
import { MAKE_ROOM } from "../cluster/adopt/make-room.ts";
import type { RaftStatus } from "../cluster/consensus.ts";
import { whyOutside } from "../cluster/failover/outside-cohort.ts";
import type { WalTimes } from "../cluster/monitoring/wal-times.ts";
import { type MemberStatus, type Observation, type PrimaryStatus, servedAs } from "../cluster/observation.ts";
import { asFarAsKnown } from "../cluster/replication/standby-progress.ts";
import { isPausedForUpgrade } from "../cluster/site/exchange.ts";
import { type ClusterState, longestLeaseMs, memberName, type Reign } from "../cluster/state.ts";
import { whyUnfit } from "../cluster/status/fitness.ts";
import { stopsWrites } from "../cluster/status/obstacles.ts";
import { keepsAllOut } from "../cluster/status/refusal.ts";
import { cohortInForce, isReigning, isWritable, MUTE_MS, streamingOf } from "../cluster/status/writable.ts";
import type { ClusterView } from "./cluster-view.ts";

/** The cluster state and the members' reports at one moment. Every read of the API is a pure function of it. */
export interface ClusterSnapshot {
  readonly selfId: MemberId;
  readonly selfStatus: MemberStatus | null;
  readonly state: ClusterState;
  readonly raft: RaftStatus;
  readonly appliedIndex: number;
  readonly observations: ReadonlyMap<MemberId, Observation>;
  readonly nowMs: number;
  readonly nowWallMs: number;
  /** How far this member, as leader, saw the primary write. A leader that holds a failover because of it is to explain that, too. */
  readonly seenLsn?: Lsn | null;
  /** With `init = "auto"`: what this host waits for, as a clause. Absent: people form and initialize the cluster. */
  readonly founding?: string;
  /** When this member saw the primary at which position. Absent: this snapshot is not for the API, which alone shows a lag in time. */
  readonly walTimes?: Pick<WalTimes, "ageBeyondMs"> | null;
  /** The others have told this member that it is removed, and it is about to exit. Absent or null: they have not. */
  readonly ownRemoval?: { readonly isErased: boolean } | null;
}

/** The view of a leader in this member's place. For facts that only a leader knows, it has the most careful value. */
export function viewOf(snapshot: ClusterSnapshot): ClusterView {
  const { state, selfId, observations, raft, nowMs, nowWallMs, seenLsn = null } = snapshot;
  const primary = state.reign === null ? undefined : observations.get(state.reign.primaryId)?.status.postgres;
  return {
    state,
    selfId,
    observations,
    voterIds: raft.voterIds,
    nowMs,
    nowWallMs,
    // Silence counts from when a member was last heard, whoever leads.
    leadingSinceMs: Number.NEGATIVE_INFINITY,
    reignSinceMs: Number.NEGATIVE_INFINITY,
    fenceSinceMs: null,
    lastFenceSinceMs: null,
    leaseUntilMs: nowMs + longestLeaseMs(state),
    primaryLsn: primary?.kind === "primary" ? primary.writtenLsn : seenLsn,
    formerLeaderId: null,
  };
}

/** The latest status of a member; for this member its own. */
export function statusOf(snapshot: ClusterSnapshot, id: MemberId): MemberStatus | null {
  if (id === snapshot.selfId && snapshot.selfStatus !== null) return snapshot.selfStatus;
  return snapshot.observations.get(id)?.status ?? null;
}

/** Whether the last status of a member may be outdated, because the member cannot be reached. */
export function isUnreachable(
  snapshot: Pick<ClusterSnapshot, "selfId" | "observations">,
  id: MemberId,
): boolean {
  if (id === snapshot.selfId) return false;
  const observation = snapshot.observations.get(id);
  return observation !== undefined && (!observation.isConnected || observation.isPast === true);
}

/** The appointed primary's status; null unless its PostgreSQL has left recovery. */
export function seenPrimary(snapshot: ClusterSnapshot): PrimaryStatus | null {
  const { reign } = snapshot.state;
  if (reign === null || isUnreachable(snapshot, reign.primaryId)) return null;
  const status = statusOf(snapshot, reign.primaryId);
  const postgres = status === null ? null : servedAs(status.postgres);
  return postgres?.kind === "primary" ? postgres : null;
}

/** The standbys that stream, and acknowledge commits or would if another one went: one that is unfit is left out only while others are there. */
export function ableToAcknowledge(
  snapshot: ClusterSnapshot,
  { cohort, primaryId }: Reign,
  primary: PrimaryStatus,
): readonly MemberId[] {
  const { state } = snapshot;
  const able = state.members.filter((member) => {
    const isSpare =
      whyUnfit(snapshot, statusOf(snapshot, member.id)) !== null &&
      whyOutside(state, primaryId, member) === null;
    return isSpare || cohort.standbyIds.includes(member.id);
  });
  return streamingOf(state, { ...cohort, standbyIds: able.map(({ id }) => id) }, primary);
}

/** The standbys of the cohort that say themselves that they receive from the primary. */
function streamingFrom(snapshot: ClusterSnapshot, { epoch, cohort }: Reign): readonly MemberId[] {
  return cohort.standbyIds.filter((id) => {
    const status = isUnreachable(snapshot, id) ? null : statusOf(snapshot, id);
    if (status?.postgres.kind !== "standby" || status.promises.walEpoch !== epoch) return false;
    const { walReceiver } = status.postgres;
    const isHeard = walReceiver?.status === "streaming" && walReceiver.silentMs === undefined;
    return isHeard && status.promises.pledgedEpoch < epoch;
  });
}

/** Whether a write would be accepted and acknowledged now, and why or why not. */
export function writability(snapshot: ClusterSnapshot): {
  readonly isWritable: boolean;
  readonly reason: string;
} {
  const no = (reason: string) => ({ isWritable: false, reason });
  const { state } = snapshot;
  const { reign } = state;
  if (state.initialization === null) return no(`not initialized: ${firstStep(snapshot)}`);
  const other = state.link?.other?.name;
  if (state.following != null)
    return no(
      state.following.ending === null
        ? `this standby cluster replicates from ${other ?? "a remote primary"}, and is read-only`
        : "this site is being promoted",
    );
  if (state.link?.own.offer != null) return no(`this site has stopped for a site switchover to ${other}`);
  if (reign === null) return no("being initialized: no primary has been chosen yet");
  const name = memberName(state, reign.primaryId);
  if (reign.fence !== null && isPausedForUpgrade(state))
    return no(`${name} has stopped for a change of the major version`);
  if (reign.fence !== null) return no(`a failover is running: ${name} is being replaced`);
  const status = statusOf(snapshot, reign.primaryId);
  if (status === null) return no(`the primary ${name} has not reported yet`);
  if (isUnreachable(snapshot, reign.primaryId)) {
    const standbys = streamingFrom(snapshot, reign);
    if (standbys.length === 0 || standbys.length < reign.cohort.k)
      return no(`the primary ${name} cannot be reached`);
    const names = standbys.map((id) => memberName(state, id)).join(" and ");
    const reason = `${name} accepts writes: ${names} ${standbys.length > 1 ? "stream" : "streams"} from it. guacamole is not responding on that host`;
    return { isWritable: true, reason };
  }
  const postgres = servedAs(status.postgres);
  if (postgres.kind === "standby") return no(`${name} is being promoted`);
  const refusal = status.checks?.refusal;
  if (keepsAllOut(refusal)) return no(`PostgreSQL on ${name} refuses new sessions: ${refusal.why}`);
  if (postgres.kind !== "primary")
    return no(`PostgreSQL on ${name} does not accept connections (${postgres.kind})`);
  if (!isReigning(reign, status)) return no(`${name} has given up its role as primary`);
  if (status.reason === "cut-off")
    return no(`${name} can reach neither a Raft majority nor a standby, and is read-only`);
  if (stopsWrites(status.obstacles?.wraparound))
    return no(`PostgreSQL on ${name} assigns no more transaction IDs, to prevent a wraparound`);
  const cohort = cohortInForce(state, reign, postgres);
  const streaming = streamingOf(state, cohort, postgres).length;
  const { k } = cohort;
  if (!isWritable(state, reign.primaryId, postgres)) {
    return no(
      streaming < k
        ? `a commit needs ${k} ${k === 1 ? "standby" : "standbys"}, and ${streaming === 0 ? "none streams" : `only ${streaming} can stream`} from ${name}`
        : `${name} is primary, and waits for its standbys to receive its WAL`,
    );
  }
  const standbys = postgres.standbys.filter(({ stuckMs = 0 }) => stuckMs < MUTE_MS);
  if (!isWritable(state, reign.primaryId, { ...postgres, standbys }))
    return no(`commits are blocked: the standbys of ${name} are connected, but too few acknowledge its WAL`);
  return {
    isWritable: true,
    reason: `${name} accepts writes, and ${streaming} synchronous ${streaming === 1 ? "standby streams" : "standbys stream"}`,
  };
}

/** How far the primary has written; of a cluster that follows, as its head has last seen it. Null: it is not seen. */
export function newestLsnOf(snapshot: ClusterSnapshot): Lsn | null {
  const { following } = snapshot.state;
  if (following == null) return seenPrimary(snapshot)?.writtenLsn ?? null;
  const head = isUnreachable(snapshot, following.headId) ? null : statusOf(snapshot, following.headId);
  const seenLsn = head?.source?.primary?.lsn ?? null;
  return seenLsn === null || head?.postgres.kind !== "standby"
    ? seenLsn
    : (Math.max(seenLsn, head.postgres.receivedLsn) as Lsn);
}

/** How many bytes of the primary's WAL a standby is missing; null if one position is unknown. */
export function lagOf(
  snapshot: ClusterSnapshot,
  status: MemberStatus | null,
): { readonly receivedBytes: number; readonly replayedBytes: number; readonly replayedMs: number } | null {
  const newestLsn = newestLsnOf(snapshot);
  if (newestLsn === null || status === null || status.postgres.kind !== "standby") return null;
  const { receivedLsn, replayedLsn } = asFarAsKnown(snapshot, status.memberId, status.postgres);
  // The lag in time is the age of the oldest WAL that was not replayed at the standby's last report, so it is 0 behind an idle primary.
  const atMs = snapshot.observations.get(status.memberId)?.statusAtMs ?? snapshot.nowMs;
  return {
    replayedMs: Math.max(0, Math.round(snapshot.walTimes?.ageBeyondMs(replayedLsn, atMs) ?? 0)),
    receivedBytes: Math.max(0, newestLsn - receivedLsn),
    replayedBytes: Math.max(0, newestLsn - replayedLsn),
  };
}

/** What the Raft leader reports about its decisions. Null: unknown here. */
export function leadingOf(snapshot: ClusterSnapshot): MemberStatus["leading"] {
  const { leaderId } = snapshot.raft;
  return leaderId === null ? null : (statusOf(snapshot, leaderId)?.leading ?? null);
}

/**
 * The advice for a cluster that has no primary yet, without a full stop. `guacamole init` is right only if it would work, and nobody
 * else runs it.
 */
export function firstStep(snapshot: ClusterSnapshot): string {
  const { state, founding } = snapshot;
  if (state.following != null)
    return state.link == null
      ? "Use the source's primary, which 'guacamole site show' names. 'guacamole site promote' promotes this standby cluster"
      : "Use the primary site, which 'guacamole site show' names. 'guacamole site handover' moves the primary here";
  if (state.initialization !== null) return "'guacamole status' shows the progress of the initialization";
  const occupied = state.members.flatMap(({ id, name }) => {
    const postgres = statusOf(snapshot, id)?.postgres;
    return postgres?.kind === "foreign" ? [{ name, ...postgres }] : [];
  });
  const serving = occupied.find(({ existing }) => existing?.serves === "primary");
  if (serving !== undefined)
    return `'guacamole adopt ${serving.name}' takes over the PostgreSQL that runs on ${serving.name}`;
  const [first] = occupied;
  if (first !== undefined) return `${first.name} has other data: ${first.detail}. ${MAKE_ROOM}`;
  return founding === undefined
    ? "'guacamole init' creates the PostgreSQL cluster"
    : `init = "auto" creates the PostgreSQL cluster by itself: ${founding}`;
}
