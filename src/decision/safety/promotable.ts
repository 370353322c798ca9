/**
 * Decides which members may be promoted after an epoch was fenced, and with what proof. Only this file can
 * create the `Permit` that a successor needs, so ranking and waiting can only choose among those members.
 *
 * Each acknowledged commit was flushed by k of the synchronous standbys S. Once |S| − k + 1 of them have
 * pledged, the old primary can get no further commit acknowledged, and each acknowledged commit is on at
 * least one pledged standby (`quorum.ts`). An epoch has only one writer, so the pledged member with the most
 * WAL has all of those commits (F1). Under a lease no standby acknowledges commits, so nobody is permitted
 * until the old primary has stopped or its lease has expired (F6).
 */

import type { MemberId } from "../../base/ids.ts";
import { comparePositions, LSN_ZERO } from "../../base/lsn.ts";
import {
  type AcceptedLoss,
  commitRulesOf,
  type EpochState,
  hasPromotionPoint,
} from "../../cluster/safety/epoch-state.ts";
import { compareWal, type EpochPosition } from "../../cluster/safety/timelines.ts";
import { relateToHistory, type WalRelation } from "./lineage.ts";
import { hasEpochStartWal, hasWalUpTo, type Pledge } from "./pledges.ts";
import { areEnoughPledged, isLeasedEpoch, mayLackCommits } from "./quorum.ts";

/** Why a member may be promoted. Only `old-primary` and `quorum` promise every acknowledged commit. */
export type Proof =
  /** The member has all WAL of the old primary, which has stopped and pledged. */
  | { readonly kind: "old-primary" }
  /** The member has as much WAL as each of a set of pledged members that overlaps with every rule's k. */
  | { readonly kind: "quorum" }
  /** Commits were acknowledged under a lease, which is over. At least `lacksBytes` of WAL are lost. */
  | { readonly kind: "lease"; readonly lacksBytes: number }
  /** An operator has accepted the loss of what the member lacks, or has restored older data on it. */
  | { readonly kind: "accepted-loss" | "restore" };

/** The permission to promote a member. The private field keeps other code from imitating or altering one. */
class Permit<P extends Pledge> {
  readonly kind = "permit";
  readonly #pledge: P;
  readonly proof: Proof;

  constructor(pledge: P, proof: Proof) {
    this.#pledge = pledge;
    this.proof = proof;
  }

  get pledge(): P {
    return this.#pledge;
  }
}

export type { Permit };

/** A pledged member with known data. `isEligible` is false if its tags or its delay forbid a promotion. */
export type KnownPledge = Pledge & { readonly isEligible: boolean };

/** What the proof needs to know. Sites, restores and the spec appear only as these facts. */
export interface FailoverFacts {
  readonly reign: EpochState;
  /** The old primary's last record (`shutdownRecordOf`). Null unless it has stopped cleanly and pledged. */
  readonly shutdownRecord: EpochPosition | null;
  /** True if the old primary has stopped and pledged, or if no lease of it can still be valid. */
  readonly isLeaseOver: boolean;
  /** True if the old primary runs under a lease, be it only so that it serves no stale reads. */
  readonly needsLease: boolean;
  /** The highest LSN that the old primary was seen to have written, or 0. */
  readonly primaryLsn: number;
  /** How much of that WAL a successor under a lease may lack without an operator's consent. */
  readonly lagBytesMax: number;
  /** The member from which an operator has recovered the Raft group, and whose data is thereby accepted. */
  readonly recoveredFromId: MemberId | null;
  readonly acceptedLoss: AcceptedLoss | null;
  readonly nowWallMs: number;
}

/** What a set of pledges proves. */
export interface Tally<P extends KnownPledge> {
  readonly facts: FailoverFacts;
  /** The counted members, and a nominee that has their WAL. The member with the most WAL comes first. */
  readonly ranked: readonly P[];
  /** True if the pledges end the epoch, and the first of `ranked` has every commit that was promised. */
  readonly areAllCommitsFound: boolean;
  /** True if that does not rest on the old primary's own position alone. */
  readonly isProvenByStandbys: boolean;
  /** A member that has acknowledged WAL which none of `ranked` can replay. */
  readonly damaged: P | undefined;
  /** The members whose pledges are not counted yet, because they may have zeros in place of WAL. */
  readonly unverified: readonly P[];
}

