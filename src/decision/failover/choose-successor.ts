/**
 * Chooses the next primary after an *epoch*, one primary's term of office, was fenced
 * (`roadmap/0002-failover.md`).
 *
 * `safety/promotable.ts` says which members may be promoted. This file only takes the preferred one of them,
 * or waits for a better one, or explains why there is none.
 */

import { assert } from "../../base/assert.ts";
import type { MemberId } from "../../base/ids.ts";
import { RESTORE_LOSS_TEXT } from "../../cluster/backup/restore.ts";
import { awaitsRewindOfLostWal } from "../../cluster/failover/lost-commits.ts";
import type { PostgresStatus } from "../../cluster/observation.ts";
import { ACCEPTED_LOSS_TEXT, type EpochState, type SyncStandbys } from "../../cluster/safety/epoch-state.ts";
import { nextUnusedEpoch } from "../../cluster/safety/epoch-transitions.ts";
import { compareWal, type TimelineEpoch } from "../../cluster/safety/timelines.ts";
import { isRecoveredFromMember } from "../../cluster/site/promotion-point.ts";
import { type ClusterView, hasRecentContact } from "../cluster-view.ts";
import { hasEpochStartWal, hasPrimaryStopped } from "../safety/pledges.ts";
import {
  type FailoverFacts,
  hasAllWalOf,
  hasRequiredHistory,
  hasShutdownRecord,
  isVerifyingWal,
  type Permit,
  permitByConsent,
  permitForRestore,
  promotableMembers,
  type Tally,
  tallyPledges,
} from "../safety/promotable.ts";
import { mayLackCommits, needsLease } from "../safety/quorum.ts";
import {
  byBestSuccessor,
  type Candidate,
  cleanShutdownPosition,
  describePassedOver,
  isNonSyncStandbyOfEpoch,
  isSwitchover,
  nonSyncMemberIds,
  pledgedCandidates,
  pledgedMembers,
  pledgeParticipantIds,
  preferredIdOf,
  ZONE_PREFERENCE_BACKLOG_BYTES_MAX,
} from "./candidate.ts";
import { nextSyncStandbys, spareStandbyIds, wouldLackStandbys } from "./first-rule.ts";
import {
  awaitRecoveringStandbys,
  awaitSpareStandby,
  decideGracePeriod,
  type GracePeriod,
  PLEDGE_WAIT_MS_MAX,
} from "./grace-periods.ts";
import {
  allPledgedCandidates,
  isConsentOutdated,
  type LossyPromotionOption,
  offerLoss,
} from "./offer-loss.ts";
import { knownPrimaryLsn } from "./primary-position.ts";
import { waitForPrimaryUntilMs } from "./recovering.ts";
import { describeSnapshotDoubt } from "./snapshot-doubt.ts";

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
  | GracePeriod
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
  | {
      readonly kind: "too-far-behind";
      readonly memberId: MemberId;
      readonly lacksBytes: number;
      readonly offer: LossyPromotionOption | null;
    }
  | {
      readonly kind: "chosen";
      readonly memberId: MemberId;
      /** The appointment is made from this permit, which has the member's position and the proof. */
      readonly permit: Permit<Candidate>;
      readonly timelines: readonly TimelineEpoch[];
      readonly cohort: SyncStandbys;
      readonly passedOver: readonly { readonly memberId: MemberId; readonly reason: string }[];
      /** A description of what may be lost. Null if no acknowledged commit is lost. */
      readonly loss: string | null;
    };

