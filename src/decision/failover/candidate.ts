/**
 * Finds the candidates for a promotion, ranks them, and explains why each other member was passed over.
 *
 * Among members with equal WAL, the order is:
 * 1. A member that is not being removed or stopped.
 * 2. The named target.
 * 3. Any member other than a primary that an operator wants replaced.
 * 4. The order of `preference.ts`.
 * 5. The member with the least WAL to replay.
 */

import type { MemberId } from "../../base/ids.ts";
import { whyMemberDataUnknown } from "../../cluster/failover/known-data.ts";
import { byPreference, type PrimaryPreference, preferenceOf } from "../../cluster/failover/preference.ts";
import { shouldRun } from "../../cluster/member.ts";
import { whyNeverPrimary } from "../../cluster/replication/delays.ts";
import { commitRulesOf, type EpochState } from "../../cluster/safety/epoch-state.ts";
import { compareWal, type EpochPosition } from "../../cluster/safety/timelines.ts";
import { isNeededByEpoch, memberById } from "../../cluster/state.ts";
import { whyUnfitForSomeClients } from "../../cluster/status/fitness.ts";
import {
  type ClusterView,
  dataMembers,
  hasRecentContact,
  recentStatusOf,
  responsiveStandbyOf,
  stayingDataMembers,
} from "../cluster-view.ts";
import { pledgeOf, shutdownRecordOf } from "../safety/pledges.ts";
import type { KnownPledge } from "../safety/promotable.ts";
import { isLeasedEpoch } from "../safety/quorum.ts";
import { isRestartFirst } from "./restart-first.ts";

/** A pledged member, with what makes it a better or worse primary. */
export interface Candidate extends KnownPledge, PrimaryPreference {
  /** The reason for `isUnfit`, as the end of a sentence. Null if the member is fit. */
  readonly whyUnfit: string | null;
  /** Whether the member is the named target, or the old primary that is to be restarted first. */
  readonly isPreferred: boolean;
  /**
   * Whether this is the old primary, and an operator has ended its epoch. Among equal candidates another
   * member is then chosen.
   */
  readonly isUnwanted: boolean;
  /** Whether the member is being removed or stopped. */
  readonly isLeaving: boolean;
}

/**
 * A member gets no preference for its zone if it has more WAL than this to replay, because writes would have
 * to wait for that replay.
 */
export const ZONE_PREFERENCE_BACKLOG_BYTES_MAX = 16 * 1024 * 1024;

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

/** Returns those of the given members that respond and have pledged, whatever their data is. */
export function pledgedMembers(
  view: ClusterView,
  reign: EpochState,
  ids: readonly MemberId[],
): readonly Candidate[] {
  return ids.flatMap((memberId) => {
    const status = recentStatusOf(view, memberId);
    const member = memberById(view.state, memberId);
    const pledge = status === undefined ? null : pledgeOf(view.state, reign, status);
    if (pledge === null || member === undefined) return [];
    const preference = preferenceOf(view, member);
    return {
      ...pledge,
      ...preference,
      isInPreferredZone:
        preference.isInPreferredZone && pledge.replayLeftBytes <= ZONE_PREFERENCE_BACKLOG_BYTES_MAX,
      isEligible:
        whyNeverPrimary(view.state.spec, member) === null ||
        // A switchover that would lose commits is undone by appointing the old primary again, whatever tags
        // that primary has.
        (isSwitchover(reign) && memberId === reign.primaryId) ||
        // A standby with a configured delay is still eligible while a rule names it: the delay is not in
        // effect yet, and a commit may depend on that standby.
        (!member.tags.isNoFailover && isNeededByEpoch(view.state, memberId)),
      whyUnfit: whyUnfitForSomeClients(view, status),
      isPreferred: preferredIdOf(view, reign) === memberId,
      isUnwanted: reign.fence?.reason === "operator" && memberId === reign.primaryId,
      isLeaving: !shouldRun(member),
    };
  });
}

/** Returns the old primary's last record, if its data is known and it has stopped cleanly and pledged. */
export function cleanShutdownPosition(view: ClusterView, reign: EpochState): EpochPosition | null {
  const isKnown = whyMemberDataUnknown(view, reign.primaryId) === null;
  return isKnown ? shutdownRecordOf(reign, view.observations.get(reign.primaryId)?.status) : null;
}

/**
 * Returns the members whose pledges the choice asks for: the old primary, and all standbys that may have
 * acknowledged commits. Under a lease, every member with PostgreSQL that is not being removed is included.
 */
export function pledgeParticipantIds(view: ClusterView, reign: EpochState): readonly MemberId[] {
  const acknowledging = commitRulesOf(reign).flatMap(({ standbyIds }) => standbyIds);
  const others = isLeasedEpoch(reign) ? stayingDataMembers(view.state).map(({ id }) => id) : [];
  return [...new Set([reign.primaryId, ...acknowledging, ...others])];
}

