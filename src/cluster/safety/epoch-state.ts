/**
 * Defines what the Raft log knows about an *epoch*, which is one primary's term of office.
 *
 * The state is stored, and shared with members of other releases, so its fields keep their released spelling
 * and order.
 * `reign` is the state of the present epoch. A `cohort` is a *rule*: a set of synchronous standbys, together
 * with the number of them that a commit waits for.
 */

import type { Epoch, MemberId, TimelineId } from "../../base/ids.ts";
import type { Lsn, Position } from "../../base/lsn.ts";
import type { Ancestor, EpochPosition, TimelineEpoch } from "./timelines.ts";

/** The state of an epoch, which is one primary's term of office (`roadmap/0002-failover.md`). */
export interface EpochState {
  readonly epoch: Epoch;
  readonly primaryId: MemberId;
  /** The end of the primary's WAL at the time when it was chosen. Null for the first epoch. */
  readonly appointedAt: Position | null;
  readonly appointedAtWallMs: number;
  readonly reason: string;
  /**
   * The synchronous standbys that are recorded as being in effect in this epoch, as opposed to an announced
   * change of them (`pendingCohort`).
   */
  readonly cohort: SyncStandbys;
  /**
   * The synchronous standbys that have been announced but are not settled yet. While this is set, the primary
   * may acknowledge commits under either `cohort` or `pendingCohort`, so a failover must satisfy both.
   */
  readonly pendingCohort: SyncStandbys | null;
  /** How many changes of the synchronous standbys were announced in this epoch. Absent if there were none. */
  readonly cohortNumber?: number;
  /**
   * The earlier sets of synchronous standbys that a failover must still consider, including sets that were
   * announced in this epoch and then replaced.
   *
   * A commit that was acknowledged before the appointment is certainly on the present primary, but perhaps
   * not yet on its standbys. Until enough standbys have caught up, a failover must satisfy the earlier sets
   * too, or find a member with all the WAL that the primary had at its appointment.
   */
  readonly inheritedRules: readonly SyncStandbys[];
  /**
   * The WAL position at which this cluster took over from a remote primary, or from restored data
   * (`site/promotion-point.ts`). Absent if it never did.
   */
  readonly tookOverAt?: EpochPosition & { readonly isRestored?: true };
  /**
   * The highest timeline that a previously appointed primary may have started. Absent if that is not above
   * the timeline of `appointedAt`, and in an epoch that was stored without it.
   */
  readonly takenTimeline?: TimelineId;
  /** The epochs that wrote the timelines in this epoch's history. */
  readonly timelines: readonly TimelineEpoch[];
  /** The epoch's timeline and its ancestors. Null until the leader has seen the promotion. */
  readonly lineage: TimelineLineage | null;
  /**
   * Set once the epoch is ending. Each standby then pledges (records on disk) that it accepts no more WAL of
   * the epoch, and the next step is to appoint a successor.
   */
  readonly fence: Fence | null;
  /**
   * The longest lease that was allowed during this epoch. It is set only if the present settings allow only a
   * shorter lease.
   */
  readonly leaseMsMax?: number;
  /**
   * True if the Raft group was recovered from a member that may not know everything about this epoch. Only an
   * operator can then end the epoch.
   */
  readonly isAbandoned?: boolean;
  /**
   * The last epoch that the state knew before a recovery, in which the surviving member was the primary. It
   * is set only if the recovery ends this epoch in favour of that member without an operator having asked for
   * that.
   */
  readonly knownEpoch?: Epoch;
  /**
   * The epochs in this history that continued under another number after a recovery, oldest first. Absent if
   * there are none.
   */
  readonly renumbered?: readonly EpochRenumbering[];
  /**
   * The latest clean shutdown after which the primary may start again in this epoch. Absent if there was
   * none.
   */
  readonly resume?: ResumePermission;
  /**
   * Set if WAL segments before this position have vanished from a running primary, so that standbys may have
   * confirmed zeros instead of WAL. Only a replay up to this position proves that a member has that WAL.
   */
  readonly doubtedLsn?: Lsn;
}

/**
 * A set of synchronous standbys. `k` of them must have flushed a commit before the commit is acknowledged.
 */
export interface SyncStandbys {
  readonly standbyIds: readonly MemberId[];
  readonly k: number;
  /**
   * True for asynchronous replication, in which `k` is 0 and the primary acknowledges commits by itself while
   * it holds a lease.
   */
  readonly isLeased?: boolean;
  /**
   * True if this set of synchronous standbys is inherited from an earlier epoch. Any member that has all WAL
   * up to the start of the present epoch also has the commits that were acknowledged under this set.
   */
  readonly isOfBefore?: boolean;
}

