/** PostgreSQL data on a member's host that is not the cluster's yet, and whether it can become a standby as it is. */
import type { Epoch, TimelineId } from "../../base/ids.ts";
import { formatLsn, type Lsn, type Position } from "../../base/lsn.ts";
import type { FoundData } from "../failover/noted-data.ts";
import type { Ancestor, TimelineEpoch } from "../failover/timelines.ts";
import type { Upstream } from "../managed-settings.ts";
import type { Balancing } from "../status/balancing.ts";

export interface ExistingData {
  readonly systemIdentifier: string;
  /** What its server is, by its files. Null: none runs. */
  readonly serves: "primary" | "standby" | null;
  /** Another program that starts, stops and promotes this server: `patroni (process 123)`. Null: none that is known. */
  readonly manager: string | null;
  /** Its Patroni has ended without a pause, so the others may have replaced this server. Absent: not so. */
  readonly mayBeReplaced?: true;
  /** Patroni's tags for load balancers. Absent: none are known. */
  readonly balancing?: Balancing;
}

/** The reign that such data is to follow, with the primary's history. */
export interface StandbyToBe {
  readonly systemIdentifier: string;
  readonly epoch: Epoch;
  readonly timelines: readonly TimelineEpoch[];
  readonly timeline: TimelineId;
  readonly ancestors: readonly Ancestor[];
  readonly source: Upstream;
  /** Its copies of logical slots that nothing would move on. Absent: none. */
  readonly staleSlots?: readonly string[];
}

/** By these words the leader knows a refusal that will not pass by itself. */
export const KEPT_AS_IT_IS = "is kept as it is";
export const TO_HAVE_IT_CLONED =
  "To have it cloned, stop the PostgreSQL that runs there, and rename the directory";

/** What the data says of itself, beyond `FoundData`. */
export interface StandbyData extends FoundData {
  /** Its files may have anything up to here. Null: it is no standby. */
  readonly consistentAt: Position | null;
  /** Whether its WAL goes on after this position of its newest timeline. */
  readonly continuesAfter: (lsn: Lsn) => boolean;
}

/** What the files of a data directory say of its history. */
export interface HistoryFacts {
  readonly data: Omit<StandbyData, "continuesAfter">;
  /** Where its oldest WAL file begins, and its newest page. */
  readonly fromLsn: Lsn;
  readonly newestLsn: Lsn;
}

/**
 * Why this is not a beginning of the primary's history, by its files, as a clause. Null: it is, unless another server wrote a timeline of the
 * same number (which only the WAL itself shows).
 */
export function whyNoStandby(
  data: StandbyData,
  { systemIdentifier, timeline, ancestors }: Pick<StandbyToBe, "systemIdentifier" | "timeline" | "ancestors">,
): string | null {
  if (data.systemIdentifier !== systemIdentifier) return "it is the data of another PostgreSQL cluster";
  if (data.isBackup || data.isToRecover) return "it is a backup that was not recovered yet";
  if (data.isPrimary)
    return `it was a primary itself, on timeline ${data.newestTimeline}, and may have commits that the cluster's primary lacks`;
  const parted = data.ancestors.find(
    (own) => !ancestors.some(({ timeline: its, endLsn }) => its === own.timeline && endLsn === own.endLsn),
  );
  if (parted !== undefined) return `it left timeline ${parted.timeline} at another LSN than the primary did`;
  if (data.newestTimeline === timeline) return null;
  const left = ancestors.find((ancestor) => ancestor.timeline === data.newestTimeline);
  if (left === undefined)
    return `it is on timeline ${data.newestTimeline}, which the cluster's primary never had`;
  const reached = Math.max(data.checkpoint.lsn, data.consistentAt?.lsn ?? 0);
  return reached > left.endLsn || data.continuesAfter(left.endLsn)
    ? `it has WAL after ${formatLsn(left.endLsn)} of timeline ${left.timeline}, which the cluster's primary lacks`
    : null;
}
