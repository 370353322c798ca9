/**
 * Chooses the next primary after an *epoch*, one primary's term of office, was fenced
 * (`roadmap/0002-failover.md`). A member *pledges* by recording on disk that it accepts no more WAL of that
 * epoch.
 *
 * Each acknowledged commit was flushed by k of the synchronous standbys S. Once |S| − k + 1 of them have
 * pledged, the old primary can get no further commit acknowledged, and each acknowledged commit is on at
 * least one pledged standby. An epoch has only one writer, so the pledged member with the most WAL has all of
 * those commits (F1). Under a lease no standby acknowledges commits, so the choice instead waits until the
 * old primary has stopped or its lease has expired (F6).
 *
 * Among members with equal WAL, the order is:
 * 1. A member that is not being removed or stopped.
 * 2. The named target.
 * 3. Any member other than a primary that an operator wants replaced.
 * 4. The order of `preference.ts`.
 * 5. The member with the least WAL to replay.
 */

import { assert } from "../../base/assert.ts";
import type { MemberId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import { RESTORE_LOSS_TEXT } from "../../cluster/backup/restore.ts";
import { isLossAccepted } from "../../cluster/failover/apply-policy.ts";
import { whyMemberDataUnknown } from "../../cluster/failover/known-data.ts";
import { nextUnusedEpoch } from "../../cluster/failover/next-unused-epoch.ts";
import { isNeverSynchronous } from "../../cluster/failover/non-synchronous-standbys.ts";
import { byPreference, preferenceOf } from "../../cluster/failover/preference.ts";
import type { TimelineEpoch } from "../../cluster/failover/timelines.ts";
import {
  compareWal,
  type EpochPosition,
  epochOfTimeline,
  listedEpoch,
  withTimeline,
} from "../../cluster/failover/timelines.ts";
import { failureTimeoutsOf } from "../../cluster/failover/timeouts.ts";
import { shouldRun } from "../../cluster/member.ts";
import type { PostgresStatus } from "../../cluster/observation.ts";
import { whyNeverPrimary } from "../../cluster/replication/delays.ts";
import { hasPromotionPoint, isRecoveredFromMember } from "../../cluster/site/promotion-point.ts";
import {
  failoverOf,
  isAsyncDurability as isLeasedSpec,
  mayDegradeQuorum,
  synchronousStandbysOf,
} from "../../cluster/spec/spec.ts";
import {
  commitRulesOf,
  type EpochState,
  isNeededByEpoch,
  memberById,
  type SyncStandbys,
} from "../../cluster/state.ts";
import { whyUnfitForSomeClients } from "../../cluster/status/fitness.ts";
import {
  type ClusterView,
  hasRecentContact,
  responsiveStandbyOf,
  stayingDataMembers,
} from "../cluster-view.ts";
import { type Candidate, describePassedOver, ZONE_PREFERENCE_BACKLOG_BYTES_MAX } from "./candidate.ts";
import { relateToHistory, type WalRelation } from "./lineage.ts";
import { areEnoughPledged, isLeasedEpoch, mayLackCommits, needsLease } from "./quorum.ts";
import { waitForPrimaryUntilMs, waitForStandbysUntilMs } from "./recovering.ts";
import { isRestartFirst } from "./restart-first.ts";

/** The chosen successor, or the reason why none can be chosen yet. */
export type Succession =
  /**
   * There are not enough pledges, or the pledged members are not yet known to have every commit. Pledges of
   * the members in `missing` could help.
   */
  | {
      readonly kind: "waiting";
      readonly missing: readonly MemberId[];
      readonly offer: LossyPromotionOption | null;
    }
  /** The old primary may hold a lease until `untilMs`. */
  | { readonly kind: "lease"; readonly untilMs: number }
  /** The old primary, or a standby that is about to pledge, gets a grace period until `untilMs` to do so. */
  | {
      readonly kind: "patience";
      readonly reason: "primary-restarting" | "standbys-pledging" | "standbys-recovering";
      readonly untilMs: number;
    }
  /**
   * The primary was stopped for a switchover, may have commits that no eligible standby has received, and is
   * starting again.
   */
  | { readonly kind: "undoing"; readonly untilMs: number; readonly offer: LossyPromotionOption }
  /** Every pledged member has the old data that a restore has replaced. */
  | { readonly kind: "unrestored"; readonly offer: LossyPromotionOption | null }
  /**
   * The standby `byId` has, or may have, acknowledged WAL that it cannot replay, and no other pledged member
   * can replay that WAL.
   */
  | { readonly kind: "damaged"; readonly byId: MemberId; readonly offer: LossyPromotionOption | null }
  /** The choice depends on `memberId`, which has not yet replayed the WAL that may be damaged. */
  | { readonly kind: "checking"; readonly memberId: MemberId; readonly offer: LossyPromotionOption | null }
  /** The successor will be `memberId`, once it has shown that it can replay all WAL that it has received. */
  | { readonly kind: "replaying"; readonly memberId: MemberId }
  /**
   * Pledges are missing, as with `waiting`, and none of the pledged members may be promoted, not even with an
   * accepted loss.
   */
  | { readonly kind: "excluded"; readonly byId: MemberId; readonly missing: readonly MemberId[] }
  /** The only member with every commit, `byId`, may not be promoted. */
  | { readonly kind: "blocked"; readonly byId: MemberId; readonly offer: LossyPromotionOption | null }
  /**
   * Some applications would not work on the only member that could be appointed now, so a fit member gets
   * until `untilMs` to pledge.
   */
  | { readonly kind: "unfit"; readonly memberId: MemberId; readonly why: string; readonly untilMs: number }
  /**
   * Under a lease, every member that may be promoted has WAL of another history, whose timelines only have
   * the same numbers.
   */
  | { readonly kind: "diverged"; readonly offer: LossyPromotionOption }
  /**
   * Under a lease, the most advanced member lacks more WAL than may be lost without an operator's
   * confirmation.
   */
  | { readonly kind: "too-far-behind"; readonly lacksBytes: number; readonly offer: LossyPromotionOption }
  | {
      readonly kind: "chosen";
      readonly memberId: MemberId;
      readonly position: EpochPosition;
      readonly timelines: readonly TimelineEpoch[];
      readonly cohort: SyncStandbys;
      readonly passedOver: readonly { readonly memberId: MemberId; readonly reason: string }[];
      /** A description of what may be lost. Null if no acknowledged commit is lost. */
      readonly loss: string | null;
    };

/**
 * The member that an operator can have appointed anyway, by accepting the loss of the commits that it lacks.
 */
export interface LossyPromotionOption {
  readonly memberId: MemberId;
  readonly position: EpochPosition;
}

/**
 * Chooses the successor of a fenced epoch, or returns what the choice is waiting for.
 *
 * WAL is ordered as Raft orders logs: by the epoch that wrote it, then by length.
 *
 * Invariant (F1): one of the following holds for the chosen member.
 * - It has at least as much WAL as every member of a set that overlaps with each set that can have
 *   acknowledged a commit.
 * - It has as much WAL as the old primary itself, which has stopped and pledged.
 * - The epoch had a lease, or an operator accepted a loss, and `loss` describes what may be lost.
 *
 * In the first two cases the member has also shown that it can replay that WAL (F23).
 *
 * This also holds for a target that is not a synchronous standby (`namedNonSyncTarget`). It is considered only if
 * it has the old primary's last record, or all WAL of the most advanced pledged member.
 */
export function chooseSuccessor(view: ClusterView, reign: EpochState): Succession {
  assert(reign.fence !== null, "a successor is chosen for a fenced reign only");
  const restored = candidateWithAcceptedRestore(view, reign);
  if (restored !== null) return chooseRestored(view, reign, restored);
  const participantIds = pledgeParticipantIds(view, reign);
  const isPrimaryDamaged = pledgedMembers(view, reign, [reign.primaryId])[0]?.confirmed != null;
  if ((view.wasReplayAwaited === true || isPrimaryDamaged) && !mayLackCommits(reign)) {
    // While a standby replays, the failed primary may start again and pledge. Its unacknowledged tail would
    // make it the successor, with the fault for which it is being replaced. A gap that a power cut has left in
    // that tail would hold the failover. So the old primary is left out for as long as the standbys' pledges
    // prove a choice.
    const standbyIds = participantIds.filter((id) => id !== reign.primaryId);
    const choice = chooseByPledges(view, reign, standbyIds);
    if (choice.kind === "replaying" || (choice.kind === "chosen" && choice.loss !== ACCEPTED_LOSS))
      return choice;
  }
  return chooseByPledges(view, reign, participantIds);
}

/** Does the work of `chooseSuccessor`, and counts only the pledges of the participants in `countedIds`. */
function chooseByPledges(view: ClusterView, reign: EpochState, countedIds: readonly MemberId[]): Succession {
  const participantIds = pledgeParticipantIds(view, reign);
  const quorumCandidates = [
    ...pledgedCandidates(view, reign, countedIds),
    ...nonSyncCandidatesWithStartWal(view, reign, participantIds),
  ];
  const pledgedIds = new Set(quorumCandidates.map(({ memberId }) => memberId));
  const shutdownPosition = cleanShutdownPosition(view, reign);
  const hasShutdownRecord = (candidate: Candidate) =>
    shutdownPosition !== null && hasWalUpTo(candidate, shutdownPosition);
  const nonParticipant =
    preferredIdOf(view, reign) === null
      ? nonSyncCandidateInPreferredZone(view, reign, quorumCandidates)
      : namedNonSyncTarget(view, reign);
  const isAlreadyIncluded = nonParticipant === null || pledgedIds.has(nonParticipant.memberId);
  const canNonParticipantWin =
    !isAlreadyIncluded &&
    (hasShutdownRecord(nonParticipant) || hasAllWalOf(nonParticipant, quorumCandidates));
  const candidates = canNonParticipantWin ? [...quorumCandidates, nonParticipant] : quorumCandidates;
  const ranked = [...candidates].sort(byBestSuccessor);
  // If none of the ranked members can be offered, an operator can still promote another pledged member by
  // accepting the loss of what it lacks.
  const fallbackCandidates =
    lossyPromotionOptionOf(ranked) !== null
      ? []
      : [...pledgedCandidates(view, reign, nonSyncMemberIds(view, participantIds))].sort(byBestSuccessor);
  const offerableCandidates = [...ranked, ...fallbackCandidates];
  const acceptedCandidate = offerableCandidates.find(
    (candidate) => candidate.isEligible && isLossAccepted(view.state, candidate, view.nowWallMs),
  );
  const isLeased = isLeasedEpoch(reign);
  const isLeaseOver = hasPrimaryStopped(view, reign) || view.nowMs >= view.leaseUntilMs;
  const [mostAdvanced] = ranked;
  const hasEligibleWithShutdownRecord = ranked.some(
    (candidate) => hasShutdownRecord(candidate) && candidate.isEligible,
  );
  // If every rule is a lease, no commit was guaranteed to survive. Any other rule guarantees its commits, and
  // must be satisfied.
  const areCommitsGuaranteed = commitRulesOf(reign).some((rule) => rule.isLeased !== true);
  const doubtedLsn = reign.doubtedLsn ?? 0;
  const hasUnverifiedWal = ({ position, replayLeftBytes }: Candidate) =>
    position.lsn - replayLeftBytes < doubtedLsn;
  const isVerifyingWal = (each: Candidate) => hasUnverifiedWal(each) && each.position.lsn >= doubtedLsn;
  // Standbys may have received zeros in place of the WAL before `doubtedLsn`, and a restart makes a standby
  // forget all WAL beyond such damage. So until a standby has replayed up to that LSN, its pledge does not
  // show what it has acknowledged.
  const unverifiedCandidates = areCommitsGuaranteed ? quorumCandidates.filter(hasUnverifiedWal) : [];
  const reliablePledgeIds = pledgedIds.difference(
    new Set(unverifiedCandidates.map(({ memberId }) => memberId)),
  );
  const isProvenByStandbys =
    areEnoughPledged(
      reign,
      reliablePledgeIds,
      isLeaseOver,
      quorumCandidates.some((each) => hasEpochStartWal(reign, each)),
    ) || hasEligibleWithShutdownRecord;
  const hasRequiredHistory = ({ memberId, position }: Candidate) =>
    hasPromotionPoint(reign, position) || isRecoveredFromMember(view.state, memberId);
  const damagedCandidate =
    areCommitsGuaranteed && mostAdvanced !== undefined
      ? findWithUnreplayableWal(reign, quorumCandidates, mostAdvanced)
      : undefined;
  const areAllCommitsFound =
    mostAdvanced !== undefined &&
    damagedCandidate === undefined &&
    ranked.some(hasRequiredHistory) &&
    (isProvenByStandbys || reliablePledgeIds.has(reign.primaryId));
  if (!areAllCommitsFound) {
    // Even an accepted loss must wait for the lease. The operator accepted the loss that was shown, not the
    // commits and reads that the old primary would still serve meanwhile (F6).
    const mustAwaitLease = isLeased || (acceptedCandidate !== undefined && needsLease(view.state));
    if (mustAwaitLease && !isLeaseOver) return { kind: "lease", untilMs: view.leaseUntilMs };
    if (acceptedCandidate !== undefined)
      return choose(view, reign, acceptedCandidate, offerableCandidates, ACCEPTED_LOSS);
    const missing = participantIds.filter((id) => !pledgedIds.has(id));
    const offer = lossyPromotionOptionOf(offerableCandidates);
    if (
      reign.tookOverAt?.isRestored === true &&
      offerableCandidates.length > 0 &&
      !offerableCandidates.some(hasRequiredHistory)
    )
      return { kind: "unrestored", offer };
    const verifyingCandidate =
      damagedCandidate === undefined ? unverifiedCandidates.find(isVerifyingWal) : undefined;
    if (verifyingCandidate !== undefined)
      return { kind: "checking", memberId: verifyingCandidate.memberId, offer };
    const suspectCandidate = damagedCandidate ?? unverifiedCandidates[0];
    if (suspectCandidate !== undefined) return { kind: "damaged", byId: suspectCandidate.memberId, offer };
    const [excluded] = offerableCandidates.filter(({ isEligible }) => !isEligible);
    if (offer === null && excluded !== undefined)
      return { kind: "excluded", byId: excluded.memberId, missing };
    return { kind: "waiting", missing, offer };
  }
  // The old primary's commits are safe, but until its lease expires it could serve stale reads beside the new
  // primary.
  if (needsLease(view.state) && !isLeaseOver) return { kind: "lease", untilMs: view.leaseUntilMs };
  const gracePeriod =
    decideGracePeriod(view, reign, pledgedIds, isLeased) ??
    (isProvenByStandbys ? null : awaitRecoveringStandbys(view, reign)) ??
    (hasEligibleWithShutdownRecord
      ? null
      : awaitOldPrimary(view, reign, lossyPromotionOptionOf(offerableCandidates)));
  if (gracePeriod !== null && acceptedCandidate === undefined) return gracePeriod;

  const hasMostWal = ({ position }: Candidate) => compareWal(position, mostAdvanced.position) === 0;
  const promotableCandidates = ranked.filter(
    (each) =>
      each.isEligible &&
      hasRequiredHistory(each) &&
      (areCommitsGuaranteed
        ? hasMostWal(each) || hasShutdownRecord(each)
        : walRelationOf(view, reign, each).kind !== "alien"),
  );
  // Passing over a member with a defect must not cost commits, even if none were guaranteed. So only members
  // as advanced as the first promotable one remain.
  const isEquallyAdvanced = (each: Candidate) =>
    hasShutdownRecord(each) || compareWal(each.position, (promotableCandidates[0] ?? each).position) === 0;
  const best = promotableCandidates.filter(isEquallyAdvanced);
  // A member that the fence names as its target is acceptable despite its known defects.
  const isAcceptable = (each: Candidate) =>
    each.memberId === reign.fence?.preferredId || !(each.isUnfit || each.refusesAllApplications);
  const chosen = acceptedCandidate ?? best.find(isAcceptable) ?? best[0];
  if (chosen === undefined) {
    const offer = lossyPromotionOptionOf(offerableCandidates);
    return mostAdvanced.isEligible && offer !== null
      ? { kind: "diverged", offer }
      : { kind: "blocked", byId: mostAdvanced.memberId, offer };
  }
  const waitForFitMember =
    chosen === acceptedCandidate || isAcceptable(chosen)
      ? null
      : awaitFitMember(view, chosen, pledgedIds, participantIds);
  if (waitForFitMember !== null) return waitForFitMember;
  // The chosen member must first replay the WAL that may be damaged. A promotion would silently stop at a
  // damaged record, and the old primary, which has the WAL after that record, would be rewound.
  if (isVerifyingWal(chosen) && chosen !== acceptedCandidate)
    return {
      kind: "checking",
      memberId: chosen.memberId,
      offer: lossyPromotionOptionOf(offerableCandidates),
    };
  if (chosen === acceptedCandidate && !hasMostWal(chosen))
    return choose(view, reign, chosen, offerableCandidates, ACCEPTED_LOSS);
  const hasOldPrimaryPosition = quorumCandidates.some(
    ({ memberId, position }) => memberId === reign.primaryId && compareWal(position, chosen.position) === 0,
  );
  const hasAllWal = hasOldPrimaryPosition || hasShutdownRecord(chosen);
  // A promotion silently ends at a missing or damaged record, so received WAL alone promises nothing (F23).
  // No loss is offered meanwhile, because its size is not known, and it would take no less time.
  if (chosen.isReplayUnproven && chosen !== acceptedCandidate && (areCommitsGuaranteed || hasAllWal))
    return { kind: "replaying", memberId: chosen.memberId };
  if (hasAllWal) return choose(view, reign, chosen, candidates, null);
  const lastPrimaryStatus = view.primariesSeen?.find(({ epoch }) => epoch === reign.epoch)?.status.postgres;
  if (!mayLackCommits(reign))
    return choose(view, reign, chosen, candidates, describeAsyncCommitLoss(lastPrimaryStatus));
  const lacksBytes = missingWalBytesOf(view, reign, chosen);
  // If the old primary came back from a snapshot, that snapshot is rewound after the promotion. So only an
  // operator may choose a standby that has less WAL than the snapshot.
  const isBehindSnapshot = chosen.position.lsn <= snapshotLsnOf(reign);
  if ((lacksBytes > missingWalBytesMax(view) || isBehindSnapshot) && chosen !== acceptedCandidate)
    return {
      kind: "too-far-behind",
      lacksBytes,
      offer: { memberId: chosen.memberId, position: chosen.position },
    };
  return choose(view, reign, chosen, candidates, describeLeaseLoss(lacksBytes));
}

/**
 * Returns a pledged member that has acknowledged WAL which not even the most advanced member can replay.
 * Undefined if there is none.
 */
function findWithUnreplayableWal(
  reign: EpochState,
  pledged: readonly Candidate[],
  mostAdvanced: Candidate,
): Candidate | undefined {
  const oldPrimary = pledged.find(
    ({ memberId, position }) => memberId === reign.primaryId && position.lsn >= (reign.doubtedLsn ?? 0),
  );
  return pledged.find(({ confirmed, position }) => {
    // If the old primary has pledged with a position beyond the standby's damage, its own WAL is intact.
    // Whatever the standby has beyond that position is only part of a torn record.
    const isPrimaryBeyondDamage = oldPrimary !== undefined && compareWal(oldPrimary.position, position) > 0;
    return confirmed !== null && !isPrimaryBeyondDamage && compareWal(confirmed, mostAdvanced.position) > 0;
  });
}

/**
 * How long a failover waits for a fit member to pledge. Meanwhile all databases are without a primary,
 * perhaps for the sake of just one. A crashed primary is back within this time.
 */
export const FIT_MEMBER_WAIT_MS_MAX = 5_000;

/**
 * Returns the wait for a fit member to pledge. Null if the unfit member should be appointed, because all
 * members that were asked have pledged or the time is over.
 */
function awaitFitMember(
  view: ClusterView,
  { memberId, whyUnfit: why }: Candidate,
  pledgedIds: ReadonlySet<MemberId>,
  participantIds: readonly MemberId[],
): Succession | null {
  const untilMs = (view.fenceSinceMs ?? view.nowMs) + FIT_MEMBER_WAIT_MS_MAX;
  const canAnotherPledge = view.nowMs < untilMs && participantIds.some((id) => !pledgedIds.has(id));
  return canAnotherPledge && why !== null ? { kind: "unfit", memberId, why, untilMs } : null;
}

function isSwitchover({ fence }: EpochState): boolean {
  return fence?.reason === "switchover";
}

/**
 * Returns the wait for standbys that are still recovering, or null if there is no reason to wait any longer.
 * It applies if the choice would otherwise rely on the old primary's position alone.
 */
function awaitRecoveringStandbys(view: ClusterView, reign: EpochState): Succession | null {
  const untilMs = waitForStandbysUntilMs(view, reign);
  return view.nowMs < untilMs ? { kind: "patience", reason: "standbys-recovering", untilMs } : null;
}

/**
 * Returns the wait for the old primary to come back, or null. It applies to a switchover under a lease, if no
 * eligible standby has the old primary's last record. That primary has not failed, so nothing has to be lost.
 */
function awaitOldPrimary(
  view: ClusterView,
  reign: EpochState,
  offer: LossyPromotionOption | null,
): Succession | null {
  if (!isSwitchover(reign) || !mayLackCommits(reign) || offer === null) return null;
  const untilMs = waitForPrimaryUntilMs(view, reign);
  return view.nowMs < untilMs ? { kind: "undoing", untilMs, offer } : null;
}

/**
 * Returns the pledged member whose restored, older data an operator has accepted as the cluster's data. Null
 * if there is none.
 */
function candidateWithAcceptedRestore(view: ClusterView, reign: EpochState): Candidate | null {
  const memberId = view.state.acceptedLoss?.memberId;
  if (memberId === undefined || view.observations.get(memberId)?.status.isRestored !== true) return null;
  const [candidate = null] = pledgedMembers(view, reign, [memberId]);
  return candidate !== null && isLossAccepted(view.state, candidate, view.nowWallMs) ? candidate : null;
}

/**
 * Chooses the member with the restored data. The other members first get a short time to pledge, because
 * whatever the old primary still acknowledges is lost too.
 */
function chooseRestored(view: ClusterView, reign: EpochState, restored: Candidate): Succession {
  const others = pledgedCandidates(view, reign, pledgeParticipantIds(view, reign));
  const isOldPrimaryStopped =
    hasPrimaryStopped(view, reign) || others.some(({ memberId }) => memberId === reign.primaryId);
  if (
    !isOldPrimaryStopped &&
    (isLeasedEpoch(reign) || needsLease(view.state)) &&
    view.nowMs < view.leaseUntilMs
  )
    return { kind: "lease", untilMs: view.leaseUntilMs };
  const untilMs = (view.fenceSinceMs ?? view.nowMs) + PLEDGE_WAIT_MS_MAX;
  if (!isOldPrimaryStopped && view.nowMs < untilMs)
    return { kind: "patience", reason: "standbys-pledging", untilMs };
  // The restored member is passed as the only candidate. All others have to be cloned first, and become
  // synchronous standbys once they stream.
  return choose(view, reign, withTimelineOfNewEpoch(view, reign, restored), [restored], RESTORE_LOSS_TEXT);
}

/**
 * Attributes the last timeline of the restored data to the new epoch. That distinguishes it from a timeline
 * with the same number in another host's restored backup, which an operator has accepted before or will
 * accept later.
 */
function withTimelineOfNewEpoch(view: ClusterView, reign: EpochState, restored: Candidate): Candidate {
  const { timeline } = restored.position;
  const epoch = nextUnusedEpoch(view.state, reign.epoch);
  const otherTimelines = restored.timelines.filter((each) => each.timeline !== timeline);
  return { ...restored, timelines: [...otherTimelines, { timeline, epoch }] };
}

function choose(
  view: ClusterView,
  reign: EpochState,
  chosen: Candidate,
  candidates: readonly Candidate[],
  loss: string | null,
): Succession {
  return {
    kind: "chosen",
    memberId: chosen.memberId,
    position: chosen.position,
    timelines: chosen.timelines,
    cohort: nextSyncStandbys(view, reign, chosen, candidates),
    passedOver: describePassedOver(view, chosen, candidates),
    loss,
  };
}

/**
 * Returns the member that an operator could appoint by accepting a loss: the most advanced one that may be
 * promoted and is not being removed or stopped.
 */
function lossyPromotionOptionOf(ranked: readonly Candidate[]): LossyPromotionOption | null {
  const best = ranked.find(({ isEligible, isLeaving }) => isEligible && !isLeaving);
  return best === undefined ? null : { memberId: best.memberId, position: best.position };
}

/**
 * Checks whether the old primary has stopped and pledged. Its supervisor then refuses to promote it in this
 * epoch, so nobody has to wait for its lease.
 */
export function hasPrimaryStopped(view: ClusterView, reign: EpochState): boolean {
  const observation = view.observations.get(reign.primaryId);
  if (observation === undefined || observation.status.promises.pledgedEpoch < reign.epoch) return false;
  const { kind } = observation.status.postgres;
  return kind === "stopped" || kind === "starting" || kind === "standby" || kind === "absent";
}

/**
 * Returns the position just past the start of the old primary's shutdown checkpoint, if that primary has
 * stopped cleanly and pledged. It has written nothing after that record. So a standby on the same timeline
 * that has reached this position has every commit (F1), and no further commit can be acknowledged (F5).
 */
export function cleanShutdownPosition(view: ClusterView, reign: EpochState): EpochPosition | null {
  const status = view.observations.get(reign.primaryId)?.status;
  // The server must have shut down as a primary. A stopped standby's control file names an older checkpoint,
  // after which there is more WAL.
  if (status?.postgres.kind !== "stopped" || status.postgres.isFinal !== true) return null;
  if (whyMemberDataUnknown(view, reign.primaryId) !== null) return null;
  const { promises, postgres } = status;
  // The shutdown must have ended this epoch, not an earlier one.
  if (promises.pledgedEpoch < reign.epoch || promises.walEpoch !== reign.epoch) return null;
  if (postgres.timeline !== reign.lineage?.timeline) return null;
  return { epoch: reign.epoch, timeline: postgres.timeline, lsn: (postgres.checkpointLsn + 1) as Lsn };
}

/**
 * How long to wait for the pledge of a responsive standby, when that pledge is not needed to end the epoch.
 */
const PLEDGE_WAIT_MS_MAX = 4_000;

/**
 * How long to wait for the pledges of the standbys that are to acknowledge the next primary's commits.
 * Without their pledges, that primary would accept no writes until they have become its synchronous standbys,
 * which takes longer on a busy host.
 */
export const SYNC_STANDBY_PLEDGE_WAIT_MS_MAX = 500;

/**
 * Returns a grace period before the appointment, or null. Even if all commits are safe already, or none was
 * guaranteed, a short wait for more pledges helps: for the old primary, which has all WAL, for the named
 * target, for the most advanced standby, and for enough standbys to acknowledge commits immediately.
 */
function decideGracePeriod(
  view: ClusterView,
  reign: EpochState,
  pledgedIds: ReadonlySet<MemberId>,
  isLeased: boolean,
): Extract<Succession, { kind: "patience" }> | null {
  const fencedAtMs = view.fenceSinceMs ?? view.nowMs;
  const restartUntilMs = fencedAtMs + failoverOf(view.state.spec).restartMsMax;
  if (
    shouldRestartPrimaryFirst(view, reign) &&
    !pledgedIds.has(reign.primaryId) &&
    view.nowMs < restartUntilMs
  )
    return { kind: "patience", reason: "primary-restarting", untilMs: restartUntilMs };
  const targetId = reign.fence?.preferredId;
  // The target gets the whole heartbeat timeout. A pause that the cluster tolerates must not disqualify it,
  // because appointing another member would require a second switchover.
  const targetUntilMs = fencedAtMs + failureTimeoutsOf(view.state.spec).hostMs;
  const isTargetAwaited =
    targetId != null &&
    // A primary that is to be restarted first has had its own grace period above.
    !(targetId === reign.primaryId && shouldRestartPrimaryFirst(view, reign)) &&
    (isNonSyncStandbyOfEpoch(view, reign, targetId)
      ? isNonSyncStandbyAboutToPledge(view, reign, targetId)
      : pledgeParticipantIds(view, reign).includes(targetId) &&
        isAboutToPledge(view, targetId, pledgedIds)) &&
    view.observations.get(targetId)?.isConnected !== false;
  if (isTargetAwaited && view.nowMs < targetUntilMs)
    return { kind: "patience", reason: "standbys-pledging", untilMs: targetUntilMs };
  const aboutToPledgeIds = pledgeParticipantIds(view, reign).filter(
    (id) => id !== reign.primaryId && isAboutToPledge(view, id, pledgedIds),
  );
  const isWaitUseful = isLeased
    ? aboutToPledgeIds.length > 0 && !pledgedIds.has(reign.primaryId)
    : isSyncStandbyPledgePending(view, reign, pledgedIds, aboutToPledgeIds);
  const untilMs = fencedAtMs + (isLeased ? PLEDGE_WAIT_MS_MAX : SYNC_STANDBY_PLEDGE_WAIT_MS_MAX);
  return isWaitUseful && view.nowMs < untilMs
    ? { kind: "patience", reason: "standbys-pledging", untilMs }
    : null;
}

/**
 * Checks whether fewer standbys have pledged than the next primary's commits will wait for, while another
 * standby is about to pledge.
 */
function isSyncStandbyPledgePending(
  view: ClusterView,
  reign: EpochState,
  pledgedIds: ReadonlySet<MemberId>,
  aboutToPledgeIds: readonly MemberId[],
): boolean {
  const standbys = [...pledgedIds].filter((id) => id !== reign.primaryId);
  // More than k standbys are needed, because one of them is promoted.
  const hasEnoughStandbys = standbys.length > nextRequiredStandbyCount(view, reign);
  return (
    !hasEnoughStandbys &&
    aboutToPledgeIds.some(
      (id) =>
        responsiveStandbyOf(view, id)?.isReplayingOwnWal !== true &&
        view.observations.get(id)?.isConnected !== false,
    )
  );
}

function isAboutToPledge(view: ClusterView, id: MemberId, pledgedIds: ReadonlySet<MemberId>): boolean {
  return !pledgedIds.has(id) && responsiveStandbyOf(view, id) !== null;
}

function isNonSyncStandbyAboutToPledge(view: ClusterView, reign: EpochState, id: MemberId): boolean {
  const standby = responsiveStandbyOf(view, id);
  const pledgedEpoch = view.observations.get(id)?.status.promises.pledgedEpoch ?? 0;
  return standby !== null && (pledgedEpoch < reign.epoch || standby.walReceiver !== null);
}

/**
 * Checks whether the old primary should get the chance to restart first. The policy must ask for that, and
 * either its member is responsive or the fence names it as preferred.
 */
function shouldRestartPrimaryFirst(view: ClusterView, { primaryId, fence }: EpochState): boolean {
  return (
    isRestartFirst(view.state.spec, fence) &&
    (hasRecentContact(view, primaryId) || fence?.preferredId === primaryId)
  );
}

/**
 * Returns how many bytes a successor under a lease lacks of the WAL that the primary was last seen to have.
 * If their histories have diverged, the bytes are counted from the point of divergence. Returns 0 if no
 * position of the primary is known.
 */
function missingWalBytesOf(view: ClusterView, reign: EpochState, candidate: Candidate): number {
  const relation = walRelationOf(view, reign, candidate);
  const { lsn } = candidate.position;
  const sharedLsn = relation.kind === "forked" ? Math.min(lsn, relation.atLsn) : lsn;
  return Math.max(0, Math.max(view.primaryLsn ?? 0, snapshotLsnOf(reign)) - sharedLsn);
}

/**
 * Returns the LSN of the primary's last clean shutdown, if the epoch was fenced because the primary's data is
 * a snapshot. Otherwise returns -1, which is before all WAL.
 */
function snapshotLsnOf({ fence, resume }: EpochState): number {
  return fence?.reason === "primary-set-back" ? (resume?.fromLsn ?? -1) : -1;
}

/**
 * Returns how a candidate's WAL relates to this epoch's history. Under a lease, any member that lacks little
 * WAL may be promoted. But a member whose timelines only have the same numbers lacks everything since the
 * histories diverged, however high its LSN is.
 */
function walRelationOf(view: ClusterView, reign: EpochState, { memberId, position }: Candidate): WalRelation {
  const promises = view.observations.get(memberId)?.status.promises;
  if (promises === undefined) return { kind: "unknown" };
  return relateToHistory({ timeline: position.timeline, replayedLsn: position.lsn, promises }, reign);
}

function missingWalBytesMax({ state: { spec } }: ClusterView): number {
  return spec.durability.mode === "async" ? spec.durability.maxLagBytes : Number.POSITIVE_INFINITY;
}

/**
 * Describes the possible loss of commits that waited for no standby because `synchronous_commit` was lowered.
 * Pledges prove nothing about those commits. Null if the primary was not seen to have such settings.
 */
export function describeAsyncCommitLoss(primary: PostgresStatus | null | undefined): string | null {
  const { unguarded = [] } = primary?.kind === "primary" ? primary : {};
  return unguarded.length === 0
    ? null
    : `commits of ${unguarded.join(", ")} may be lost: synchronous_commit is lowered there`;
}

const ACCEPTED_LOSS = "an operator accepted the loss of commits that the new primary lacks";

function describeLeaseLoss(lacksBytes: number): string {
  return lacksBytes === 0
    ? "asynchronous replication: the old primary's latest commits may be lost"
    : `asynchronous replication: at least ${lacksBytes} bytes of the old primary's WAL are lost`;
}

/**
 * Returns the members whose pledges the choice asks for: the old primary, and all standbys that may have
 * acknowledged commits. Under a lease, every member with PostgreSQL that is not being removed is included.
 */
function pledgeParticipantIds(view: ClusterView, reign: EpochState): readonly MemberId[] {
  const acknowledging = commitRulesOf(reign).flatMap(({ standbyIds }) => standbyIds);
  const others = isLeasedEpoch(reign) ? stayingDataMembers(view.state).map(({ id }) => id) : [];
  return [...new Set([reign.primaryId, ...acknowledging, ...others])];
}

/**
 * Returns the named target if it is not among the `pledgeParticipantIds` (the old primary and its synchronous
 * standbys), has recorded this epoch on its disk, has pledged, and may be promoted. Its pledge is not among
 * those that end the epoch, but it can still be chosen if it has all WAL (`hasWalUpTo`).
 */
function namedNonSyncTarget(view: ClusterView, reign: EpochState): Candidate | null {
  const targetId = reign.fence?.preferredId ?? null;
  if (targetId === null || !isNonSyncStandbyOfEpoch(view, reign, targetId)) return null;
  const [candidate = null] = pledgedCandidates(view, reign, [targetId]);
  return candidate?.isEligible === true && !candidate.isLeaving ? candidate : null;
}

/**
 * Returns the best pledged standby in the preferred zone that is not a synchronous standby. With
 * `acrossZones`, the standbys in that zone are not synchronous while the primary is there. The choice does
 * not wait for their pledges.
 */
function nonSyncCandidateInPreferredZone(
  view: ClusterView,
  reign: EpochState,
  quorumCandidates: readonly Candidate[],
): Candidate | null {
  const ids = stayingDataMembers(view.state)
    .filter(
      (member) => !isNeverSynchronous(view.state, member) && isNonSyncStandbyOfEpoch(view, reign, member.id),
    )
    .map(({ id }) => id);
  // This standby may win by its WAL position alone, so it must have no known defect.
  const [best = null] = pledgedCandidates(view, reign, ids)
    .filter((each) => each.isInPreferredZone && each.isEligible && !each.isLeaving && !each.isUnfit)
    .filter((each) => !each.isDamaged && !each.isHostNameUnresolved)
    .filter((each) => !each.hasOtherCollation && !each.lacksSocket && hasAllWalOf(each, quorumCandidates))
    .toSorted(byBestSuccessor);
  return best;
}

function isNonSyncStandbyOfEpoch(view: ClusterView, reign: EpochState, id: MemberId): boolean {
  // The member must have recorded this epoch. WAL that it receives with the settings of an earlier epoch is
  // taken for older than it is, so its position would prove nothing.
  const isFollowing = view.observations.get(id)?.status.promises.walEpoch === reign.epoch;
  return isFollowing && !pledgeParticipantIds(view, reign).includes(id);
}

/**
 * Checks whether a member's WAL contains everything up to the given position: it is on the same timeline,
 * written in the same epoch, and at least as long. An epoch has only one writer, so the shorter WAL is a
 * prefix of the longer.
 *
 * @param history which epochs wrote the timelines up to that position. A member whose record contradicts this
 * history is not trusted.
 */
function hasWalUpTo(
  { position, timelines }: Candidate,
  { epoch, timeline, lsn }: EpochPosition,
  history: readonly TimelineEpoch[] = [],
): boolean {
  const isSameTimeline = position.epoch === epoch && position.timeline === timeline;
  return isSameTimeline && position.lsn >= lsn && areHistoriesConsistent(timelines, history);
}

function hasAllWalOf(candidate: Candidate, others: readonly Candidate[]): boolean {
  const [mostAdvanced] = [...others].sort(byBestSuccessor);
  return mostAdvanced !== undefined && hasWalUpTo(candidate, mostAdvanced.position, mostAdvanced.timelines);
}

/**
 * Checks whether a member has all WAL that the epoch's primary had at its appointment. The member must have
 * reached that position, either on the same timeline as written in the same epoch, or on the timeline that
 * branched off it. The previous primary has that WAL, unless it has lost data since.
 */
function hasEpochStartWal({ epoch, appointedAt, timelines }: EpochState, candidate: Candidate): boolean {
  if (appointedAt === null) return false;
  const onParentTimeline = { ...appointedAt, epoch: listedEpoch(timelines, appointedAt.timeline) ?? epoch };
  const onChildTimeline = { ...appointedAt, epoch, timeline: candidate.position.timeline };
  return [onParentTimeline, onChildTimeline].some((point) => hasWalUpTo(candidate, point, timelines));
}

/**
 * Returns the pledged members that are not synchronous standbys, but have all WAL that the epoch started
 * with. They matter only while rules of an earlier epoch still apply. Usually this is the previous primary,
 * which may come back before the new synchronous standbys have caught up.
 */
function nonSyncCandidatesWithStartWal(
  view: ClusterView,
  reign: EpochState,
  participantIds: readonly MemberId[],
): readonly Candidate[] {
  if (!reign.inheritedRules.some(({ isOfBefore }) => isOfBefore === true)) return [];
  return pledgedCandidates(view, reign, nonSyncMemberIds(view, participantIds)).filter((each) =>
    hasEpochStartWal(reign, each),
  );
}

function nonSyncMemberIds(view: ClusterView, participantIds: readonly MemberId[]): readonly MemberId[] {
  return stayingDataMembers(view.state)
    .map(({ id }) => id)
    .filter((id) => !participantIds.includes(id));
}

/**
 * Checks that two lists of timelines never name different epochs for the same timeline. If they do, the lists
 * belong to different WAL histories.
 */
function areHistoriesConsistent(one: readonly TimelineEpoch[], other: readonly TimelineEpoch[]): boolean {
  return one.every(({ timeline, epoch }) => {
    const otherEntry = other.find((each) => each.timeline === timeline);
    return otherEntry === undefined || otherEntry.epoch === epoch;
  });
}

/**
 * Returns those of the given members that have pledged, and whose data is trusted
 * (`cluster/failover/known-data.ts`).
 */
export function pledgedCandidates(
  view: ClusterView,
  reign: EpochState,
  ids: readonly MemberId[],
): readonly Candidate[] {
  return pledgedMembers(view, reign, ids).filter(
    ({ memberId }) => whyMemberDataUnknown(view, memberId) === null,
  );
}

function pledgedMembers(
  view: ClusterView,
  reign: EpochState,
  memberIds: readonly MemberId[],
): readonly Candidate[] {
  return memberIds.flatMap((memberId) => {
    const observation = view.observations.get(memberId);
    const member = memberById(view.state, memberId);
    if (observation === undefined || member === undefined || !hasRecentContact(view, memberId)) return [];
    const { postgres, promises } = observation.status;
    if (promises.pledgedEpoch < reign.epoch) return [];
    // A position is usable only if it is the end of that server's WAL: the server has replayed all WAL that
    // it had at its start, and its WAL receiver has exited after the pledge.
    if (postgres.kind !== "standby" || postgres.walReceiver !== null || postgres.isReplayingOwnWal) return [];
    if (postgres.systemIdentifier !== view.state.systemIdentifier) return [];
    const { timeline, receivedLsn, replayedLsn, damagedAtLsn } = postgres;
    const received = { epoch: epochOfTimeline(promises, timeline), timeline, lsn: receivedLsn };
    const position = { ...received, lsn: damagedAtLsn ?? receivedLsn };
    const replayLeftBytes = position.lsn - replayedLsn;
    const preference = preferenceOf(view, member);
    return [
      {
        ...preference,
        isInPreferredZone:
          preference.isInPreferredZone && replayLeftBytes <= ZONE_PREFERENCE_BACKLOG_BYTES_MAX,
        memberId,
        position,
        confirmed: damagedAtLsn === undefined ? null : received,
        timelines: withTimeline(promises, postgres.timeline),
        replayLeftBytes,
        isReplayUnproven: postgres.isReplayUnproven === true,
        isEligible:
          whyNeverPrimary(view.state.spec, member) === null ||
          // A switchover that would lose commits is undone by appointing the old primary again, whatever tags
          // that primary has.
          (isSwitchover(reign) && memberId === reign.primaryId) ||
          // A standby with a configured delay is still eligible while a rule names it: the delay is not in
          // effect yet, and a commit may depend on that standby.
          (!member.tags.isNoFailover && isNeededByEpoch(view.state, memberId)),
        whyUnfit: whyUnfitForSomeClients(view, observation.status),
        isPreferred: preferredIdOf(view, reign) === memberId,
        isUnwanted: reign.fence?.reason === "operator" && memberId === reign.primaryId,
        isLeaving: !shouldRun(member),
      },
    ];
  });
}

/**
 * Returns the member that is preferred among those with every commit: the named target, or an old primary
 * that is to be restarted first.
 */
function preferredIdOf(view: ClusterView, reign: EpochState): MemberId | null {
  return reign.fence?.preferredId ?? (shouldRestartPrimaryFirst(view, reign) ? reign.primaryId : null);
}

/** Sorts the best successor first. */
export function byBestSuccessor(a: Candidate, b: Candidate): number {
  return (
    compareWal(b.position, a.position) ||
    Number(a.isLeaving) - Number(b.isLeaving) ||
    Number(b.isPreferred) - Number(a.isPreferred) ||
    Number(a.isUnwanted) - Number(b.isUnwanted) ||
    byPreference(a, b) ||
    a.replayLeftBytes - b.replayLeftBytes ||
    (a.memberId < b.memberId ? -1 : 1)
  );
}

/**
 * The rule for asynchronous replication: there are no synchronous standbys, and the primary acknowledges
 * commits by itself while it holds a lease.
 */
export const LEASED_SYNC_STANDBYS: SyncStandbys = { standbyIds: [], k: 0, isLeased: true };

/**
 * Returns for how many standbys the next primary's commits wait at first. That is the smallest k of the
 * epoch's rules and the spec. A rule with a lease has no k, and is ignored.
 */
function nextRequiredStandbyCount({ state: { spec } }: ClusterView, reign: EpochState): number {
  const synchronousRules = commitRulesOf(reign).filter(({ isLeased }) => isLeased !== true);
  return Math.min(synchronousStandbysOf(spec), ...synchronousRules.map((rule) => rule.k));
}

/**
 * Returns the next primary's first synchronous standbys. They are the other pledged members, because those
 * are known to be running. An appointment never increases k. If there are too few members, commits wait with
 * `onQuorumLoss: block`, and k is reduced with `degrade`.
 */
function nextSyncStandbys(
  view: ClusterView,
  reign: EpochState,
  chosen: Candidate,
  candidates: readonly Candidate[],
): SyncStandbys {
  const { spec } = view.state;
  if (isLeasedSpec(spec)) return LEASED_SYNC_STANDBYS;
  const isOther = (id: MemberId) => id !== chosen.memberId;
  const k = nextRequiredStandbyCount(view, reign);
  const others = candidates.filter(({ memberId }) => isOther(memberId));
  const staying = others.filter(({ isLeaving }) => !isLeaving);
  // A member that is being removed still becomes a synchronous standby if too few others are available. Its
  // removal then has to wait, but commits do not.
  const acknowledgingIds = (staying.length >= k ? staying : others).map(({ memberId }) => memberId);
  const availableIds =
    acknowledgingIds.length >= k
      ? acknowledgingIds
      : [...acknowledgingIds, ...extraSyncStandbyIds(view, reign, chosen)];
  if (availableIds.length >= k) return { standbyIds: availableIds.sort(), k };
  // Members that have not pledged are never included. A standby whose member is cut off may still receive WAL
  // with old settings, and would acknowledge commits for an epoch that it does not know. If k is larger than
  // the set, commits wait until standbys that know the epoch have joined it.
  return { standbyIds: availableIds.sort(), k: mayDegradeQuorum(spec) ? availableIds.length : k };
}

/**
 * Returns the members that are not synchronous standbys, but have followed the old epoch and pledged, such as
 * a cascaded standby. They can acknowledge the next primary's commits immediately, when those commits would
 * otherwise have too few standbys to wait for.
 */
function extraSyncStandbyIds(view: ClusterView, reign: EpochState, chosen: Candidate): readonly MemberId[] {
  const { state } = view;
  const followerIds = nonSyncMemberIds(view, pledgeParticipantIds(view, reign)).filter((id) => {
    const member = memberById(state, id);
    return (
      member !== undefined && !isNeverSynchronous(state, member) && isNonSyncStandbyOfEpoch(view, reign, id)
    );
  });
  return pledgedCandidates(view, reign, followerIds)
    .filter(({ memberId, isLeaving }) => memberId !== chosen.memberId && !isLeaving)
    .map(({ memberId }) => memberId);
}
