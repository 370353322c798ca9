/**
 * Predicts what would happen if some members were lost now.
 *
 * The prediction uses the decisions of a real failover. It calls `chooseSuccessor` with a view in which the
 * lost members are unresponsive, and all other standbys that can pledge have done so.
 */

import type { MemberId } from "../../base/ids.ts";
import { forecastReplay, type ReplayForecast } from "../../cluster/failover/replay-forecast.ts";
import { electionMsOf, failureTimeoutsOf } from "../../cluster/failover/timeouts.ts";
import type { Member } from "../../cluster/member.ts";
import { asSeenByClients, type PrimaryStatus } from "../../cluster/observation.ts";
import { commitRulesOf, type EpochState, type SyncStandbys } from "../../cluster/safety/epoch-state.ts";
import { mayDegradeQuorum, wouldCommitsWait } from "../../cluster/spec/spec.ts";
import { type FailoverRecord, leaseMsOf, memberById, memberName } from "../../cluster/state.ts";
import type { ClusterView } from "../cluster-view.ts";
import {
  couldPledge,
  hasMajority,
  hasRecentContact,
  remainingVoters,
  responsiveStandbyOf,
} from "../cluster-view.ts";
import type { Reason } from "../reasons.ts";
import { isReceivingWal } from "../replication/receives-wal.ts";
import { needsLease } from "../safety/quorum.ts";
import { chooseSuccessor } from "./choose-successor.ts";
import { spareStandbyIds } from "./first-rule.ts";
import { holdWithoutSuccessor, withholdFailover } from "./holds.ts";
import type { LossyPromotionOption } from "./offer-loss.ts";
import { hasDiskProblem } from "./suspicion.ts";
import { acknowledgingIds, unreachableCandidates, workingStandbyIds } from "./working-standbys.ts";

/** Whether the cluster accepts writes after a loss without a person's help, at once or after a failover. */
export type Writes = "available" | "blocked" | "unknown";

export interface ExplainedLoss {
  readonly outcome: /** There is no primary. */
    | "no-primary"
    /** The primary is not affected, and commits continue. */
    | "goes-on"
    /**
     * The primary is not affected, but its commits wait (`commits-wait`), or continue with fewer standbys
     * (`commits-weaker`).
     */
    | "commits-wait"
    | "commits-weaker"
    | "failover"
    /** The leader would hold: either it would not start a failover, or it would find no successor. */
    | "held"
    /** The effect depends on something that cannot be seen now, which `detail` names. */
    | "unknown";
  readonly writes: Writes;
  /**
   * The reason why a failover is held, or why commits wait or need fewer standbys. Null if there is no such
   * reason.
   */
  readonly reason: Reason | null;
  readonly detail: string | null;
  readonly isMajorityLeft: boolean;
  readonly successorId: MemberId | null;
  readonly cohort: SyncStandbys | null;
  readonly passedOver: readonly { readonly memberId: MemberId; readonly reason: string }[];
  /**
   * The time from the loss to the fence. `writableAfterMs` is the time from the loss to the next acknowledged
   * commit. Both are null if there would be no automatic failover.
   */
  readonly detectionMs: number | null;
  readonly writableAfterMs: number | null;
  /**
   * The WAL that the successor, and the standbys that must acknowledge its commits, still have to replay. The
   * slowest member comes first, and members with nothing to replay are left out.
   */
  readonly replay: readonly MemberReplay[];
  /** Describes which acknowledged commits may be lost. Null if none can be lost. */
  readonly loss: string | null;
  /** If the failover is held, the member that an operator could have promoted by accepting data loss. */
  readonly offer: LossyPromotionOption | null;
}

export interface MemberReplay extends ReplayForecast {
  readonly memberId: MemberId;
}

export const EMPTY_EXPLANATION = {
  reason: null,
  detail: null,
  successorId: null,
  cohort: null,
  passedOver: [],
  detectionMs: null,
  writableAfterMs: null,
  replay: [],
  loss: null,
  offer: null,
} as const;

/**
 * The assumed time from the fence to the first acknowledged commit, if no failover has been measured in this
 * cluster yet.
 */
