/**
 * Chooses the next primary: the most advanced of the pledged members. Among equals: one that is not being removed, then the named
 * target, then another than the primary that an operator wants replaced, then by the operators' preference
 * (`preference.ts`), then the one with the least WAL left to replay.
 */

import { assert } from "../../base/assert.ts";
import type { MemberId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import { RESTORED_LOSS } from "../../cluster/backup/restore.ts";
import { isLossAccepted } from "../../cluster/failover/apply-policy.ts";
import { followingEpoch } from "../../cluster/failover/following-epoch.ts";
import { doubtOfMember } from "../../cluster/failover/known-data.ts";
import { isNeverSynchronous } from "../../cluster/failover/outside-cohort.ts";
import { patienceOf } from "../../cluster/failover/patience.ts";
import { byPreference, preferenceOf } from "../../cluster/failover/preference.ts";
import type { TimelineEpoch } from "../../cluster/failover/timelines.ts";
import {
  compareWal,
  type EpochPosition,
  epochOfTimeline,
  listedEpoch,
  withTimeline,
} from "../../cluster/failover/timelines.ts";
import { shouldRun } from "../../cluster/member.ts";
import type { PostgresStatus } from "../../cluster/observation.ts";
import { whyNeverPrimary } from "../../cluster/replication/delays.ts";
import { hasTakeoverPoint, isRecoveredWith } from "../../cluster/site/takeover-point.ts";
import {
  failoverOf,
  isLeased as isLeasedSpec,
  mayDegrade,
  synchronousStandbysOf,
} from "../../cluster/spec/spec.ts";
import { type Cohort, isNamedByReign, memberById, type Reign, rulesOf } from "../../cluster/state.ts";
import { whyUnfit } from "../../cluster/status/fitness.ts";
import { type ClusterView, heardStandby, isHeard, stayingDataMembers } from "../cluster-view.ts";
import { type Candidate, whyNot, ZONE_REPLAY_BYTES_MAX } from "./candidate.ts";
import { type Relation, relate } from "./lineage.ts";
import { areEnoughPledged, isLeasedReign, mayLackCommits, needsLease } from "./quorum.ts";
import { primaryAwaitedUntilMs, standbysAwaitedUntilMs } from "./recovering.ts";
import { isRestartFirst } from "./restart-first.ts";

export type Succession =
  /** There are not enough pledges, or not every commit can be found yet. Pledges of `missing` could help. */
  | { readonly kind: "waiting"; readonly missing: readonly MemberId[]; readonly offer: LossOffer | null }
  /** The old primary may hold a lease until then. */
  | { readonly kind: "lease"; readonly untilMs: number }
  /** The old primary, or a standby that is about to pledge, gets time to do so. */
  | {
      readonly kind: "patience";
      readonly reason: "primary-restarting" | "standbys-pledging" | "standbys-recovering";
      readonly untilMs: number;
    }
  /** The primary was stopped for a switchover, has commits that no standby has received, and is on its way back. */
  | { readonly kind: "undoing"; readonly untilMs: number; readonly offer: LossOffer }
  /** All that have pledged have the data that a restore replaced. */
  | { readonly kind: "unrestored"; readonly offer: LossOffer | null }
  /** This standby has, or may have, confirmed WAL that it cannot replay, and nobody who has pledged can. */
  | { readonly kind: "damaged"; readonly byId: MemberId; readonly offer: LossOffer | null }
  /** A member that the choice rests on has not yet replayed the WAL that may be damaged. */
  | { readonly kind: "checking"; readonly memberId: MemberId; readonly offer: LossOffer | null }
  /** As `waiting`, and of those that have pledged nobody may be promoted, not even with a loss. */
  | { readonly kind: "excluded"; readonly byId: MemberId; readonly missing: readonly MemberId[] }
  /** The only member with every commit may not be promoted. */
  | { readonly kind: "blocked"; readonly byId: MemberId; readonly offer: LossOffer | null }
  /** Some applications would not work on the only member that could be appointed, so a fit one gets time to pledge. */
  | { readonly kind: "unfit"; readonly memberId: MemberId; readonly why: string; readonly untilMs: number }
  /** Under a lease: whoever may be promoted has WAL of another history, with timelines of the same numbers. */
  | { readonly kind: "diverged"; readonly offer: LossOffer }
  /** Under a lease: the most advanced member lacks more than may be lost without a confirmation. */
  | { readonly kind: "too-far-behind"; readonly lacksBytes: number; readonly offer: LossOffer }
  | {
      readonly kind: "chosen";
      readonly memberId: MemberId;
      readonly position: EpochPosition;
      readonly timelines: readonly TimelineEpoch[];
      readonly cohort: Cohort;
      readonly passedOver: readonly { readonly memberId: MemberId; readonly reason: string }[];
      /** What may be lost, in words. Null: no acknowledged commit. */
      readonly loss: string | null;
    };

/** The member that an operator could have appointed nevertheless, by accepting the loss of what it lacks. */
export interface LossOffer {
  readonly memberId: MemberId;
  readonly position: EpochPosition;
}

/**
 * Chooses the successor of a fenced epoch, or says what is missing.
 *
 * WAL is ordered as Raft orders logs: by the epoch that wrote it, then by length.
 *
 * Invariant (F1): the chosen member has at least as much WAL as every member of a set that overlaps with each set that can have
 * acknowledged a commit. Or it has as much as the old primary itself, which has stopped and pledged. Or the epoch had a lease, or an
 * operator accepted a loss, and `loss` says so. This also holds for a target outside every cohort: its WAL begins with all that such a
 * member has (`namedOutsider`).
 */
export function chooseSuccessor(view: ClusterView, reign: Reign): Succession {
  assert(reign.fence !== null, "a successor is chosen for a fenced reign only");
  const restored = acceptedRestore(view, reign);
  if (restored !== null) return succeedRestored(view, reign, restored);
  const asked = participants(view, reign);
  const inside = [...pledgedCandidates(view, reign, asked), ...fromBefore(view, reign, asked)];
  const pledged = new Set(inside.map(({ memberId }) => memberId));
  const last = cleanEnd(view, reign);
  const hasEnd = (candidate: Candidate) => last !== null && covers(candidate, last);
  const outsider =
    preferredOf(view, reign) === null ? outsiderInZone(view, reign, inside) : namedOutsider(view, reign);
  const isCounted = outsider === null || pledged.has(outsider.memberId);
  const mayWin = !isCounted && (hasEnd(outsider) || hasAllOf(outsider, inside));
  const candidates = mayWin ? [...inside, outsider] : inside;
  const ranked = [...candidates].sort(byMerit);
  // If the rules leave nobody to appoint, an operator can still accept what other members lack.
  const spare =
    offerOf(ranked) !== null ? [] : [...pledgedCandidates(view, reign, outsiders(view, asked))].sort(byMerit);
  const offered = [...ranked, ...spare];
  const taken = offered.find(
    (candidate) => candidate.isEligible && isLossAccepted(view.state, candidate, view.nowWallMs),
  );
  const isLeased = isLeasedReign(reign);
  const isLeaseOver = hasPrimaryStopped(view, reign) || view.nowMs >= view.leaseUntilMs;
  const [furthest] = ranked;
  const hasSuccessorWithEnd = ranked.some((candidate) => hasEnd(candidate) && candidate.isEligible);
  // Under a lease alone no commit was promised to survive. Every other rule must be kept.
  const isPromised = rulesOf(reign).some((rule) => rule.isLeased !== true);
  const doubtedLsn = reign.doubtedLsn ?? 0;
  const isUnchecked = ({ position, replayLeftBytes }: Candidate) =>
    position.lsn - replayLeftBytes < doubtedLsn;
  const isChecking = (each: Candidate) => isUnchecked(each) && each.position.lsn >= doubtedLsn;
  // A restart makes a standby forget all WAL beyond damage, so until it has replayed past the doubt its pledge does not show what it has acknowledged.
  const forgetful = isPromised ? inside.filter(isUnchecked) : [];
  const telling = pledged.difference(new Set(forgetful.map(({ memberId }) => memberId)));
  const isShownByStandbys =
    areEnoughPledged(
      reign,
      telling,
      isLeaseOver,
      inside.some((each) => hasBeginning(reign, each)),
    ) || hasSuccessorWithEnd;
  const hasInherited = ({ memberId, position }: Candidate) =>
    hasTakeoverPoint(reign, position) || isRecoveredWith(view.state, memberId);
  const damaged = isPromised && furthest !== undefined ? withUnreadWal(reign, inside, furthest) : undefined;
  const isDiscovered =
    furthest !== undefined &&
    damaged === undefined &&
    ranked.some(hasInherited) &&
    (isShownByStandbys || telling.has(reign.primaryId));
  if (!isDiscovered) {
    // An operator accepted the loss that was shown, not what the old primary acknowledges or answers meanwhile (F6).
    const isWaitedFor = isLeased || (taken !== undefined && needsLease(view.state));
    if (isWaitedFor && !isLeaseOver) return { kind: "lease", untilMs: view.leaseUntilMs };
    if (taken !== undefined) return choose(view, reign, taken, offered, ACCEPTED_LOSS);
    const missing = asked.filter((id) => !pledged.has(id));
    const offer = offerOf(offered);
    if (reign.tookOverAt?.isRestored === true && offered.length > 0 && !offered.some(hasInherited))
      return { kind: "unrestored", offer };
    const checking = damaged === undefined ? forgetful.find(isChecking) : undefined;
    if (checking !== undefined) return { kind: "checking", memberId: checking.memberId, offer };
    const doubted = damaged ?? forgetful[0];
    if (doubted !== undefined) return { kind: "damaged", byId: doubted.memberId, offer };
    const [excluded] = offered.filter(({ isEligible }) => !isEligible);
    if (offer === null && excluded !== undefined)
      return { kind: "excluded", byId: excluded.memberId, missing };
    return { kind: "waiting", missing, offer };
  }
  // Its commits are safe, but its readers would get old data once there is another primary.
  if (needsLease(view.state) && !isLeaseOver) return { kind: "lease", untilMs: view.leaseUntilMs };
  const patience =
    givePatience(view, reign, pledged, isLeased) ??
    (isShownByStandbys ? null : awaitStandbys(view, reign)) ??
    (hasSuccessorWithEnd ? null : awaitPrimary(view, reign, offerOf(offered)));
  if (patience !== null && taken === undefined) return patience;

  const holdsEverything = ({ position }: Candidate) => compareWal(position, furthest.position) === 0;
  const able = ranked.filter(
    (each) =>
      each.isEligible &&
      hasInherited(each) &&
      (isPromised ? holdsEverything(each) || hasEnd(each) : relationOf(view, reign, each).kind !== "alien"),
  );
  // What a member is passed over for must cost no commits, also where none were promised.
  const isAsGood = (each: Candidate) =>
    hasEnd(each) || compareWal(each.position, (able[0] ?? each).position) === 0;
  const best = able.filter(isAsGood);
  // Whoever names a member overrides what is known against it.
  const isWanted = (each: Candidate) =>
    each.memberId === reign.fence?.preferredId || !(each.isUnfit || each.refusesAll);
  const chosen = taken ?? best.find(isWanted) ?? best[0];
  if (chosen === undefined) {
    const offer = offerOf(offered);
    return furthest.isEligible && offer !== null
      ? { kind: "diverged", offer }
      : { kind: "blocked", byId: furthest.memberId, offer };
  }
  const forFit = chosen === taken || isWanted(chosen) ? null : awaitFit(view, chosen, pledged, asked);
  if (forFit !== null) return forFit;
  // A promotion would end at a damaged record without a word, and the old primary, which has what follows, would be rewound.
  if (isChecking(chosen) && chosen !== taken)
    return { kind: "checking", memberId: chosen.memberId, offer: offerOf(offered) };
  if (chosen === taken && !holdsEverything(chosen))
    return choose(view, reign, chosen, offered, ACCEPTED_LOSS);
  const endsAsPrimary = inside.some(
    ({ memberId, position }) => memberId === reign.primaryId && compareWal(position, chosen.position) === 0,
  );
  if (endsAsPrimary || hasEnd(chosen)) return choose(view, reign, chosen, candidates, null);
  const lastSeen = view.primariesSeen?.find(({ epoch }) => epoch === reign.epoch)?.status.postgres;
  if (!mayLackCommits(reign)) return choose(view, reign, chosen, candidates, unguardedLoss(lastSeen));
  const lacksBytes = lackOf(view, reign, chosen);
  // The primary's snapshot is rewound after the promotion, so only an operator may choose a standby that has less.
  const isBehindSnapshot = chosen.position.lsn <= snapshotLsnOf(reign);
  if ((lacksBytes > lackAllowed(view) || isBehindSnapshot) && chosen !== taken)
    return {
      kind: "too-far-behind",
      lacksBytes,
      offer: { memberId: chosen.memberId, position: chosen.position },
    };
  return choose(view, reign, chosen, candidates, leaseLoss(lacksBytes));
}

/** The pledged member that has confirmed WAL which not even the furthest one can replay. Undefined: there is none. */
function withUnreadWal(
  reign: Reign,
  pledged: readonly Candidate[],
  furthest: Candidate,
): Candidate | undefined {
  const former = pledged.find(
    ({ memberId, position }) => memberId === reign.primaryId && position.lsn >= (reign.doubtedLsn ?? 0),
  );
  return pledged.find(({ confirmed, position }) => {
    // If the old primary has got beyond the damage, its own WAL is whole. What the standby has beyond that is part of a torn record.
    const isPassed = former !== undefined && compareWal(former.position, position) > 0;
    return confirmed !== null && !isPassed && compareWal(confirmed, furthest.position) > 0;
  });
}

/** For so long all databases stay without a primary for the sake of one. A crashed primary is back within this time. */
export const FIT_MS_MAX = 5_000;

/** Null: the unfit member is appointed, because nobody else can come, or nobody has. */
function awaitFit(
  view: ClusterView,
  { memberId, whyUnfit: why }: Candidate,
  pledged: ReadonlySet<MemberId>,
  asked: readonly MemberId[],
): Succession | null {
  const untilMs = (view.fenceSinceMs ?? view.nowMs) + FIT_MS_MAX;
  const mayCome = view.nowMs < untilMs && asked.some((id) => !pledged.has(id));
  return mayCome && why !== null ? { kind: "unfit", memberId, why, untilMs } : null;
}

function isPlanned({ fence }: Reign): boolean {
  return fence?.reason === "switchover";
}

/** The old primary's word would stand alone. */
function awaitStandbys(view: ClusterView, reign: Reign): Succession | null {
  const untilMs = standbysAwaitedUntilMs(view, reign);
  return view.nowMs < untilMs ? { kind: "patience", reason: "standbys-recovering", untilMs } : null;
}

/** No standby that may be promoted has the old primary's last record. In a switchover that primary has not failed, so nothing has to be lost. */
function awaitPrimary(view: ClusterView, reign: Reign, offer: LossOffer | null): Succession | null {
  if (!isPlanned(reign) || !mayLackCommits(reign) || offer === null) return null;
  const untilMs = primaryAwaitedUntilMs(view, reign);
  return view.nowMs < untilMs ? { kind: "undoing", untilMs, offer } : null;
}

/** Data of an earlier time, of which a person said that it counts from now on. */
function acceptedRestore(view: ClusterView, reign: Reign): Candidate | null {
  const memberId = view.state.acceptedLoss?.memberId;
  if (memberId === undefined || view.observations.get(memberId)?.status.isRestored !== true) return null;
  const [candidate = null] = pledgedMembers(view, reign, [memberId]);
  return candidate !== null && isLossAccepted(view.state, candidate, view.nowWallMs) ? candidate : null;
}

/** The others get a moment to pledge: whatever the old primary acknowledges after that is lost, too. */
function succeedRestored(view: ClusterView, reign: Reign, restored: Candidate): Succession {
  const others = pledgedCandidates(view, reign, participants(view, reign));
  const isOver =
    hasPrimaryStopped(view, reign) || others.some(({ memberId }) => memberId === reign.primaryId);
  if (!isOver && (isLeasedReign(reign) || needsLease(view.state)) && view.nowMs < view.leaseUntilMs)
    return { kind: "lease", untilMs: view.leaseUntilMs };
  const untilMs = (view.fenceSinceMs ?? view.nowMs) + PLEDGE_MS_MAX;
  if (!isOver && view.nowMs < untilMs) return { kind: "patience", reason: "standbys-pledging", untilMs };
  // All others have to be cloned first: they join the cohort once they stream.
  return choose(view, reign, adopted(view, reign, restored), [restored], RESTORED_LOSS);
}

/**
 * Its last timeline counts as written in the epoch that begins with it. So nobody takes it for the one of the same number on another host
 * with a restored backup, which a person accepted before or will accept later.
 */
function adopted(view: ClusterView, reign: Reign, restored: Candidate): Candidate {
  const { timeline } = restored.position;
  const epoch = followingEpoch(view.state, reign.epoch);
  const before = restored.timelines.filter((each) => each.timeline !== timeline);
  return { ...restored, timelines: [...before, { timeline, epoch }] };
}

function choose(
  view: ClusterView,
  reign: Reign,
  chosen: Candidate,
  candidates: readonly Candidate[],
  loss: string | null,
): Succession {
  return {
    kind: "chosen",
    memberId: chosen.memberId,
    position: chosen.position,
    timelines: chosen.timelines,
    cohort: nextCohort(view, reign, chosen, candidates),
    passedOver: whyNot(view, chosen, candidates),
    loss,
  };
}

/** The member that an operator could appoint with a loss: the most advanced one that may be promoted, and stays. */
function offerOf(ranked: readonly Candidate[]): LossOffer | null {
  const best = ranked.find(({ isEligible, isLeaving }) => isEligible && !isLeaving);
  return best === undefined ? null : { memberId: best.memberId, position: best.position };
}

/** The old primary has stopped and pledged, so its supervisor refuses to promote it in this epoch. It needs no lease any more. */
export function hasPrimaryStopped(view: ClusterView, reign: Reign): boolean {
  const observation = view.observations.get(reign.primaryId);
  if (observation === undefined || observation.status.promises.pledgedEpoch < reign.epoch) return false;
  const { kind } = observation.status.postgres;
  return kind === "stopped" || kind === "starting" || kind === "standby" || kind === "absent";
}

/**
 * The last checkpoint of an old primary that stopped cleanly and pledged. It has written nothing after it. So a standby on the same
 * timeline that has received anything beyond the start of that record has every commit (F1), and nobody can acknowledge any more (F5).
 */
export function cleanEnd(view: ClusterView, reign: Reign): EpochPosition | null {
  const status = view.observations.get(reign.primaryId)?.status;
  // A stopped standby ends with an older checkpoint, after which there is more WAL.
  if (status?.postgres.kind !== "stopped" || status.postgres.isFinal !== true) return null;
  if (doubtOfMember(view, reign.primaryId) !== null) return null;
  const { promises, postgres } = status;
  // It must have ended this epoch, not an earlier one.
  if (promises.pledgedEpoch < reign.epoch || promises.walEpoch !== reign.epoch) return null;
  if (postgres.timeline !== reign.lineage?.timeline) return null;
  return { epoch: reign.epoch, timeline: postgres.timeline, lsn: (postgres.checkpointLsn + 1) as Lsn };
}

/** How long to wait for a standby that is heard, when its pledge is not needed to end the epoch. */
const PLEDGE_MS_MAX = 4_000;

/**
 * The same for those who acknowledge the next primary's commits. Without them it would take no writes until they have joined its cohort, which
 * takes about as long.
 */
const COHORT_PLEDGE_MS_MAX = 150;

/**
 * If all commits are safe already, or none was promised, a short wait still helps: for the old primary, which has everything, for the
 * most advanced standby, and for enough standbys to acknowledge commits at once.
 */
function givePatience(
  view: ClusterView,
  reign: Reign,
  pledged: ReadonlySet<MemberId>,
  isLeased: boolean,
): Extract<Succession, { kind: "patience" }> | null {
  const sinceMs = view.fenceSinceMs ?? view.nowMs;
  const restartUntilMs = sinceMs + failoverOf(view.state.spec).restartMsMax;
  if (isToComeBack(view, reign) && !pledged.has(reign.primaryId) && view.nowMs < restartUntilMs)
    return { kind: "patience", reason: "primary-restarting", untilMs: restartUntilMs };
  const targetId = reign.fence?.preferredId;
  // A pause that the cluster bears must not cost the target its turn: appointing another member would take a second switchover.
  const targetUntilMs = sinceMs + patienceOf(view.state.spec).hostMs;
  const isTargetAwaited =
    targetId != null &&
    // A primary that is to come back has had its own time above.
    !(targetId === reign.primaryId && isToComeBack(view, reign)) &&
    (isFollowingOutsider(view, reign, targetId)
      ? isOutsiderAboutToPledge(view, reign, targetId)
      : participants(view, reign).includes(targetId) && isAboutToPledge(view, targetId, pledged)) &&
    view.observations.get(targetId)?.isConnected !== false;
  if (isTargetAwaited && view.nowMs < targetUntilMs)
    return { kind: "patience", reason: "standbys-pledging", untilMs: targetUntilMs };
  const late = participants(view, reign).filter(
    (id) => id !== reign.primaryId && isAboutToPledge(view, id, pledged),
  );
  const isWorthIt = isLeased
    ? late.length > 0 && !pledged.has(reign.primaryId)
    : isCohortLate(view, reign, pledged, late);
  const untilMs = sinceMs + (isLeased ? PLEDGE_MS_MAX : COHORT_PLEDGE_MS_MAX);
  return isWorthIt && view.nowMs < untilMs
    ? { kind: "patience", reason: "standbys-pledging", untilMs }
    : null;
}

/** Fewer standbys have pledged than the next primary's commits wait for, and another one is about to. */
function isCohortLate(
  view: ClusterView,
  reign: Reign,
  pledged: ReadonlySet<MemberId>,
  late: readonly MemberId[],
): boolean {
  const standbys = [...pledged].filter((id) => id !== reign.primaryId);
  // One of them is promoted.
  const isThere = standbys.length > nextK(view, reign);
  return !isThere && late.some((id) => heardStandby(view, id)?.isReplayingOwnWal !== true);
}

function isAboutToPledge(view: ClusterView, id: MemberId, pledged: ReadonlySet<MemberId>): boolean {
  return !pledged.has(id) && heardStandby(view, id) !== null;
}

function isOutsiderAboutToPledge(view: ClusterView, reign: Reign, id: MemberId): boolean {
  const standby = heardStandby(view, id);
  const pledgedEpoch = view.observations.get(id)?.status.promises.pledgedEpoch ?? 0;
  return standby !== null && (pledgedEpoch < reign.epoch || standby.walReceiver !== null);
}

/** The policy is to let the primary come back first, and its member is heard, or the fence says that it may come back. */
function isToComeBack(view: ClusterView, { primaryId, fence }: Reign): boolean {
  return (
    isRestartFirst(view.state.spec, fence) && (isHeard(view, primaryId) || fence?.preferredId === primaryId)
  );
}

/**
 * How much a successor under a lease lacks of the WAL that the primary was last seen to have. If the histories have parted, it is
 * counted from there. 0 if the primary was not seen.
 */
function lackOf(view: ClusterView, reign: Reign, candidate: Candidate): number {
  const relation = relationOf(view, reign, candidate);
  const { lsn } = candidate.position;
  const sharedLsn = relation.kind === "forked" ? Math.min(lsn, relation.atLsn) : lsn;
  return Math.max(0, Math.max(view.primaryLsn ?? 0, snapshotLsnOf(reign)) - sharedLsn);
}

/** Where the primary last stopped cleanly, if the epoch ends because its data is a snapshot. Otherwise -1, which is before all WAL. */
function snapshotLsnOf({ fence, resume }: Reign): number {
  return fence?.reason === "primary-set-back" ? (resume?.fromLsn ?? -1) : -1;
}

/**
 * How a candidate's WAL relates to this epoch's. Under a lease any member that lacks little may take over. But one whose timelines only
 * have the same numbers lacks everything since the histories parted, however far it seems to be. (Found by the simulation, seed 415.)
 */
function relationOf(view: ClusterView, reign: Reign, { memberId, position }: Candidate): Relation {
  const promises = view.observations.get(memberId)?.status.promises;
  if (promises === undefined) return { kind: "unknown" };
  return relate({ timeline: position.timeline, replayedLsn: position.lsn, promises }, reign);
}

function lackAllowed({ state: { spec } }: ClusterView): number {
  return spec.durability.mode === "async" ? spec.durability.maxLagBytes : Number.POSITIVE_INFINITY;
}

/** The pledges show nothing of commits that waited for no standby. Null: the primary was not seen to have settings for such commits. */
export function unguardedLoss(primary: PostgresStatus | null | undefined): string | null {
  const { unguarded = [] } = primary?.kind === "primary" ? primary : {};
  return unguarded.length === 0
    ? null
    : `commits of ${unguarded.join(", ")} may be lost: synchronous_commit is lowered there`;
}

const ACCEPTED_LOSS = "an operator accepted the loss of commits that the new primary lacks";

function leaseLoss(lacksBytes: number): string {
  return lacksBytes === 0
    ? "asynchronous replication: the old primary's latest commits may be lost"
    : `asynchronous replication: at least ${lacksBytes} bytes of the old primary's WAL are lost`;
}

/** All members that may have acknowledged commits, and the old primary. Under a lease every member with data. */
function participants(view: ClusterView, reign: Reign): readonly MemberId[] {
  const acknowledging = rulesOf(reign).flatMap(({ standbyIds }) => standbyIds);
  const others = isLeasedReign(reign) ? stayingDataMembers(view.state).map(({ id }) => id) : [];
  return [...new Set([reign.primaryId, ...acknowledging, ...others])];
}

/**
 * The named target, if it is outside every cohort, has recorded this epoch on its disk, and has pledged. It does not count as a pledge,
 * but it can still be chosen (`covers`).
 */
function namedOutsider(view: ClusterView, reign: Reign): Candidate | null {
  const targetId = reign.fence?.preferredId ?? null;
  if (targetId === null || !isFollowingOutsider(view, reign, targetId)) return null;
  const [candidate = null] = pledgedCandidates(view, reign, [targetId]);
  return candidate?.isEligible === true && !candidate.isLeaving ? candidate : null;
}

/** The same for the preferred zone, which `acrossZones` keeps out of the cohort while the primary is there. Nobody waits for its pledge. */
function outsiderInZone(view: ClusterView, reign: Reign, inside: readonly Candidate[]): Candidate | null {
  const ids = stayingDataMembers(view.state)
    .filter(
      (member) => !isNeverSynchronous(view.state, member) && isFollowingOutsider(view, reign, member.id),
    )
    .map(({ id }) => id);
  // It may win by its WAL alone, so nothing may speak against it.
  const [best = null] = pledgedCandidates(view, reign, ids)
    .filter((each) => each.isInPreferredZone && each.isEligible && !each.isLeaving && !each.isUnfit)
    .filter((each) => !each.isDamaged && !each.isUnresolved)
    .filter((each) => !each.sortsOtherwise && !each.lacksSocket && hasAllOf(each, inside))
    .toSorted(byMerit);
  return best;
}

function isFollowingOutsider(view: ClusterView, reign: Reign, id: MemberId): boolean {
  // WAL that a member receives with the settings of an earlier epoch counts as older than it is, so it says nothing.
  const isFollowing = view.observations.get(id)?.status.promises.walEpoch === reign.epoch;
  return isFollowing && !participants(view, reign).includes(id);
}

/**
 * Whether a member's WAL begins with everything up to a point: it is on the same timeline, written in the same epoch, and at least as long.
 * An epoch has one writer, so the shorter WAL is a beginning of the longer.
 *
 * @param history which epochs wrote the timelines up to there. A record that contradicts it is not trusted.
 */
function covers(
  { position, timelines }: Candidate,
  { epoch, timeline, lsn }: EpochPosition,
  history: readonly TimelineEpoch[] = [],
): boolean {
  const isSameTimeline = position.epoch === epoch && position.timeline === timeline;
  return isSameTimeline && position.lsn >= lsn && agree(timelines, history);
}

function hasAllOf(candidate: Candidate, others: readonly Candidate[]): boolean {
  const [furthest] = [...others].sort(byMerit);
  return furthest !== undefined && covers(candidate, furthest.position, furthest.timelines);
}

/**
 * Whether a member has everything that the epoch's primary had at its appointment: it has reached that position on the same timeline,
 * written in the same epoch, or on the timeline that grew out of it. The previous primary has it, unless it has lost data since.
 */
function hasBeginning({ epoch, appointedAt, timelines }: Reign, candidate: Candidate): boolean {
  if (appointedAt === null) return false;
  const before = { ...appointedAt, epoch: listedEpoch(timelines, appointedAt.timeline) ?? epoch };
  const grownOut = { ...appointedAt, epoch, timeline: candidate.position.timeline };
  return [before, grownOut].some((point) => covers(candidate, point, timelines));
}

/**
 * Members outside every cohort that have everything the epoch started with, while that may help. Usually this is the previous primary,
 * which may come back before the new cohort has caught up.
 */
function fromBefore(view: ClusterView, reign: Reign, asked: readonly MemberId[]): readonly Candidate[] {
  if (!reign.inheritedRules.some(({ isOfBefore }) => isOfBefore === true)) return [];
  return pledgedCandidates(view, reign, outsiders(view, asked)).filter((each) => hasBeginning(reign, each));
}

function outsiders(view: ClusterView, asked: readonly MemberId[]): readonly MemberId[] {
  return stayingDataMembers(view.state)
    .map(({ id }) => id)
    .filter((id) => !asked.includes(id));
}

/** Records that name different epochs for one timeline are of different histories. */
function agree(one: readonly TimelineEpoch[], other: readonly TimelineEpoch[]): boolean {
  return one.every(({ timeline, epoch }) => {
    const theirs = other.find((each) => each.timeline === timeline);
    return theirs === undefined || theirs.epoch === epoch;
  });
}

/** The pledged members whose word counts. */
export function pledgedCandidates(
  view: ClusterView,
  reign: Reign,
  ids: readonly MemberId[],
): readonly Candidate[] {
  return pledgedMembers(view, reign, ids).filter(({ memberId }) => doubtOfMember(view, memberId) === null);
}

function pledgedMembers(
  view: ClusterView,
  reign: Reign,
  memberIds: readonly MemberId[],
): readonly Candidate[] {
  return memberIds.flatMap((memberId) => {
    const observation = view.observations.get(memberId);
    const member = memberById(view.state, memberId);
    if (observation === undefined || member === undefined || !isHeard(view, memberId)) return [];
    const { postgres, promises } = observation.status;
    if (promises.pledgedEpoch < reign.epoch) return [];
    // A position counts only if it is the end of that server's WAL: it has replayed everything that it had, and its WAL receiver ended
    // after the pledge.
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
        isInPreferredZone: preference.isInPreferredZone && replayLeftBytes <= ZONE_REPLAY_BYTES_MAX,
        memberId,
        position,
        confirmed: damagedAtLsn === undefined ? null : received,
        timelines: withTimeline(promises, postgres.timeline),
        replayLeftBytes,
        isEligible:
          whyNeverPrimary(view.state.spec, member) === null ||
          // A switchover that would lose commits is undone, whatever tags the primary has.
          (isPlanned(reign) && memberId === reign.primaryId) ||
          // Its delay is not in force yet: a commit may rest on it.
          (!member.tags.isNoFailover && isNamedByReign(view.state, memberId)),
        whyUnfit: whyUnfit(view, observation.status),
        isPreferred: preferredOf(view, reign) === memberId,
        isUnwanted: reign.fence?.reason === "operator" && memberId === reign.primaryId,
        isLeaving: !shouldRun(member),
      },
    ];
  });
}

