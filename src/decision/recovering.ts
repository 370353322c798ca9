/**
 * Members that a failover waits for although it could end without them: they are heard, their PostgreSQL is on its way to a pledge, and
 * they may have commits that no pledged member has.
 */
import type { MemberId } from "../base/ids.ts";
import { doubtOfMember } from "../cluster/known-data.ts";
import { type Reign, rulesOf } from "../cluster/state.ts";
import { type ClusterView, heardStandby, isHeard } from "./cluster-view.ts";

/** For a standby whose files show no more WAL than the old primary has. One that was rewound cannot finish without a primary. */
const STANDBY_RECOVERY_MS_MAX = 60_000;
/** The files show the end of the WAL by whole pages. */
const PAGE_BYTES = 8_192;
/** How long a server may take to begin its recovery. Not `restartMsMax`, which is about crashes, and may be 0. */
const STANDBY_START_MS_MAX = 10_000;
const PRIMARY_START_MS_MAX = 60_000;

/**
 * Until when standbys that may have acknowledged commits of this epoch are waited for. Only they can show that the old primary's volume
 * was put back from a snapshot of the same epoch.
 */
export function standbysAwaitedUntilMs(view: ClusterView, reign: Reign): number {
  const ofThisEpoch = rulesOf(reign).filter(({ isOfBefore }) => isOfBefore !== true);
  const primaryLsn = heardStandby(view, reign.primaryId)?.receivedLsn ?? Number.POSITIVE_INFINITY;
  const untilMs = (id: MemberId) => {
    const hasMore = (view.observations.get(id)?.status.reach?.lsn ?? 0) - PAGE_BYTES > primaryLsn;
    const lastMs = hasMore ? Number.POSITIVE_INFINITY : fencedAtMs(view) + STANDBY_RECOVERY_MS_MAX;
    return Math.min(awaitedUntilMs(view, reign, id, STANDBY_START_MS_MAX), lastMs);
  };
  return Math.max(...ofThisEpoch.flatMap(({ standbyIds }) => standbyIds.map(untilMs)));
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
