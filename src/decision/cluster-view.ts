import type { MemberId } from "../base/ids.ts";
import type { Lsn } from "../base/lsn.ts";
import type { Result } from "../base/result.ts";
import type { ImpactFacts } from "../cluster/failover/impact-facts.ts";
import { whyMemberDataUnknown } from "../cluster/failover/known-data.ts";
import { isDataToBeReplaced, type Member, shouldRun } from "../cluster/member.ts";
import { respondedAtMs } from "../cluster/monitoring/current-status.ts";
import type { MemberStatus, Observation, StandbyStatus } from "../cluster/observation.ts";
import type { EpochState } from "../cluster/safety/epoch-state.ts";
import { failoverOf } from "../cluster/spec/spec.ts";
import { type ClusterState, memberById } from "../cluster/state.ts";
import type { FitnessView } from "../cluster/status/fitness.ts";
import type { PromotionProgress } from "./failover/promotion-progress.ts";
import type { OperationWaits } from "./members/operation-waits.ts";
import type { RestartObservation } from "./members/restart-observation.ts";

/** Everything that the leader's decisions may depend on. */
export interface ClusterView extends Pick<FitnessView, "lastReports"> {
  readonly state: ClusterState;
  readonly selfId: MemberId;
  readonly observations: ReadonlyMap<MemberId, Observation>;
  readonly voterIds: readonly MemberId[];
  /**
   * The present time by the monotonic clock, which all times in this view use unless their name says
   * otherwise.
   */
  readonly nowMs: number;
  /** The present time by the wall clock, which is only for comparisons with times that people have set. */
  readonly nowWallMs: number;
  readonly leadingSinceMs: number;
  /** When this member first saw the present epoch, which is the present primary's term of office. */
  readonly reignSinceMs: number;
  /** When this member first saw the fence of the present epoch. Null if the epoch is not fenced. */
  readonly fenceSinceMs: number | null;
  /** When this member first saw the fence of the previous epoch. Null if it did not see that fence. */
  readonly lastFenceSinceMs: number | null;
  /** The time until which the primary may hold a lease (`lease.ts`). */
  readonly leaseUntilMs: number;
  /** The highest LSN that the primary was seen to have written in this epoch. Null if none was seen. */
  readonly primaryLsn: Lsn | null;
  /**
   * The previous leader, if this member knows it. That member's unresponsiveness is measured from its last
   * heartbeat, not from the election.
   */
  readonly formerLeaderId: MemberId | null;
  /**
   * When standbys were last seen streaming from a primary whose member was unresponsive. Absent or null if
   * that never happened.
   */
  readonly standbysStreamedAtMs?: number | null;
  /**
   * When the ports of the primary's member and of its PostgreSQL both refused a connection from this member.
   * Absent or null if they did not.
   */
  readonly refusedAtMs?: number | null;
  /**
   * When this leader first saw the present epoch's primary accept writes. Absent or null if it has not seen
   * that yet.
   */
  readonly writableSince?: WritableSince | null;
  /**
   * When this leader first saw the other site's offer of the primary role in a site switchover. Absent or
   * null if there is no offer to decide on.
   */
  readonly siteOfferSinceMs?: number | null;
  /** The call of the `before-switchover` hook, with its answer. Absent or null if the hook was not called. */
  readonly handOver?: SwitchoverHookCall | null;
  /**
   * How long the present step of a planned restart has taken, as this leader has observed it. Absent if it
   * has observed no step.
   */
  readonly restartSeen?: RestartObservation;
  /** For how long each running operation has made no progress. Absent if the leader has observed none. */
  readonly waitsSeen?: OperationWaits;
  /**
   * The replay progress of the appointed member until its promotion completes. Absent or null if none was
   * observed.
   */
  readonly promotionProgress?: PromotionProgress | null;
  /** True if a leader has waited for a successor's replay since the fence. */
  readonly wasReplayAwaited?: boolean;
  /** The members in the preferred zone to which the primary could fail back. Absent if none was observed. */
  readonly failbackCandidates?: readonly FailbackCandidate[];
  /**
   * This leader's latest lookups of what a change of primary would cost, such as the rows of unlogged tables.
   * Absent if there are none.
   */
  readonly priceLooks?: readonly ImpactLookup[];
  /** The last statuses of this epoch's primary and of the previous primary. Absent if none was received. */
  readonly primariesSeen?: readonly LastPrimaryStatus[];
}

/** Records since when this leader has seen that a member could take over in a failback. */
export interface FailbackCandidate {
  readonly memberId: MemberId;
  /**
   * The epoch and the id of the member's running PostgreSQL server, joined into one value. When the value
   * changes, `sinceMs` starts again.
   */
  readonly stage: string;
  readonly sinceMs: number;
  /** The same moment as `sinceMs` by the wall clock, to be shown to people. */
  readonly sinceWallMs: number;
}

/**
 * One lookup of what a change of primary would cost, such as the rows of unlogged tables. Each purpose
 * (`key`) has its own lookup, because tables that were empty when they were checked for the failover history
 * may have rows a second later.
 */
export interface ImpactLookup {
  readonly key: string;
  /** When the result of the lookup arrived. */
  readonly atMs: number;
  readonly facts: ImpactFacts;
}

/**
 * The last status of an epoch's primary. Every member retains these for two epochs, because it may become the
 * leader after that primary is gone.
 */
