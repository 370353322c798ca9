/**
 * Chooses the member that an operator is offered if an epoch can end only with an accepted loss.
 *
 * The proof counts only the members that a rule names, but a former primary or a standby outside the rule may have more
 * of the acknowledged history. The members that are not promoted get rewound, so the offer compares all of them (F36).
 */
import type { MemberId } from "../../base/ids.ts";
import { comparePositions, formatPosition } from "../../base/lsn.ts";
import { whyMemberDataUnknown } from "../../cluster/failover/known-data.ts";
import { positionOf } from "../../cluster/observation.ts";
import type { AcceptedLoss, EpochState } from "../../cluster/safety/epoch-state.ts";
import {
  compareWal,
  type EpochPosition,
  epochOfTimeline,
  listedEpoch,
} from "../../cluster/safety/timelines.ts";
import { memberName } from "../../cluster/state.ts";
import { type ClusterView, dataMembers, recentStatusOf } from "../cluster-view.ts";
import { type FailoverFacts, hasRequiredHistory, isOfUsableHistory } from "../safety/promotable.ts";
import { byBestSuccessor, type Candidate, pledgedCandidates } from "./candidate.ts";

/** The member that an operator can have appointed anyway, by accepting the loss of the commits that it lacks. */
export interface LossyPromotionOption {
  readonly memberId: MemberId;
  readonly position: EpochPosition;
  /** Whether the member has the data that a restore has replaced, because no eligible one has the restored data. */
  readonly undoesRestore: boolean;
  /** The other responding members that have as much, or may have more. */
  readonly alternatives: readonly Alternative[];
}

export interface Alternative {
  readonly memberId: MemberId;
  /**
   * How the member's WAL compares with the offered one's. It is `undecided` if it is longer, and nobody knows whether
   * it belongs to the cluster's history. It is `unread` while its end is not known.
   */
  readonly wal: "equal" | "more" | "undecided" | "unread";
  /** Null if the WAL is `unread`. */
  readonly position: EpochPosition | null;
  /** Whether an operator can have this member appointed instead, as it is. */
  readonly canTakeOver: boolean;
}

/** Returns every pledged member with known data, whether a rule names it or not. The best successor comes first. */
export function allPledgedCandidates(view: ClusterView, reign: EpochState): readonly Candidate[] {
  const ids = dataMembers(view.state).map(({ id }) => id);
  return pledgedCandidates(view, reign, ids).toSorted(byBestSuccessor);
}

/**
 * Returns the offer, or null if no pledged member may be promoted.
 * @param pledged the result of `allPledgedCandidates`.
 */
export function offerLoss(
  view: ClusterView,
  facts: FailoverFacts,
  pledged: readonly Candidate[],
): LossyPromotionOption | null {
  // The sort is stable, so members of the same grade stay in the order of their WAL.
  const gradeOf = (each: Candidate) =>
    hasRequiredHistory(facts, each) ? Number(isOfUsableHistory(facts, each)) : -1;
  const ranked = pledged.toSorted((a, b) => gradeOf(b) - gradeOf(a));
  const best = ranked.find(canTakeOver);
  if (best === undefined) return null;
  const compare = (other: Candidate): Alternative["wal"] | null => {
    const order = gradeOf(other) - gradeOf(best) || compareWal(other.position, best.position);
    if (order > 0) return "more";
    if (order === 0) return canTakeOver(other) ? "equal" : null;
    return mayHaveMoreUnrecorded(view, facts.reign, other, best.position) ? "undecided" : null;
  };
  const compared = ranked.flatMap((other): Alternative[] => {
    const wal = other === best ? null : compare(other);
    return wal === null
      ? []
      : [{ memberId: other.memberId, wal, position: other.position, canTakeOver: canTakeOver(other) }];
  });
  const unread = dataMembers(view.state)
    .filter(({ id }) => !pledged.some(({ memberId }) => memberId === id))
    .filter(({ id }) => mayHaveMoreUnread(view, facts.reign, id, best.position))
    .map(({ id }): Alternative => ({ memberId: id, wal: "unread", position: null, canTakeOver: false }));
  return {
    memberId: best.memberId,
    position: best.position,
    undoesRestore: facts.reign.tookOverAt?.isRestored === true && !hasRequiredHistory(facts, best),
    alternatives: [...compared, ...unread],
  };
}

