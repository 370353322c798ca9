/**
 * Describes PostgreSQL data on a member's host that does not belong to the cluster yet, and decides whether
 * that data can become a standby without a clone.
 */
import type { Epoch, TimelineId } from "../../base/ids.ts";
import { formatLsn, type Lsn, type Position } from "../../base/lsn.ts";
import type { FoundData } from "../failover/recorded-data.ts";
import type { Upstream } from "../managed-settings.ts";
import type { Ancestor, TimelineEpoch } from "../safety/timelines.ts";
import type { LoadBalancerTags } from "../status/balancing.ts";

export interface ExistingData {
  readonly systemIdentifier: string;
  /** The role of the server that runs on this data, judging by its files. Null if no server runs. */
  readonly serves: "primary" | "standby" | null;
  /**
   * Another program that starts, stops and promotes this server, such as `patroni (process 123)`. Null if
   * none is known.
   */
  readonly manager: string | null;
  /**
   * Set if this server's Patroni has exited without being paused, so the other Patroni members may have
   * promoted another primary.
   */
  readonly mayBeReplaced?: true;
  /** Patroni's tags for load balancers. Absent if none are known. */
  readonly balancing?: LoadBalancerTags;
}

/** The epoch that an adopted standby is to follow, with the primary's timeline history. */
export interface EpochToFollow {
  readonly systemIdentifier: string;
  readonly epoch: Epoch;
  readonly timelines: readonly TimelineEpoch[];
  readonly timeline: TimelineId;
  readonly ancestors: readonly Ancestor[];
  readonly source: Upstream;
  /**
   * The names of this standby's copies of logical slots that nothing would advance. Absent if there are none.
   */
  readonly staleSlots?: readonly string[];
}

/** The leader recognizes a permanent refusal to adopt a standby by this phrase in the member's status. */
export const DATA_UNCHANGED_PHRASE = "is kept as it is";
export const CLONE_INSTEAD_REMEDY =
  "To have it cloned, stop the PostgreSQL that runs there, and rename the directory";

/** What a data directory shows about its history, in addition to `FoundData`. */
export interface StandbyData extends FoundData {
  /**
   * The position up to which a standby's data files may contain changes. Null if the data is not a standby's,
   * or is a clone that has not reached the end of its backup.
   */
  readonly consistentAt: Position | null;
  /** Checks whether the WAL of the data's newest timeline continues after this LSN. */
  readonly continuesAfter: (lsn: Lsn) => boolean;
}

/** What the files of a data directory show about its history, in a form that can be sent to another host. */
export interface HistoryFacts {
  readonly data: Omit<StandbyData, "continuesAfter">;
  /** The LSN at which the oldest WAL segment starts. */
  readonly fromLsn: Lsn;
  /** The LSN at which the newest WAL page starts. */
  readonly newestLsn: Lsn;
}

/**
 * Returns a clause that says why the data's history is not a prefix of the primary's, judging by its files.
 * Returns null if it appears to be one. Another server may still have written a timeline with the same
 * number, which only a comparison of the WAL itself reveals.
 */
export function whyDataCannotFollowPrimary(
  data: StandbyData,
  {
    systemIdentifier,
    timeline,
    ancestors,
  }: Pick<EpochToFollow, "systemIdentifier" | "timeline" | "ancestors">,
): string | null {
  if (data.systemIdentifier !== systemIdentifier) return "it is the data of another PostgreSQL cluster";
  if (data.isBackup || data.isToRecover) return "it is a backup that was not recovered yet";
  if (data.isPrimary)
    return `it was a primary itself, on timeline ${data.newestTimeline}, and may have commits that the cluster's primary lacks`;
  const endLsns = new Map(ancestors.map((each) => [each.timeline, each.endLsn]));
  const divergedAncestor = data.ancestors.find((each) => endLsns.get(each.timeline) !== each.endLsn);
  if (divergedAncestor !== undefined)
    return `it left timeline ${divergedAncestor.timeline} at another LSN than the primary did`;
  if (data.newestTimeline === timeline) return null;
  const endedTimeline = ancestors.find((ancestor) => ancestor.timeline === data.newestTimeline);
  if (endedTimeline === undefined)
    return `it is on timeline ${data.newestTimeline}, which the cluster's primary never had`;
  const reachedLsn = Math.max(data.checkpoint.lsn, data.consistentAt?.lsn ?? 0);
  return reachedLsn > endedTimeline.endLsn || data.continuesAfter(endedTimeline.endLsn)
    ? `it has WAL after ${formatLsn(endedTimeline.endLsn)} of timeline ${endedTimeline.timeline}, which the cluster's primary lacks`
    : null;
}