export interface LastPrimaryStatus {
  readonly epoch: EpochState["epoch"];
  readonly status: MemberStatus;
}

/** Records when the leader first saw an epoch's primary accept writes. */
export interface WritableSince {
  readonly epoch: EpochState["epoch"];
  readonly atMs: number;
}

/**
 * The request to the `before-switchover` hook on the primary's host, which asks whether a switchover to
 * `targetId` is allowed.
 */
export interface SwitchoverHookRequest {
  readonly scheduleId: string;
  readonly primaryId: MemberId;
  readonly targetId: MemberId;
}

export interface SwitchoverHookCall {
  readonly question: SwitchoverHookRequest;
  /**
   * The hook's answer, or null while the hook is still running. An error is the hook's reason for refusing.
   */
  readonly answer: Result<null, string> | null;
}

/**
 * Returns for how long the leader has had no contact with a member, or has waited for its overdue status. A
 * new leader measures from its election at the earliest, because members had no reason to contact it before.
 * The exception is the previous leader, whose missing heartbeats this member noticed itself.
 */
export function msSinceContact(view: ClusterView, id: MemberId): number {
  if (id === view.selfId) return 0;
  const observation = view.observations.get(id);
  const lastAtMs = observation === undefined ? Number.NEGATIVE_INFINITY : respondedAtMs(observation);
  const countedFromMs = Math.max(lastAtMs, view.leadingSinceMs);
  const heardAtMs = observation?.heardAtMs ?? Number.NEGATIVE_INFINITY;
  return view.nowMs - (id === view.formerLeaderId ? Math.min(heardAtMs, countedFromMs) : countedFromMs);
}

/**
 * Checks whether the last contact with the member is within the heartbeat timeout, so that its status can be
 * relied on.
 */
export function hasRecentContact(view: ClusterView, id: MemberId): boolean {
  return view.observations.has(id) && msSinceContact(view, id) < view.state.spec.timing.suspectMs;
}

/** Returns the voters that respond, and are not among `lostIds`. */
export function remainingVoters(view: ClusterView, lostIds?: ReadonlySet<MemberId>): readonly MemberId[] {
  return view.voterIds.filter(
    (id) => !lostIds?.has(id) && (id === view.selfId || hasRecentContact(view, id)),
  );
}

/** Checks whether more than half of the voters respond, without `lostIds`. As in Raft, learners do not count. */
export function hasMajority(view: ClusterView, lostIds?: ReadonlySet<MemberId>): boolean {
  return remainingVoters(view, lostIds).length * 2 > view.voterIds.length;
}

/**
 * Returns the member's status, or undefined if the last contact with the member is too old to rely on that
 * status.
 */
export function recentStatusOf(view: ClusterView, id: MemberId): MemberStatus | undefined {
  return hasRecentContact(view, id) ? view.observations.get(id)?.status : undefined;
}

/**
 * Returns the member's standby status if the member is responsive and there is no doubt about its data
 * (`known-data.ts`). Returns null otherwise.
 */
export function responsiveStandbyOf(view: ClusterView, id: MemberId): StandbyStatus | null {
  const postgres = view.observations.get(id)?.status.postgres;
  return hasRecentContact(view, id) && postgres?.kind === "standby" && whyMemberDataUnknown(view, id) === null
    ? postgres
    : null;
}

/**
 * Checks whether the member could pledge now, that is, record on disk that it accepts no more WAL of the
 * epoch. Its supervisor must answer, and the disk on which pledges are stored must accept writes.
 */
export function couldPledge(view: ClusterView, id: MemberId): boolean {
  const status = view.observations.get(id)?.status;
  if (status === undefined || !hasRecentContact(view, id)) return false;
  const diskPendingMs = status.disks?.find(({ place }) => place === "state")?.pendingMs ?? 0;
  const { timing } = view.state.spec;
  const isSupervisorResponsive = (status.unansweredMs ?? 0) < timing.suspectMs;
  return isSupervisorResponsive && diskPendingMs < failoverOf(view.state.spec).diskStallMs;
}

/** Returns the address of a member's PostgreSQL, or null if no member has this id. */
export function postgresAddress(state: ClusterState, id: MemberId): string | null {
  return memberById(state, id)?.postgresAddress ?? null;
}

/** Returns all members except witnesses. */
export function dataMembers(state: ClusterState): readonly Member[] {
  return state.members.filter(({ kind }) => kind === "data");
}

/** Returns the data members that are not being removed. */
export function stayingDataMembers(state: ClusterState): readonly Member[] {
  return dataMembers(state).filter(({ isLeaving }) => !isLeaving);
}

/** Returns the data members whose PostgreSQL should run. */
export function dataMembersThatShouldRun(state: ClusterState): readonly Member[] {
  return dataMembers(state).filter(shouldRun);
}

/** Checks whether the member's host is under maintenance. */
export function isHostInMaintenance(state: ClusterState, id: MemberId): boolean {
  return memberById(state, id)?.stopped?.isHostAway === true;
}

/**
 * Checks whether an operation will clone the member again and has not replaced its data yet. Whatever the
 * member streams meanwhile goes into the old data.
 */
export function isAboutToBeRecloned(view: ClusterView, id: MemberId): boolean {
  const status = view.observations.get(id)?.status;
  return isDataToBeReplaced(memberById(view.state, id), status?.promises.dataId, status?.isRebuilt === true);
}