/** Chooses the successor of a fenced epoch, or returns what the choice is waiting for. */
export function chooseSuccessor(view: ClusterView, reign: EpochState): Succession {
  assert(reign.fence !== null, "a successor is chosen for a fenced reign only");
  const facts = failoverFactsOf(view, reign);
  const restore = chooseRestored(view, facts);
  if (restore !== null) return restore;
  const participantIds = pledgeParticipantIds(view, reign);
  const isPrimaryDamaged = pledgedMembers(view, reign, [reign.primaryId])[0]?.confirmed != null;
  if ((view.wasReplayAwaited === true || isPrimaryDamaged) && !mayLackCommits(reign)) {
    // While a standby replays, the failed primary may start again and pledge. Its unacknowledged tail would
    // make it the successor, with the fault for which it is being replaced. A gap that a power cut has left in
    // that tail would hold the failover. So the old primary is left out for as long as the standbys' pledges
    // prove a choice.
    const standbyIds = participantIds.filter((id) => id !== reign.primaryId);
    const choice = chooseByPledges(view, facts, standbyIds);
    const isProven = choice.kind === "chosen" && choice.permit.proof.kind !== "accepted-loss";
    if (isProven || choice.kind === "replaying") return choice;
  }
  return chooseByPledges(view, facts, participantIds);
}

function failoverFactsOf(view: ClusterView, reign: EpochState): FailoverFacts {
  const { state, nowWallMs } = view;
  const { durability } = state.spec;
  return {
    reign,
    shutdownRecord: cleanShutdownPosition(view, reign),
    isLeaseOver: hasPrimaryStopped(view, reign) || view.nowMs >= view.leaseUntilMs,
    needsLease: needsLease({ spec: state.spec, reign }),
    primaryLsn: knownPrimaryLsn(view, reign),
    // After a change to `quorum` the lease stays in force for a while, and nobody has agreed to a loss any more.
    lagBytesMax: durability.mode === "async" ? durability.maxLagBytes : 0,
    recoveredFromId: state.members.find(({ id }) => isRecoveredFromMember(state, id))?.id ?? null,
    acceptedLoss: state.acceptedLoss ?? null,
    nowWallMs,
  };
}

/** Does the work of `chooseSuccessor`, and counts only the pledges of the participants in `countedIds`. */
function chooseByPledges(
  view: ClusterView,
  facts: FailoverFacts,
  countedIds: readonly MemberId[],
): Succession {
  const { reign } = facts;
  const participantIds = pledgeParticipantIds(view, reign);
  const pledged = pledgedCandidates(view, reign, countedIds);
  const unrewound = pledged.filter((each) => awaitsRewindOfLostWal(view.state, each.memberId, each.position));
  const counted = [
    ...pledged.filter((each) => !unrewound.includes(each)),
    ...nonSyncCandidatesWithStartWal(view, reign, participantIds),
  ];
  const nominee =
    preferredIdOf(view, reign) === null
      ? bestSpareStandby(view, reign, counted)
      : namedNonSyncTarget(view, reign);
  const tally = tallyPledges(facts, counted, nominee, byBestSuccessor);
  const { ranked } = tally;
  // An operator can also promote a member whose pledge is not counted, by accepting the loss of what it lacks.
  const offerable = allPledgedCandidates(view, reign);
  const leaseWait = { kind: "lease", untilMs: view.leaseUntilMs } as const;
  const offer = offerLoss(view, facts, offerable);
  const [consent] = isConsentOutdated(facts.acceptedLoss, offer)
    ? []
    : offerable.flatMap((candidate) => permitByConsent(tally, candidate) ?? []);
  if (consent?.kind === "lease") return leaseWait;
  if (consent !== undefined)
    return {
      ...choose(view, reign, consent, ranked),
      passedOver: describePassedOver(view, consent.pledge, offerable),
    };
  const verdicts = promotableMembers(tally);
  if ("kind" in verdicts) return leaseWait;
  const pledgedIds = new Set(counted.map(({ memberId }) => memberId));
  const missing = participantIds.filter((id) => !pledgedIds.has(id));
  const [mostAdvanced] = ranked;
  if (!tally.areAllCommitsFound || mostAdvanced === undefined)
    return explainMissingCommits(tally, offerable, offer, missing);

  const gracePeriod =
    decideGracePeriod(view, reign, pledgedIds) ??
    awaitSpareStandby(view, reign, mostAdvanced, ranked) ??
    (tally.isProvenByStandbys ? null : awaitRecoveringStandbys(view, reign)) ??
    (ranked.some((each) => each.isEligible && hasShutdownRecord(facts, each))
      ? null
      : awaitOldPrimary(view, reign, offer));
  if (gracePeriod !== null) return gracePeriod;
  // A member that the fence names as its target is acceptable despite its known defects.
  const acceptable = verdicts.find(
    ({ pledge }) =>
      pledge.memberId === reign.fence?.preferredId || !(pledge.isUnfit || pledge.refusesAllApplications),
  );
  const verdict = acceptable ?? verdicts[0];
  if (verdict === undefined)
    return mostAdvanced.isEligible && offer !== null
      ? { kind: "diverged", offer }
      : { kind: "blocked", byId: mostAdvanced.memberId, offer };
  const waitForFitMember = acceptable === undefined ? awaitFitMember(view, verdict.pledge, missing) : null;
  if (waitForFitMember !== null) return waitForFitMember;
  const { memberId } = verdict.pledge;
  switch (verdict.kind) {
    case "permit":
      return choose(view, reign, verdict, ranked);
    case "checking":
      return { kind: "checking", memberId, offer };
    // No loss is offered meanwhile, because its size is not known, and it would take no less time.
    case "replaying":
      return { kind: "replaying", memberId };
    case "too-far-behind":
      return { kind: "too-far-behind", memberId, lacksBytes: verdict.lacksBytes, offer };
  }
}