const DEFAULT_FAILOVER_MS = 300;
/**
 * A replay that takes less than this is not mentioned, because a busy standby always has a little WAL left to
 * replay.
 */
export const REPLAY_SHOWN_MS_MIN = 100;

/**
 * Predicts the effect of losing members.
 * @param lostIds the members whose hosts are lost at the same time. If empty, the present state is explained.
 * @param leaderId the present Raft leader, or null if it is unknown.
 */
export function explainLoss(
  view: ClusterView,
  lostIds: ReadonlySet<MemberId>,
  leaderId: MemberId | null,
): ExplainedLoss {
  const { reign } = view.state;
  const isMajorityLeft = hasMajority(view, lostIds);
  if (reign === null)
    return {
      ...EMPTY_EXPLANATION,
      outcome: "no-primary",
      writes: "blocked",
      reason: "not-initialized",
      isMajorityLeft,
    };
  const needsSuccessor = lostIds.has(reign.primaryId) || reign.fence !== null;
  if (!needsSuccessor)
    return { ...EMPTY_EXPLANATION, isMajorityLeft, ...explainCommits(view, reign, lostIds, isMajorityLeft) };
  const failoverHold = whyNoFailover(view, reign, lostIds);
  if (failoverHold !== null)
    return {
      ...EMPTY_EXPLANATION,
      outcome: "held",
      writes: "blocked",
      reason: failoverHold.reason,
      detail: failoverHold.detail,
      isMajorityLeft,
    };
  return { ...EMPTY_EXPLANATION, isMajorityLeft, ...explainSuccession(view, reign, lostIds, leaderId) };
}

/**
 * Returns what keeps the leader from replacing the primary, whatever WAL the standbys have. Returns null if
 * nothing does.
 */
function whyNoFailover(
  view: ClusterView,
  reign: EpochState,
  lostIds: ReadonlySet<MemberId>,
): Pick<ExplainedLoss, "reason" | "detail"> | null {
  if (!hasMajority(view, lostIds))
    return { reason: "majority-lost", detail: formatRemainingVoters(view, lostIds) };
  return reign.fence === null ? withholdFailover(view) : null;
}

const NO_MAJORITY = "there is no Raft majority, so no failover is possible";

/** Formats how many of the voters would remain, with their names. */
function formatRemainingVoters(view: ClusterView, lostIds: ReadonlySet<MemberId>): string {
  const names = remainingVoters(view, lostIds).map((id) => memberName(view.state, id));
  return `${names.length} of ${view.voterIds.length} voters left: ${names.join(", ") || "none"}`;
}

/** Predicts whether commits continue, for a loss that does not include the primary. */
function explainCommits(
  view: ClusterView,
  reign: EpochState,
  lostIds: ReadonlySet<MemberId>,
  isMajorityLeft: boolean,
): Pick<ExplainedLoss, "outcome" | "writes" | "reason" | "detail"> {
  if (!isMajorityLeft && needsLease(view.state))
    return {
      outcome: "commits-wait",
      writes: "blocked",
      reason: "waiting-for-lease",
      detail: "without a Raft majority it is not renewed",
    };
  const remainingIds = standbysToCountOn(view, reign, isMajorityLeft).filter((id) => !lostIds.has(id));
  if (remainingIds.length >= requiredCountOf(reign)) {
    const detail = isMajorityLeft ? null : `${NO_MAJORITY}; a healthy primary keeps running`;
    return { outcome: "goes-on", writes: "available", reason: null, detail };
  }
  return mayDegradeQuorum(view.state.spec) && isMajorityLeft
    ? { outcome: "commits-weaker", writes: "available", reason: "cohort-weakening", detail: null }
    : { outcome: "commits-wait", writes: "blocked", reason: "quorum-lost", detail: null };
}

