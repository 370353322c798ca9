/** Describes a candidate for promotion, and explains why each other member was passed over. */
import type { MemberId } from "../../base/ids.ts";
import { whyMemberDataUnknown } from "../../cluster/failover/known-data.ts";
import type { PrimaryPreference } from "../../cluster/failover/preference.ts";
import { compareWal, type EpochPosition, type TimelineEpoch } from "../../cluster/failover/timelines.ts";
import { type ClusterView, dataMembers, hasRecentContact, responsiveStandbyOf } from "../cluster-view.ts";

/**
 * A member that has pledged (promised to accept no more WAL of the old primary's epoch), and whose WAL is
 * completely known and cannot grow in that epoch.
 */
export interface Candidate extends PrimaryPreference {
  readonly memberId: MemberId;
  readonly position: EpochPosition;
  /**
   * The position up to which the member has acknowledged WAL, if damage keeps it from replaying that far.
   * Null if `position` covers everything that it has acknowledged.
   */
  readonly confirmed: EpochPosition | null;
  readonly timelines: readonly TimelineEpoch[];
  readonly replayLeftBytes: number;
  /** Whether the member has yet to show that a promotion would reach `position`. */
  readonly isReplayUnproven: boolean;
  /** Whether the member may be promoted. */
  readonly isEligible: boolean;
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
  if (responsiveStandbyOf(view, id)?.isReplayingOwnWal === true) return "still replaying its local WAL";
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