/** Returns why the pledges do not show yet which member has every commit. */
function explainMissingCommits(
  { facts, damaged, unverified }: Tally<Candidate>,
  offerable: readonly Candidate[],
  offer: LossyPromotionOption | null,
  missing: readonly MemberId[],
): Succession {
  const lacksRestoredData =
    facts.reign.tookOverAt?.isRestored === true && !offerable.some((each) => hasRequiredHistory(facts, each));
  if (lacksRestoredData && offerable.length > 0) return { kind: "unrestored", offer };
  const verifying = unverified.find((each) => isVerifyingWal(facts.reign, each));
  if (damaged === undefined && verifying !== undefined)
    return { kind: "checking", memberId: verifying.memberId, offer };
  const suspect = damaged ?? unverified[0];
  if (suspect !== undefined) return { kind: "damaged", byId: suspect.memberId, offer };
  const excluded = offerable.find(({ isEligible }) => !isEligible);
  return offer === null && excluded !== undefined
    ? { kind: "excluded", byId: excluded.memberId, missing }
    : { kind: "waiting", missing, offer };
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
  missing: readonly MemberId[],
): Succession | null {
  const untilMs = (view.fenceSinceMs ?? view.nowMs) + FIT_MEMBER_WAIT_MS_MAX;
  const canAnotherPledge = view.nowMs < untilMs && missing.length > 0;
  return canAnotherPledge && why !== null ? { kind: "unfit", memberId, why, untilMs } : null;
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
 * Chooses the member whose restored, older data an operator has accepted as the cluster's data. The other
 * members first get a short time to pledge, because whatever the old primary still acknowledges is lost too.
 * Returns null if there is no such member.
 */
function chooseRestored(view: ClusterView, facts: FailoverFacts): Succession | null {
  const { reign, acceptedLoss } = facts;
  if (acceptedLoss === null || view.observations.get(acceptedLoss.memberId)?.status.isRestored !== true)
    return null;
  const [restored] = pledgedMembers(view, reign, [acceptedLoss.memberId]);
  const permit = restored === undefined ? null : permitForRestore(facts, restored);
  if (permit === null) return null;
  if (permit.kind === "lease") return { kind: "lease", untilMs: view.leaseUntilMs };
  const untilMs = (view.fenceSinceMs ?? view.nowMs) + PLEDGE_WAIT_MS_MAX;
  if (!hasPrimaryStopped(view, reign) && view.nowMs < untilMs)
    return { kind: "patience", reason: "standbys-pledging", untilMs };
  // The last timeline of the restored data is attributed to the new epoch. That distinguishes it from a
  // timeline with the same number in another host's restored backup, which an operator has accepted before or
  // will accept later.
  const { position, timelines } = permit.pledge;
  const lastTimeline = { timeline: position.timeline, epoch: nextUnusedEpoch(view.state, reign.epoch) };
  // The restored member is passed as the only candidate. All others have to be cloned first, and become
  // synchronous standbys once they stream.
  return {
    ...choose(view, reign, permit, [permit.pledge]),
    timelines: [...timelines.slice(0, -1), lastTimeline],
  };
}

function choose(
  view: ClusterView,
  reign: EpochState,
  permit: Permit<Candidate>,
  candidates: readonly Candidate[],
): Extract<Succession, { kind: "chosen" }> {
  return {
    kind: "chosen",
    memberId: permit.pledge.memberId,
    permit,
    timelines: permit.pledge.timelines,
    cohort: nextSyncStandbys(view, reign, permit.pledge, candidates),
    passedOver: describePassedOver(view, permit.pledge, candidates),
    loss: describeLoss(view, reign, permit, candidates),
  };
}

function describeLoss(
  view: ClusterView,
  reign: EpochState,
  { proof, pledge }: Permit<Candidate>,
  candidates: readonly Candidate[],
): string | null {
  switch (proof.kind) {
    case "old-primary":
      return describeSnapshotDoubt(view, reign, pledge, candidates);
    case "quorum":
      return describeAsyncCommitLoss(
        view.primariesSeen?.find(({ epoch }) => epoch === reign.epoch)?.status.postgres,
      );
    case "lease":
      return proof.lacksBytes === 0
        ? "asynchronous replication: the old primary's latest commits may be lost"
        : `asynchronous replication: at least ${proof.lacksBytes} bytes of the old primary's WAL are lost`;
    case "accepted-loss":
      return ACCEPTED_LOSS_TEXT;
    case "restore":
      return RESTORE_LOSS_TEXT;
  }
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
 * Returns the best pledged standby outside the rules, if it would be the better primary. With `acrossZones`, such
 * standbys are those in the old primary's zone. One is better in two cases:
 * - It is in the preferred zone.
 * - It has more WAL than every synchronous standby, and commits would wait for its rewind if one of those took over.
 */
function bestSpareStandby(
  view: ClusterView,
  reign: EpochState,
  quorumCandidates: readonly Candidate[],
): Candidate | null {
  const [mostAdvanced] = quorumCandidates.toSorted(byBestSuccessor);
  if (mostAdvanced === undefined) return null;
  const lacksStandbys = wouldLackStandbys(view, reign, mostAdvanced, quorumCandidates);
  // While the old primary's host is up, its server will return, and may confirm commits before a long replay ends.
  const mayPrimaryReturn = hasRecentContact(view, reign.primaryId);
  const backlogBytesMax = mayPrimaryReturn ? ZONE_PREFERENCE_BACKLOG_BYTES_MAX : Infinity;
  const isNeeded = ({ position, replayLeftBytes }: Candidate) =>
    lacksStandbys && compareWal(position, mostAdvanced.position) > 0 && replayLeftBytes <= backlogBytesMax;
  // This standby may win by its WAL position alone, so it must have no known defect.
  const [best = null] = pledgedCandidates(view, reign, spareStandbyIds(view, reign))
    .filter((each) => each.isInPreferredZone || isNeeded(each))
    .filter((each) => each.isEligible && !each.isLeaving && !each.isUnfit && each.confirmed === null)
    .filter((each) => !each.isDamaged && !each.isHostNameUnresolved)
    .filter((each) => !each.hasOtherCollation && !each.lacksSocket && hasAllWalOf(each, mostAdvanced))
    .toSorted(byBestSuccessor);
  return best;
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