/** Predicts whether commits go on after a planned stop of one member's PostgreSQL, if `lostIds` are lost too. */
export function writesAfterStop(view: ClusterView, id: MemberId, lostIds: readonly MemberId[]): Writes {
  const { reign, spec } = view.state;
  if (reign === null) return "available";
  const isPrimary = reign.primaryId === id;
  const standbyIds = standbysToCountOn(view, reign, true);
  if (!isPrimary && !reign.cohort.standbyIds.includes(id) && !standbyIds.includes(id)) return "available";
  const remainingIds = standbyIds.filter((each) => each !== id && !lostIds.includes(each));
  // If the primary is stopped, one of the remaining standbys becomes primary, and is then no standby.
  const remainingCount = Math.max(0, remainingIds.length - (isPrimary ? 1 : 0));
  return wouldCommitsWait(spec, requiredCountOf(reign), remainingCount) ? "blocked" : "available";
}

/** Returns for how many standbys commits wait, now or as soon as a pending rule is in force. */
function requiredCountOf({ cohort, pendingCohort }: EpochState): number {
  return Math.max(cohort.k, pendingCohort?.k ?? 0);
}

/** Returns the standbys that would acknowledge this primary's commits. Only a majority can add one to the rule. */
function standbysToCountOn(
  view: ClusterView,
  reign: EpochState,
  isMajorityLeft: boolean,
): readonly MemberId[] {
  const primary = primaryStatusOf(view, reign);
  if (primary === null) return [];
  const workingIds = isMajorityLeft ? workingStandbyIds(view, reign, primary) : [];
  // A standby that a pending rule leaves out acknowledges only until the primary has loaded that rule.
  const stayingIds = acknowledgingIds(view, reign, primary).filter(
    (id) => reign.pendingCohort?.standbyIds.includes(id) ?? true,
  );
  return [...new Set([...stayingIds, ...workingIds])];
}

function primaryStatusOf(view: ClusterView, { primaryId }: EpochState): PrimaryStatus | null {
  const status = view.observations.get(primaryId)?.status;
  const postgres = status === undefined ? null : asSeenByClients(status.postgres);
  return postgres?.kind === "primary" ? postgres : null;
}

function explainSuccession(
  view: ClusterView,
  reign: EpochState,
  lostIds: ReadonlySet<MemberId>,
  leaderId: MemberId | null,
): Partial<ExplainedLoss> & Pick<ExplainedLoss, "outcome" | "writes"> {
  const succession = chooseSuccessor(...viewAfterLoss(view, reign, lostIds));
  if (succession.kind !== "chosen") {
    const offer = "offer" in succession ? succession.offer : null;
    const { reason, detail } = holdWithoutSuccessor(view, reign, succession);
    return { outcome: "held", writes: "blocked", reason, detail, offer };
  }
  const { reducedK, ...firstCommit } = explainFirstCommit(
    view,
    reign,
    lostIds,
    succession.memberId,
    succession.cohort,
  );
  const { spec } = view.state;
  // If the Raft leader is lost or unknown, nothing happens until a new leader is elected, which takes up to
  // this time.
  const electionMs = leaderId === null || lostIds.has(leaderId) ? electionMsOf(spec.timing) : 0;
  const detectionMs = detectionMsOf(view, reign, leaderId, electionMs);
  // A lease is renewed continually, so it expires one lease duration after the loss. A new leader counts that
  // duration from its election.
  const epochEndsMs = needsLease(view.state)
    ? Math.max(detectionMs, electionMs + leaseMsOf(view.state))
    : detectionMs;
  const replay = replaysBeforeFirstCommit(view, succession.memberId, succession.cohort);
  // `degrade` gives the standbys of a first rule this long to connect (`replaceUnsettledRule`).
  const waitMs = reducedK === undefined ? 0 : failureTimeoutsOf(spec).commitsMs;
  // The standbys replay WAL while the leader waits for the heartbeat timeout, so the two times overlap.
  const downtimeMs =
    Math.max(epochEndsMs, replay[0]?.ms ?? 0) + waitMs + usualFailoverMs(view.state.failovers ?? []);
  return {
    outcome: "failover",
    ...firstCommit,
    successorId: succession.memberId,
    cohort: { ...succession.cohort, k: reducedK ?? succession.cohort.k },
    passedOver: succession.passedOver,
    detectionMs,
    writableAfterMs: firstCommit.writes === "blocked" ? null : downtimeMs,
    replay,
    loss: succession.loss,
  };
}