export function nonSyncMemberIds(
  view: ClusterView,
  participantIds: readonly MemberId[],
): readonly MemberId[] {
  return stayingDataMembers(view.state)
    .map(({ id }) => id)
    .filter((id) => !participantIds.includes(id));
}

export function isNonSyncStandbyOfEpoch(view: ClusterView, reign: EpochState, id: MemberId): boolean {
  // The member must have recorded this epoch. WAL that it receives with the settings of an earlier epoch is
  // taken for older than it is, so its position would prove nothing.
  const isFollowing = view.observations.get(id)?.status.promises.walEpoch === reign.epoch;
  return isFollowing && !pledgeParticipantIds(view, reign).includes(id);
}

export function isSwitchover({ fence }: EpochState): boolean {
  return fence?.reason === "switchover";
}

/**
 * Returns the member that is preferred among those with every commit: the named target, or an old primary
 * that is to be restarted first.
 */
export function preferredIdOf(view: ClusterView, reign: EpochState): MemberId | null {
  return reign.fence?.preferredId ?? (shouldRestartPrimaryFirst(view, reign) ? reign.primaryId : null);
}

/**
 * Checks whether the old primary should get the chance to restart first. The policy must ask for that, and
 * either its member is responsive or the fence names it as preferred.
 */
export function shouldRestartPrimaryFirst(view: ClusterView, reign: EpochState): boolean {
  const { primaryId, fence } = reign;
  return (
    isRestartFirst(view.state.spec, reign) &&
    (hasRecentContact(view, primaryId) || fence?.preferredId === primaryId)
  );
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

/** Returns, for each other member with PostgreSQL, why it was passed over. */
export function describePassedOver(view: ClusterView, chosen: Candidate, candidates: readonly Candidate[]) {
  const others = dataMembers(view.state).filter(({ id }) => id !== chosen.memberId);
  return others.map(({ id }) => {
    const candidate = candidates.find(({ memberId }) => memberId === id);
    return {
      memberId: id,
      reason: candidate === undefined ? whyNotCandidate(view, id) : whyRankedLower(chosen, candidate),
    };
  });
}

function whyNotCandidate(view: ClusterView, id: MemberId): string {
  if (!hasRecentContact(view, id)) return "not responding";
  const unknownData = whyMemberDataUnknown(view, id);
  if (unknownData !== null) return `its data is unknown: ${unknownData.why}`;
  const standby = responsiveStandbyOf(view, id);
  if (standby?.isReplayingOwnWal === true) return "still replaying its local WAL";
  const { kept, tags } = memberById(view.state, id) ?? {};
  if (tags?.isNoFailover) return "tagged no-failover";
  if (kept !== undefined && standby?.timeline === kept.position.timeline)
    return `not rewound yet: it has WAL that failover ${kept.failover} has lost`;
  const kind = view.observations.get(id)?.status.postgres.kind ?? "unknown";
  return `not ready for promotion (PostgreSQL's state: ${kind})`;
}

function whyRankedLower(chosen: Candidate, other: Candidate): string {
  const walOrder = compareWal(chosen.position, other.position);
  if (other.whyUnfit !== null && !chosen.isUnfit) return other.whyUnfit;
  if (chosen.position.epoch > other.position.epoch) return "its WAL is from an earlier primary";
  if (walOrder > 0) return `behind by ${chosen.position.lsn - other.position.lsn} bytes`;
  if (!other.isEligible) return "tagged no-failover";
  if (other.isLeaving) return "being removed or stopped";
  if (chosen.isPreferred) return "not the switchover's target";
  if (other.isDamaged && !chosen.isDamaged) return "has a damaged page";
  if (other.isHostNameUnresolved && !chosen.isHostNameUnresolved)
    return "has a host name that does not resolve";
  if (other.hasOtherCollation && !chosen.hasOtherCollation) return "has another version of a collation";
  if (other.lacksSocket && !chosen.lacksSocket) return "has lost its Unix socket";
  if (other.isRuleUnproven && !chosen.isRuleUnproven) return "would have to finish a checkpoint first";
  if (
    other.replayLeftBytes > Math.max(ZONE_PREFERENCE_BACKLOG_BYTES_MAX, chosen.replayLeftBytes) &&
    other.priority >= chosen.priority
  )
    return `has ${other.replayLeftBytes} bytes left to replay`;
  if (chosen.isInPreferredZone && !other.isInPreferredZone) return "not in the preferred zone";
  if (other.priority < chosen.priority) return `has a lower failover priority (${other.priority})`;
  return other.admitsNoSessions && !chosen.admitsNoSessions
    ? "accepts no connections yet"
    : "an equally good candidate";
}