/**
 * Counts pledges. Leaving one out is always safe.
 *
 * @param nominee a member whose pledge is not counted. It is ranked only if it has all WAL that matters.
 * @param breakTie orders members with equal WAL, and has no other effect.
 */
export function tallyPledges<P extends KnownPledge>(
  facts: FailoverFacts,
  counted: readonly P[],
  nominee: P | null,
  breakTie: (a: P, b: P) => number,
): Tally<P> {
  const { reign } = facts;
  const rank = (members: readonly P[]) =>
    members.toSorted((a, b) => compareWal(b.position, a.position) || breakTie(a, b));
  const isNomineeRanked =
    nominee !== null &&
    !counted.some(({ memberId }) => memberId === nominee.memberId) &&
    (hasShutdownRecord(facts, nominee) || hasAllWalOf(nominee, rank(counted)[0]));
  const ranked = rank(isNomineeRanked ? [...counted, nominee] : counted);
  const [mostAdvanced] = ranked;
  const isGuaranteed = areCommitsGuaranteed(reign);
  // Standbys may have received zeros in place of the WAL before `doubtedLsn`, and a restart makes a standby
  // forget all WAL beyond such damage. So until a standby has replayed up to that LSN, its pledge does not
  // show what it has acknowledged.
  const unverified = counted.filter((each) => isGuaranteed && hasUnverifiedWal(reign, each));
  const reliableIds = new Set(counted.flatMap((each) => (unverified.includes(each) ? [] : each.memberId)));
  const hasStartWal = counted.some((each) => hasEpochStartWal(reign, each));
  const isProvenByStandbys =
    areEnoughPledged(reign, reliableIds, facts.isLeaseOver, hasStartWal) ||
    ranked.some((each) => each.isEligible && hasShutdownRecord(facts, each));
  const damaged = isGuaranteed && mostAdvanced ? findUnreplayable(reign, counted, mostAdvanced) : undefined;
  const areAllCommitsFound =
    damaged === undefined &&
    ranked.some((each) => hasRequiredHistory(facts, each)) &&
    (isProvenByStandbys || reliableIds.has(reign.primaryId));
  return { facts, ranked, areAllCommitsFound, isProvenByStandbys, damaged, unverified };
}

/** The old primary may still acknowledge commits or serve reads under its lease. */
export interface LeaseObstacle {
  readonly kind: "lease";
}

/** A member with enough WAL has its permit, or something stands in the way. */
export type Verdict<P extends Pledge> =
  | Permit<P>
  /** The member must first replay WAL that may be zeros (`checking`), or all that it has received. */
  | { readonly kind: "checking" | "replaying"; readonly pledge: P }
  | { readonly kind: "too-far-behind"; readonly pledge: P; readonly lacksBytes: number };

/**
 * Judges the members that may be promoted without an operator, in the order of `ranked`. They have equal WAL
 * or the old primary's last record, so that no preference among them costs a commit.
 *
 * Invariant (F1): unless commits were acknowledged under a lease, a permit names a member that has every
 * acknowledged commit, and has shown that it can replay them (F23).
 */
export function promotableMembers<P extends KnownPledge>(
  tally: Tally<P>,
): readonly Verdict<P>[] | LeaseObstacle {
  const { facts, ranked, areAllCommitsFound } = tally;
  // Even if the old primary's commits are safe, it could serve stale reads until its lease expires.
  const mustAwaitLease = areAllCommitsFound ? facts.needsLease : isLeasedEpoch(facts.reign);
  if (mustAwaitLease && !facts.isLeaseOver) return { kind: "lease" };
  if (!areAllCommitsFound) return [];
  const suitable = ranked.filter(
    (each) =>
      each.isEligible &&
      hasRequiredHistory(facts, each) &&
      isOfUsableHistory(facts, each) &&
      (!areCommitsGuaranteed(facts.reign) || hasSameWal(each, ranked[0]) || hasShutdownRecord(facts, each)),
  );
  return suitable
    .filter((each) => hasSameWal(each, suitable[0]) || hasShutdownRecord(facts, each))
    .map((pledge) => judge(tally, pledge));
}