/** The preferred one of several members with every commit: the named target, or a primary that comes back first. */
function preferredOf(view: ClusterView, reign: Reign): MemberId | null {
  return reign.fence?.preferredId ?? (isToComeBack(view, reign) ? reign.primaryId : null);
}

/** The best successor first. */
export function byMerit(a: Candidate, b: Candidate): number {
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

/** The primary acknowledges alone, under a lease. */
export const LEASED_COHORT: Cohort = { standbyIds: [], k: 0, isLeased: true };

/** For how many standbys the next primary's commits wait at first. An epoch under a lease had no k, so the spec's is used. */
function nextK({ state: { spec } }: ClusterView, reign: Reign): number {
  const before = rulesOf(reign).filter(({ isLeased }) => isLeased !== true);
  return Math.min(synchronousStandbysOf(spec), ...before.map((rule) => rule.k));
}

/**
 * The first cohort of the next primary: the other members that have pledged, because they are there. k never grows with an appointment.
 * With too few members, commits wait with `block`, and `degrade` reduces k.
 */
function nextCohort(
  view: ClusterView,
  reign: Reign,
  chosen: Candidate,
  candidates: readonly Candidate[],
): Cohort {
  const { spec } = view.state;
  if (isLeasedSpec(spec)) return LEASED_COHORT;
  const isOther = (id: MemberId) => id !== chosen.memberId;
  const k = nextK(view, reign);
  const others = candidates.filter(({ memberId }) => isOther(memberId));
  const staying = others.filter(({ isLeaving }) => !isLeaving);
  // A member that is being removed still acknowledges if nobody else is there: its removal waits, commits do not.
  const inside = (staying.length >= k ? staying : others).map(({ memberId }) => memberId);
  const present = inside.length >= k ? inside : [...inside, ...followers(view, reign, chosen)];
  if (present.length >= k) return { standbyIds: present.sort(), k };
  // Absent members are not in the cohort: a standby whose member is cut off may still receive with old settings, and would acknowledge
  // for an epoch that it does not know. If k is larger than the cohort, commits wait, and standbys that know the epoch join.
  return { standbyIds: present.sort(), k: mayDegrade(spec) ? present.length : k };
}

/**
 * Members outside every cohort that followed the old epoch and have pledged, such as one that followed another standby: they can acknowledge for
 * the next primary at once, where commits would wait for nobody.
 */
function followers(view: ClusterView, reign: Reign, chosen: Candidate): readonly MemberId[] {
  const { state } = view;
  const able = outsiders(view, participants(view, reign)).filter((id) => {
    const member = memberById(state, id);
    return member !== undefined && !isNeverSynchronous(state, member) && isFollowingOutsider(view, reign, id);
  });
  return pledgedCandidates(view, reign, able)
    .filter(({ memberId, isLeaving }) => memberId !== chosen.memberId && !isLeaving)
    .map(({ memberId }) => memberId);
}
