/** Decides how long an appointment waits for more pledges, although it would be safe already. */

import type { MemberId } from "../../base/ids.ts";
import { failureTimeoutsOf } from "../../cluster/failover/timeouts.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { failoverOf } from "../../cluster/spec/spec.ts";
import { type ClusterView, responsiveStandbyOf } from "../cluster-view.ts";
import { isLeasedEpoch } from "../safety/quorum.ts";
import {
  type Candidate,
  isNonSyncStandbyOfEpoch,
  isSwitchover,
  pledgeParticipantIds,
  preferredIdOf,
  shouldRestartPrimaryFirst,
} from "./candidate.ts";
import { nextRequiredStandbyCount, spareStandbyIds, wouldLackStandbys } from "./first-rule.ts";
import { waitForStandbysUntilMs } from "./recovering.ts";

/** The old primary, or a standby that is about to pledge, gets until `untilMs` to do so. */
export interface GracePeriod {
  readonly kind: "patience";
  readonly reason: "primary-restarting" | "standbys-pledging" | "standbys-recovering";
  readonly untilMs: number;
}

/**
 * How long to wait for the pledge of a responsive standby, when that pledge is not needed to end the epoch.
 */
export const PLEDGE_WAIT_MS_MAX = 4_000;

/**
 * How long to wait for the pledges of the standbys that are to acknowledge the next primary's commits.
 * Without their pledges, that primary would accept no writes until they have become its synchronous standbys,
 * which takes longer on a busy host.
 */
export const SYNC_STANDBY_PLEDGE_WAIT_MS_MAX = 500;

/**
 * Returns a grace period before the appointment, or null. Even if all commits are safe already, or none was
 * guaranteed, a short wait for more pledges helps: for the old primary, which has all WAL, for the named
 * target, for the most advanced standby, and for enough standbys to acknowledge commits immediately.
 */
export function decideGracePeriod(
  view: ClusterView,
  reign: EpochState,
  pledgedIds: ReadonlySet<MemberId>,
): GracePeriod | null {
  const fencedAtMs = view.fenceSinceMs ?? view.nowMs;
  const restartUntilMs = fencedAtMs + failoverOf(view.state.spec).restartMsMax;
  if (
    shouldRestartPrimaryFirst(view, reign) &&
    !pledgedIds.has(reign.primaryId) &&
    view.nowMs < restartUntilMs
  )
    return { kind: "patience", reason: "primary-restarting", untilMs: restartUntilMs };
  const targetId = reign.fence?.preferredId;
  // The target gets the whole heartbeat timeout. A pause that the cluster tolerates must not disqualify it,
  // because appointing another member would require a second switchover.
  const targetUntilMs = fencedAtMs + failureTimeoutsOf(view.state.spec).hostMs;
  const isTargetAwaited =
    targetId != null &&
    // A primary that is to be restarted first has had its own grace period above.
    !(targetId === reign.primaryId && shouldRestartPrimaryFirst(view, reign)) &&
    (isNonSyncStandbyOfEpoch(view, reign, targetId)
      ? isNonSyncStandbyAboutToPledge(view, reign, targetId)
      : pledgeParticipantIds(view, reign).includes(targetId) &&
        isAboutToPledge(view, targetId, pledgedIds)) &&
    view.observations.get(targetId)?.isConnected !== false;
  if (isTargetAwaited && view.nowMs < targetUntilMs)
    return { kind: "patience", reason: "standbys-pledging", untilMs: targetUntilMs };
  const aboutToPledgeIds = pledgeParticipantIds(view, reign).filter(
    (id) => id !== reign.primaryId && isAboutToPledge(view, id, pledgedIds),
  );
  const isLeased = isLeasedEpoch(reign);
  const isWaitUseful = isLeased
    ? aboutToPledgeIds.length > 0 && !pledgedIds.has(reign.primaryId)
    : isSyncStandbyPledgePending(view, reign, pledgedIds, aboutToPledgeIds);
  const untilMs = fencedAtMs + (isLeased ? PLEDGE_WAIT_MS_MAX : SYNC_STANDBY_PLEDGE_WAIT_MS_MAX);
  return isWaitUseful && view.nowMs < untilMs
    ? { kind: "patience", reason: "standbys-pledging", untilMs }
    : null;
}

/**
 * Returns the wait for the pledge of a standby outside the rules, or null. It applies if the successor's commits
 * would need that standby, which may have more WAL than the successor, and should then be promoted instead. No
 * standby has more WAL than the old primary, or than a target has in a switchover.
 */
export function awaitSpareStandby(
  view: ClusterView,
  reign: EpochState,
  successor: Candidate,
  candidates: readonly Candidate[],
): GracePeriod | null {
  if (isSwitchover(reign) || successor.memberId === reign.primaryId || preferredIdOf(view, reign) !== null)
    return null;
  const untilMs = (view.fenceSinceMs ?? view.nowMs) + PLEDGE_WAIT_MS_MAX;
  const isAwaited = spareStandbyIds(view, reign).some(
    (id) =>
      isNonSyncStandbyAboutToPledge(view, reign, id) && view.observations.get(id)?.isConnected !== false,
  );
  return view.nowMs < untilMs && isAwaited && wouldLackStandbys(view, reign, successor, candidates)
    ? { kind: "patience", reason: "standbys-pledging", untilMs }
    : null;
}

/**
 * Returns the wait for standbys that are still recovering, or null if there is no reason to wait any longer.
 * It applies if the choice would otherwise rely on the old primary's position alone.
 */
export function awaitRecoveringStandbys(view: ClusterView, reign: EpochState): GracePeriod | null {
  const untilMs = waitForStandbysUntilMs(view, reign);
  return view.nowMs < untilMs ? { kind: "patience", reason: "standbys-recovering", untilMs } : null;
}

/**
 * Checks whether fewer standbys have pledged than the next primary's commits will wait for, while another
 * standby is about to pledge.
 */
function isSyncStandbyPledgePending(
  view: ClusterView,
  reign: EpochState,
  pledgedIds: ReadonlySet<MemberId>,
  aboutToPledgeIds: readonly MemberId[],
): boolean {
  const standbys = [...pledgedIds].filter((id) => id !== reign.primaryId);
  // More than k standbys are needed, because one of them is promoted.
  const hasEnoughStandbys = standbys.length > nextRequiredStandbyCount(view, reign);
  return (
    !hasEnoughStandbys &&
    aboutToPledgeIds.some(
      (id) =>
        responsiveStandbyOf(view, id)?.isReplayingOwnWal !== true &&
        view.observations.get(id)?.isConnected !== false,
    )
  );
}

function isAboutToPledge(view: ClusterView, id: MemberId, pledgedIds: ReadonlySet<MemberId>): boolean {
  return !pledgedIds.has(id) && responsiveStandbyOf(view, id) !== null;
}

function isNonSyncStandbyAboutToPledge(view: ClusterView, reign: EpochState, id: MemberId): boolean {
  const standby = responsiveStandbyOf(view, id);
  const pledgedEpoch = view.observations.get(id)?.status.promises.pledgedEpoch ?? 0;
  return standby !== null && (pledgedEpoch < reign.epoch || standby.walReceiver !== null);
}