function judge<P extends KnownPledge>(tally: Tally<P>, pledge: P): Verdict<P> {
  const { reign, lagBytesMax } = tally.facts;
  // A promotion would silently stop at a damaged record, and the old primary, which has the WAL after that
  // record, would be rewound.
  if (isVerifyingWal(reign, pledge)) return { kind: "checking", pledge };
  const proof = proofOf(tally, pledge);
  // For the same reason, WAL that was only received promises nothing (F23).
  if (pledge.isReplayUnproven && (areCommitsGuaranteed(reign) || proof.kind === "old-primary"))
    return { kind: "replaying", pledge };
  // If the old primary came back from a snapshot, that snapshot is rewound after the promotion. So only an
  // operator may choose a standby that has less WAL than the snapshot.
  if (
    proof.kind === "lease" &&
    (proof.lacksBytes > lagBytesMax || pledge.position.lsn <= snapshotLsnOf(reign))
  )
    return { kind: "too-far-behind", pledge, lacksBytes: proof.lacksBytes };
  return new Permit(pledge, proof);
}

/** Returns the proof for a member that has the most WAL, once all commits are found. */
function proofOf<P extends KnownPledge>({ facts, ranked }: Tally<P>, pledge: P): Proof {
  const { reign } = facts;
  const oldPrimary = ranked.find(({ memberId }) => memberId === reign.primaryId);
  if (hasSameWal(pledge, oldPrimary) || hasShutdownRecord(facts, pledge)) return { kind: "old-primary" };
  if (!mayLackCommits(reign)) return { kind: "quorum" };
  // If the histories have diverged, the missing WAL is counted from the point of divergence.
  const relation = walRelationOf(reign, pledge);
  const sharedLsn = Math.min(pledge.position.lsn, relation.kind === "forked" ? relation.atLsn : Infinity);
  return { kind: "lease", lacksBytes: Math.max(0, leasedEndOf(facts) - sharedLsn) };
}

/**
 * Returns up to which LSN commits are known to have been acknowledged under a lease. A lease of an earlier epoch
 * ended where this epoch began, so WAL that a synchronous primary has written since is no loss.
 */
function leasedEndOf({ reign, primaryLsn }: FailoverFacts): number {
  const startLsn = reign.lineage?.ancestors.at(-1)?.endLsn ?? reign.appointedAt?.lsn ?? 0;
  const hasOwnLease = commitRulesOf(reign).some(({ isLeased, isOfBefore }) => isLeased && !isOfBefore);
  return hasOwnLease ? Math.max(startLsn, primaryLsn, snapshotLsnOf(reign)) : startLsn;
}

/**
 * Permits the member whose loss an operator has accepted. Null for any other member. Even this permit waits
 * for the lease: the operator has accepted the loss that was shown, and not the commits and reads that the old
 * primary would still serve meanwhile (F6).
 */
export function permitByConsent<P extends KnownPledge>(
  tally: Tally<P>,
  pledge: P,
): Permit<P> | LeaseObstacle | null {
  const { facts, ranked, areAllCommitsFound } = tally;
  if (!pledge.isEligible || !isLossAccepted(facts, pledge)) return null;
  if (facts.needsLease && !facts.isLeaseOver) return { kind: "lease" };
  const hasAllCommits = areAllCommitsFound && hasSameWal(pledge, ranked[0]);
  return new Permit(pledge, hasAllCommits ? proofOf(tally, pledge) : { kind: "accepted-loss" });
}