/** Returns the members that an operator may have appointed under this offer, with their positions. */
export function choicesOf(
  offer: LossyPromotionOption,
): readonly Pick<Alternative, "memberId" | "position">[] {
  return [offer, ...offer.alternatives.filter((each) => each.canTakeOver)];
}

/**
 * Lists the members that the offer names as having more, or perhaps more. Each entry is an id and that word. An operator
 * may prefer an `undecided` member to the offered one, so its entry also has the WAL with which it was compared.
 */
export function warningsOf({ alternatives, position }: LossyPromotionOption): readonly string[] {
  const compared = ` ${position.epoch} ${formatPosition(position)}`;
  return alternatives
    .filter(({ wal }) => wal !== "equal")
    .map(({ memberId, wal }) => `${memberId} ${wal}${wal === "undecided" ? compared : ""}`)
    .sort();
}

/**
 * Checks whether a consent was given without knowledge of a member that has returned since. The appointment can follow
 * much later, as when it waits for a lease, and the return of the old primary is what ends that wait.
 */
export function isConsentOutdated(consent: AcceptedLoss | null, offer: LossyPromotionOption | null): boolean {
  if (consent?.warnedOf === undefined) return false;
  const { memberId, warnedOf } = consent;
  return (
    offer === null ||
    !choicesOf(offer).some((each) => each.memberId === memberId) ||
    warningsOf(offer).some((each) => !warnedOf.includes(each))
  );
}

function canTakeOver({ isEligible, isLeaving }: Candidate): boolean {
  return isEligible && !isLeaving;
}

/**
 * Checks whether a member ranks lower only because its WAL may be newer than its record says. While a member is away,
 * its PostgreSQL can follow a later primary. Its timeline is then attributed to an earlier epoch, and cannot be told from
 * an abandoned one with the same number.
 */
function mayHaveMoreUnrecorded(
  { state }: ClusterView,
  reign: EpochState,
  { memberId, position, promises }: Pick<Candidate, "memberId" | "position" | "promises">,
  offered: EpochPosition,
): boolean {
  const isRecorded = listedEpoch(promises.timelines, position.timeline) !== null;
  // A primary has followed nobody, and nobody can have followed a primary from before a restore into its history.
  const wasPrimary = state.failovers?.some(
    ({ epoch, from }) => epoch === position.epoch && from === memberName(state, memberId),
  );
  const isReplaced = reign.tookOverAt?.isRestored === true && position.epoch < reign.tookOverAt.epoch;
  return (
    !isRecorded &&
    !wasPrimary &&
    !isReplaced &&
    position.epoch < reign.epoch &&
    comparePositions(position, offered) > 0
  );
}

/** Checks whether a member without a pledge responds, and has known data whose WAL may reach beyond the offer. */
function mayHaveMoreUnread(
  view: ClusterView,
  reign: EpochState,
  memberId: MemberId,
  offered: EpochPosition,
): boolean {
  const status = recentStatusOf(view, memberId);
  // The last status of a host that has just failed is still recent.
  if (status === undefined || view.observations.get(memberId)?.isConnected === false) return false;
  if (whyMemberDataUnknown(view, memberId) !== null) return false;
  const { postgres, promises, reach, awaitsClone } = status;
  if (postgres.kind === "absent" || postgres.kind === "foreign" || awaitsClone === true) return false;
  const end = positionOf(postgres) ?? reach;
  if (end === undefined) return true;
  const position = { ...end, epoch: epochOfTimeline(promises, end.timeline) };
  return (
    compareWal(position, offered) > 0 ||
    mayHaveMoreUnrecorded(view, reign, { memberId, position, promises }, offered)
  );
}
