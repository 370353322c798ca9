/**
 * Members that a failover waits for although it could end without them: they are heard, their PostgreSQL is on its way to a pledge, and
 * they may have commits that no pledged member has.
 */
import type { MemberId } from "../base/ids.ts";
import { failoverOf } from "../cluster/spec.ts";
import { type Reign, rulesOf } from "../cluster/state.ts";
import { type ClusterView, isHeard } from "./cluster-view.ts";

/**
 * The standbys that may have acknowledged commits of this epoch, and still recover. Only they can show that the old primary's volume was
 * put back from a snapshot of the same epoch.
 */
export function recoveringStandbys(view: ClusterView, reign: Reign): readonly MemberId[] {
  const ofThisEpoch = rulesOf(reign).filter(({ isOfBefore }) => isOfBefore !== true);
  const standbyIds = new Set(ofThisEpoch.flatMap((rule) => rule.standbyIds));
  return [...standbyIds].filter((id) => isRecovering(view, reign, id));
}

/** A recovery takes as long as it takes. A server that does not even begin one is given up after `restartMsMax`. */
export function isRecovering(view: ClusterView, reign: Reign, id: MemberId): boolean {
  const status = view.observations.get(id)?.status;
  if (status === undefined || !isHeard(view, id) || status.isRestored === true) return false;
  const { postgres, promises } = status;
  if (postgres.kind === "starting") return true;
  if (postgres.kind === "standby" && postgres.isReplayingOwnWal === true) return true;
  const isOnItsWay =
    postgres.kind === "standby"
      ? promises.pledgedEpoch < reign.epoch || postgres.walReceiver !== null
      : postgres.kind === "stopped" || postgres.kind === "unknown";
  return isOnItsWay && view.nowMs < startsUntilMs(view);
}

/** Until when a server may begin its recovery. */
export function startsUntilMs(view: ClusterView): number {
  return (view.fenceSinceMs ?? view.nowMs) + failoverOf(view.state.spec).restartMsMax;
}