/** Predicts whether the successor gets promoted, and whether enough standbys then acknowledge its commits. */
function explainFirstCommit(
  view: ClusterView,
  reign: EpochState,
  lostIds: ReadonlySet<MemberId>,
  successorId: MemberId,
  cohort: SyncStandbys,
): Pick<ExplainedLoss, "writes" | "detail"> & { readonly reducedK?: number } {
  const name = memberName(view.state, successorId);
  const hasStuckReplay = (id: MemberId) => view.observations.get(id)?.status.checks?.isReplayStuck === true;
  if (hasStuckReplay(successorId))
    return {
      writes: "blocked",
      detail: `${name} would be chosen for promotion, but its WAL replay is stuck`,
    };
  const primary =
    reign.fence === null && hasRecentContact(view, reign.primaryId) ? primaryStatusOf(view, reign) : null;
  // Without a primary nobody streams, so all that can be told is which standbys run.
  const runningIds = [successorId, ...cohort.standbyIds, ...spareStandbyIds(view, reign)].filter(
    (id) => responsiveStandbyOf(view, id) !== null,
  );
  const workingIds = [
    ...new Set(
      primary === null
        ? runningIds
        : workingStandbyIds(view, reign, primary, cohort.standbyIds.length < cohort.k),
    ),
  ].filter((id) => !lostIds.has(id) && !hasStuckReplay(id));
  // A standby that receives no WAL falls behind with the next commit, so one of the working ones is promoted.
  const lacksStandbys = cohort.k > 0 && workingIds.length - 1 < cohort.k;
  if (lacksStandbys && (workingIds.length === 0 || !mayDegradeQuorum(view.state.spec))) {
    // If it is not behind yet, it may be promoted after all, and the working ones may be able to follow it.
    const mayBeFollowed = !workingIds.includes(successorId) && workingIds.length >= cohort.k;
    return mayBeFollowed && !hasDiskProblem(view, successorId)
      ? { writes: "unknown", detail: `${name} would be chosen for promotion, but does not stream` }
      : { writes: "blocked", detail: null };
  }
  // Which synchronous standby has the last commit is chance, whatever their positions are at this moment.
  const barredId = commitRulesOf(reign)
    .flatMap(({ standbyIds }) => standbyIds)
    .find((id) => !lostIds.has(id) && memberById(view.state, id)?.tags.isNoFailover === true);
  if (barredId !== undefined)
    return {
      writes: "unknown",
      detail: `${memberName(view.state, barredId)} may not be promoted, but is synchronous, and the failover waits if it alone has the last commit`,
    };
  if (hasDiskProblem(view, successorId))
    return {
      writes: "unknown",
      detail: `${name} would be chosen for promotion, but its disk is full or stalled`,
    };
  if (primary === null)
    return { writes: "unknown", detail: "no primary is running that would show which standbys can stream" };
  const successor = memberById(view.state, successorId);
  // It may have diverged, so that a standby with a defect is promoted in its place.
  if (workingIds.length === 0 && successor !== undefined && !isReceivingWal(view, reign, primary, successor))
    return { writes: "unknown", detail: `${name} would be chosen for promotion, but does not stream` };
  const unreachable = unreachableCandidates(view, reign, primary).filter(({ id }) => !lostIds.has(id));
  if (unreachable.length > 0)
    return { writes: "unknown", detail: unreachable.map(describeUnreachable).join("; ") };
  return { writes: "available", detail: null, ...(lacksStandbys && { reducedK: workingIds.length - 1 }) };
}

function describeUnreachable({ name, postgresAddress }: Member): string {
  return `${name} could be promoted, but the primary cannot connect to its PostgreSQL at ${postgresAddress}`;
}

/**
 * Returns the replays that the first commit after a promotion waits for, the slowest first. All standbys
 * replay at the same time. The commit waits for the successor and for the k fastest standbys. With `degrade`
 * it waits only for the successor, because slow standbys are dropped.
 */
