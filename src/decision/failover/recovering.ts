/**
 * Members that a failover waits for although it could end without them: they are heard, their PostgreSQL is on its way to a pledge, and
 * they may have commits that no pledged member has.
 */
import type { MemberId } from "../../base/ids.ts";
import { doubtOfMember } from "../../cluster/failover/known-data.ts";
import { type Reign, rulesOf } from "../../cluster/state.ts";
import { type ClusterView, isHeard } from "../cluster-view.ts";

/** A standby that was rewound cannot finish its recovery without a primary, and looks like any other. */
export const STANDBY_RECOVERY_MS_MAX = 60_000;
/** How long a server may take to begin its recovery. Not `restartMsMax`, which is about crashes, and may be 0. */
export const STANDBY_START_MS_MAX = 10_000;
const PRIMARY_START_MS_MAX = 60_000;

/**
 * Until when standbys that may have acknowledged commits of this epoch are waited for. If their files have whole pages more than the old
 * primary, its data is unknown anyway. Less than that only their replay shows.
 */
export function standbysAwaitedUntilMs(view: ClusterView, reign: Reign): number {
  const ofThisEpoch = rulesOf(reign).filter(({ isOfBefore }) => isOfBefore !== true);
  const ends = ofThisEpoch.flatMap(({ standbyIds }) =>
    standbyIds.map((id) => awaitedUntilMs(view, reign, id, STANDBY_START_MS_MAX)),
  );
  return Math.min(Math.max(...ends), fencedAtMs(view) + STANDBY_RECOVERY_MS_MAX);
}

/** Until when a primary that was stopped for a switchover is waited for. Its recovery needs nobody, and takes as long as it takes. */
export function primaryAwaitedUntilMs(view: ClusterView, reign: Reign): number {
  return awaitedUntilMs(view, reign, reign.primaryId, PRIMARY_START_MS_MAX);
}

function awaitedUntilMs(view: ClusterView, reign: Reign, id: MemberId, startMsMax: number): number {
  const status = view.observations.get(id)?.status;
  if (status === undefined || !isHeard(view, id) || doubtOfMember(view, id) !== null)
    return Number.NEGATIVE_INFINITY;
  const { postgres, promises } = status;
  if (postgres.kind === "starting" || (postgres.kind === "standby" && postgres.isReplayingOwnWal === true))
    return Number.POSITIVE_INFINITY;
  const isOnItsWay =
    postgres.kind === "standby"
      ? promises.pledgedEpoch < reign.epoch || postgres.walReceiver !== null
      : postgres.kind === "stopped" || postgres.kind === "unknown";
  return isOnItsWay ? fencedAtMs(view) + startMsMax : Number.NEGATIVE_INFINITY;
}

function fencedAtMs(view: ClusterView): number {
  return view.fenceSinceMs ?? view.nowMs;
}
