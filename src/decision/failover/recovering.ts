/**
 * Computes how long a failover waits for members that are still recovering, although it could finish without
 * them. A member is waited for if it responds, its PostgreSQL is about to pledge, and it may have commits
 * that no pledged member has.
 */
import type { MemberId } from "../../base/ids.ts";
import { whyMemberDataUnknown } from "../../cluster/failover/known-data.ts";
import { commitRulesOf, type EpochState } from "../../cluster/safety/epoch-state.ts";
import { type ClusterView, hasRecentContact } from "../cluster-view.ts";

/**
 * The longest wait for the standbys' recovery. A limit is needed because a rewound standby cannot finish its
 * recovery without a primary, and cannot be distinguished from any other recovering standby.
 */
export const STANDBY_RECOVERY_MS_MAX = 60_000;
/**
 * How long a standby may take to start its recovery. `restartMsMax` is not used for this, because it is about
 * crashes and may be 0.
 */
export const STANDBY_START_MS_MAX = 10_000;
const PRIMARY_START_MS_MAX = 60_000;

/**
 * Returns the time until which the failover waits for standbys that may have acknowledged commits of this
 * epoch.
 *
 * If a standby's files have whole WAL pages more than the old primary has, the old primary's data counts as
 * unknown anyway. A smaller difference shows only when the standby has replayed its WAL.
 */
export function waitForStandbysUntilMs(view: ClusterView, reign: EpochState): number {
  const rulesOfThisEpoch = commitRulesOf(reign).filter(({ isOfBefore }) => isOfBefore !== true);
  const deadlinesMs = rulesOfThisEpoch.flatMap(({ standbyIds }) =>
    standbyIds.map((id) => waitForMemberUntilMs(view, reign, id, STANDBY_START_MS_MAX)),
  );
  return Math.min(Math.max(...deadlinesMs), fencedAtMs(view) + STANDBY_RECOVERY_MS_MAX);
}

/**
 * Returns the time until which the leader waits for a primary that was stopped for a switchover. Its recovery
 * depends on no other server, so there is no limit once the recovery has started.
 */
export function waitForPrimaryUntilMs(view: ClusterView, reign: EpochState): number {
  return waitForMemberUntilMs(view, reign, reign.primaryId, PRIMARY_START_MS_MAX);
}

function waitForMemberUntilMs(
  view: ClusterView,
  reign: EpochState,
  id: MemberId,
  startMsMax: number,
): number {
  const status = view.observations.get(id)?.status;
  if (status === undefined || !hasRecentContact(view, id) || whyMemberDataUnknown(view, id) !== null)
    return Number.NEGATIVE_INFINITY;
  const { postgres, promises } = status;
  if (postgres.kind === "starting" || (postgres.kind === "standby" && postgres.isReplayingOwnWal === true))
    return Number.POSITIVE_INFINITY;
  const isAboutToPledge =
    postgres.kind === "standby"
      ? promises.pledgedEpoch < reign.epoch || postgres.walReceiver !== null
      : postgres.kind === "stopped" || postgres.kind === "unknown";
  return isAboutToPledge ? fencedAtMs(view) + startMsMax : Number.NEGATIVE_INFINITY;
}

function fencedAtMs(view: ClusterView): number {
  return view.fenceSinceMs ?? view.nowMs;
}