/** Permits a member with restored data, if an operator has accepted that data as the cluster's. Else null. */
export function permitForRestore<P extends Pledge>(
  facts: FailoverFacts,
  restored: P,
): Permit<P> | LeaseObstacle | null {
  if (!isLossAccepted(facts, restored)) return null;
  return facts.needsLease && !facts.isLeaseOver
    ? { kind: "lease" }
    : new Permit(restored, { kind: "restore" });
}

/**
 * Checks whether an operator's consent applies: it names this epoch and this member, the member has at least
 * the WAL that the operator was shown, and the consent has not expired.
 */
function isLossAccepted({ acceptedLoss, reign, nowWallMs }: FailoverFacts, pledge: Pledge): boolean {
  if (acceptedLoss?.epoch !== reign.epoch || acceptedLoss.memberId !== pledge.memberId) return false;
  return (
    comparePositions(pledge.position, acceptedLoss.position) >= 0 && nowWallMs <= acceptedLoss.expiresAtMs
  );
}

/** Checks whether any rule promises that its commits survive, which a rule with a lease does not. */
function areCommitsGuaranteed(reign: EpochState): boolean {
  return commitRulesOf(reign).some((rule) => rule.isLeased !== true);
}

function hasSameWal(one: Pledge, other: Pledge | undefined): boolean {
  return other !== undefined && compareWal(one.position, other.position) === 0;
}

/** Checks whether a member has all WAL of another one, in the same history. False if there is no other one. */
export function hasAllWalOf(one: Pledge, other: Pledge | undefined): boolean {
  return other !== undefined && hasWalUpTo(one, other.position, other.timelines);
}

/** Checks whether the member has the last record of an old primary that has stopped cleanly. */
export function hasShutdownRecord({ shutdownRecord }: FailoverFacts, pledge: Pledge): boolean {
  return shutdownRecord !== null && hasWalUpTo(pledge, shutdownRecord);
}

/** Checks whether the member has the WAL with which this cluster took over from a site or a restore. */
export function hasRequiredHistory({ reign, recoveredFromId }: FailoverFacts, pledge: Pledge): boolean {
  return hasPromotionPoint(reign, pledge.position) || pledge.memberId === recoveredFromId;
}

/**
 * Checks whether the member's position may be compared with others. Where all rules guarantee commits, every epoch began
 * with all of them. Under a lease it did not, so a member with another history may lack them at any position.
 */
export function isOfUsableHistory({ reign }: FailoverFacts, pledge: Pledge): boolean {
  return !mayLackCommits(reign) || walRelationOf(reign, pledge).kind !== "alien";
}

function hasUnverifiedWal(
  { doubtedLsn = LSN_ZERO }: EpochState,
  { position, replayLeftBytes }: Pledge,
): boolean {
  return position.lsn - replayLeftBytes < doubtedLsn;
}

/** Checks whether the member has received all WAL that may be zeros, and has yet to replay it. */
export function isVerifyingWal(reign: EpochState, pledge: Pledge): boolean {
  return hasUnverifiedWal(reign, pledge) && pledge.position.lsn >= (reign.doubtedLsn ?? 0);
}

/**
 * Returns a pledged member that has acknowledged WAL which not even the most advanced member can replay.
 * Undefined if there is none.
 */
function findUnreplayable<P extends Pledge>(
  reign: EpochState,
  pledged: readonly P[],
  mostAdvanced: P,
): P | undefined {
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
 * Returns the LSN of the primary's last clean shutdown, if the epoch was fenced because the primary's data is
 * a snapshot. Otherwise returns -1, which is before all WAL.
 */
function snapshotLsnOf({ fence, resume }: EpochState): number {
  return fence?.reason === "primary-set-back" ? (resume?.fromLsn ?? -1) : -1;
}

/**
 * Returns how a member's WAL relates to this epoch's history. Under a lease, any member that lacks little
 * WAL may be promoted. But a member whose timelines only have the same numbers lacks everything since the
 * histories diverged, however high its LSN is.
 */
function walRelationOf(reign: EpochState, { position, promises }: Pledge): WalRelation {
  return relateToHistory({ timeline: position.timeline, replayedLsn: position.lsn, promises }, reign);
}