export function replaysBeforeFirstCommit(
  view: ClusterView,
  successorId: MemberId,
  cohort: SyncStandbys,
): readonly MemberReplay[] {
  const replayOf = (memberId: MemberId): MemberReplay[] => {
    const standby = responsiveStandbyOf(view, memberId);
    return standby === null ? [] : [{ memberId, ...forecastReplay(standby) }];
  };
  const standbys = cohort.standbyIds.flatMap(replayOf).sort((a, b) => a.ms - b.ms);
  return [...replayOf(successorId), ...standbys.slice(0, mayDegradeQuorum(view.state.spec) ? 0 : cohort.k)]
    .filter(({ ms }) => ms > 0)
    .sort((a, b) => b.ms - a.ms);
}

/**
 * Returns the time from the loss to the fence. If the primary's member was also the Raft leader, the new
 * leader counts the heartbeat timeout from its last contact with that member. For any other member, a new
 * leader counts the timeout from its own election.
 */
function detectionMsOf(
  view: ClusterView,
  reign: EpochState,
  leaderId: MemberId | null,
  electionMs: number,
): number {
  const { lostPrimaryMs } = failureTimeoutsOf(view.state.spec);
  if (reign.fence !== null) return electionMs;
  return leaderId === reign.primaryId ? Math.max(electionMs, lostPrimaryMs) : electionMs + lostPrimaryMs;
}

/**
 * Returns the view as it would be after the loss was noticed, the epoch was fenced, the lease has expired,
 * and all remaining standbys that can pledge have done so.
 */
function viewAfterLoss(
  view: ClusterView,
  reign: EpochState,
  lostIds: ReadonlySet<MemberId>,
): [ClusterView, EpochState] {
  const fence = reign.fence ?? { reason: "member-lost", preferredId: null, fencedAtWallMs: view.nowWallMs };
  const fencedEpoch: EpochState = { ...reign, fence };
  const remainingObservations = [...view.observations].filter(
    ([id]) => !lostIds.has(id) && hasRecentContact(view, id),
  );
  const { diskMs } = failureTimeoutsOf(view.state.spec);
  const observations = new Map(
    remainingObservations.map(([id, observation]) => {
      const standby = responsiveStandbyOf(view, id);
      // A WAL receiver that waits for its disk does not stop, so the standby's position never becomes final.
      const isStalled =
        observation.status.disks?.some(({ pendingMs }) => (pendingMs ?? 0) >= diskMs) === true;
      if (standby === null || isStalled || !couldPledge(view, id)) return [id, observation] as const;
      const promises = { ...observation.status.promises, pledgedEpoch: reign.epoch };
      const status = { ...observation.status, promises, postgres: { ...standby, walReceiver: null } };
      return [id, { ...observation, status }] as const;
    }),
  );
  const longAgoMs = Number.NEGATIVE_INFINITY;
  return [
    {
      ...view,
      state: { ...view.state, reign: fencedEpoch },
      observations,
      lastReports: view.observations,
      fenceSinceMs: longAgoMs,
      leaseUntilMs: longAgoMs,
    },
    fencedEpoch,
  ];
}

/**
 * A failover whose steps take longer than this, from the fence to the first commit, has waited for something: a
 * standby, a replay, a lease or a person.
 */
const UNHINDERED_FAILOVER_MS_MAX = 3_000;

/**
 * Returns the median time from the fence to the first acknowledged commit in this cluster's earlier
 * failovers. Switchovers are left out, because their fence comes only when everything is ready. So are failovers
 * that have waited, because the prediction finds each wait in the present state.
 */
export function usualFailoverMs(failovers: readonly FailoverRecord[]): number {
  const durationsMs = failovers
    .filter(({ kind }) => kind !== "switchover")
    .flatMap(({ phases }) => phases.filter(({ phase }) => phase === "writable").map(({ afterMs }) => afterMs))
    .filter((afterMs) => afterMs <= UNHINDERED_FAILOVER_MS_MAX)
    .sort((a, b) => a - b);
  return durationsMs[Math.floor(durationsMs.length / 2)] ?? DEFAULT_FAILOVER_MS;
}