/**
 * Identifies a set of synchronous standbys by its epoch and its number within that epoch. The epoch's first
 * set has the number 0, and each announced change adds one.
 */
export interface SyncStandbysId {
  readonly epoch: Epoch;
  readonly number: number;
}

export interface Fence {
  readonly reason: string;
  /**
   * The preferred successor, such as the target of a switchover. This member is chosen if it has every
   * commit.
   */
  readonly preferredId: MemberId | null;
  readonly fencedAtWallMs: number;
  /**
   * How far the primary was last seen to have written, so that the limit of a loss outlives the members' memory. Absent
   * if that is unknown, if no commit was acknowledged under a lease, and in a fence from before 0.9.0.
   */
  readonly primaryLsn?: Lsn;
}

/** The timeline of an epoch, and the positions at which the earlier timelines ended. */
export interface TimelineLineage {
  readonly timeline: TimelineId;
  readonly ancestors: readonly Ancestor[];
}

/**
 * The permission for one process (`bootId`) of the primary's member to start its server as primary from one
 * shutdown checkpoint (`decision/members/resume.ts`).
 */
export interface ResumePermission {
  readonly fromLsn: Lsn;
  /** The end of that checkpoint's record. Absent in a record from before 0.9.0, or if the WAL files did not show it. */
  readonly endLsn?: Lsn;
  readonly bootId: string;
  readonly atMs: number;
  /**
   * True once the server has been seen running. Data that still ends at `fromLsn` after that must come from a
   * snapshot.
   */
  readonly isUsed: boolean;
}

/**
 * Records that a primary kept running through a recovery, which changed the number of its epoch. Hosts that
 * missed the recovery still attribute its WAL, up to `timeline`, to the epoch `from`.
 */
export interface EpochRenumbering {
  readonly from: Epoch;
  readonly to: Epoch;
  readonly timeline: TimelineId;
}

/** The `loss` of a failover that needed an operator's consent. Members recognize the text, so it cannot be reworded. */
export const ACCEPTED_LOSS_TEXT = "an operator accepted the loss of commits that the new primary lacks";

/**
 * An operator's consent to lose commits in a failover. The consent is valid for a limited time, and only for
 * one epoch, one member and the WAL position that the operator was shown.
 */
export interface AcceptedLoss {
  readonly epoch: Epoch;
  readonly memberId: MemberId;
  readonly position: Position;
  readonly expiresAtMs: number;
  readonly by: string;
  /** True if the member's data was restored to an earlier time. */
  readonly isRestored?: true;
  /**
   * The members that the operator was shown as having more, or perhaps more (`warningsOf`). Absent for restored data,
   * and in a record from before 0.9.0.
   */
  readonly warnedOf?: readonly string[];
}

/**
 * Returns every set of synchronous standbys under which a commit may have been acknowledged. A failover must
 * satisfy all of them.
 */
export function commitRulesOf(reign: EpochState): readonly SyncStandbys[] {
  const { inheritedRules, cohort, pendingCohort } = reign;
  return pendingCohort === null ? [...inheritedRules, cohort] : [...inheritedRules, cohort, pendingCohort];
}

/**
 * Returns the id of the epoch's newest set of synchronous standbys. An id is needed because two sets in one
 * epoch can have the same standbys.
 */
export function newestSyncStandbysId({ epoch, cohortNumber = 0 }: EpochState): SyncStandbysId {
  return { epoch, number: cohortNumber };
}

/** Returns the fields of an epoch that the supervisor stores before it accepts WAL of that epoch. */
export function epochFieldsOf({ epoch, timelines }: EpochState): Pick<EpochState, "epoch" | "timelines"> {
  return { epoch, timelines };
}

/**
 * Checks whether WAL that ends at the given position includes the promotion point. Every later epoch started
 * with that point, but a member may have received only an earlier part of the WAL.
 */
export function hasPromotionPoint(
  { tookOverAt: point }: Pick<EpochState, "tookOverAt">,
  { epoch, lsn }: EpochPosition,
): boolean {
  return point === undefined || (epoch >= point.epoch && lsn >= point.lsn);
}

/**
 * The rule for asynchronous replication: there are no synchronous standbys, and the primary acknowledges
 * commits by itself while it holds a lease.
 */
export const LEASED_SYNC_STANDBYS: SyncStandbys = { standbyIds: [], k: 0, isLeased: true };
