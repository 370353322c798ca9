/** Decides what to do about a PostgreSQL that runs but refuses new sessions (`cluster/status/refusal.ts`). */
import type { MemberId } from "../../base/ids.ts";
import { standbyNameOf } from "../../cluster/state.ts";
import { isCuredByRestart, type LastingRefusal, REFUSAL_GRACE_MS } from "../../cluster/status/refusal.ts";
import { type ClusterView, responsiveStandbyOf } from "../cluster-view.ts";
import { effectiveDelayOf } from "../desired-settings.ts";
import type { MemberView } from "../member-view.ts";
import { act, type Plan } from "../plan.ts";
import { areCommitsWaitingForSelf } from "../replication/blocked-replay.ts";

/**
 * The time limit for the fast shutdown of such a server. It is short because the shutdown may need the very
 * resource that the server has lost.
 */
const REFUSING_STOP_MS_MAX = 3_000;

/**
 * Plans to stop a standby that refuses sessions. The next iteration of the member's loop starts it again.
 * Returns null if a restart would not help or would do harm, and for a primary, about which the leader
 * decides.
 */
export function decideRefusingStandby(view: MemberView): Plan | null {
  const { state, selfId, refusal, postgres } = view;
  const isAppointed = state.reign?.primaryId === selfId && state.reign.fence === null;
  if (refusal == null || isAppointed || !view.hasStandbySignal) return null;
  if (!isCuredByRestart(refusal) || refusal.forMs < REFUSAL_GRACE_MS || effectiveDelayOf(view) !== null)
    return null;
  const isRestartNeeded = areCommitsWaitingForSelf(view) || (view.fenceKnownMs ?? 0) >= REFUSAL_GRACE_MS;
  // A restart resumes a paused replay, and the pause may be all that preserves a dropped table.
  const isPaused = postgres.kind === "standby" && postgres.isPaused === true;
  // A standby that has only lost its Unix socket still acknowledges commits, and it may fail to start again.
  const isRisky = refusal.cause === "socket" && !canCommitWithoutSelf(view);
  if ((isPaused || isRisky) && !isRestartNeeded) return null;
  const stop = { kind: "stop", mode: "fast", withinMs: REFUSING_STOP_MS_MAX } as const;
  return { ...act("restarting-sick", stop), detail: refusal.why };
}

/**
 * Checks whether the primary receives this standby's acknowledgements, whatever else fails on the standby,
 * and whether commits would wait without them.
 */
export function isNeededForCommits({ state, selfId, primary, promises, observations }: MemberView): boolean {
  const primaryPostgres = primary?.isConnected === true ? primary.status.postgres : undefined;
  if (state.reign?.fence !== null || primaryPostgres?.kind !== "primary") return false;
  const { standbyIds, k } = state.reign.pendingCohort ?? state.reign.cohort;
  const acknowledgingIds = standbyIds.filter((id) =>
    primaryPostgres.standbys.some(
      (each) =>
        each.name === standbyNameOf(state, id) && each.state === "streaming" && each.stuckMs === undefined,
    ),
  );
  // Another standby that is unresponsive does not count, because it is about to be restarted too.
  const otherIds = acknowledgingIds.filter(
    (id) => id !== selfId && observations.get(id)?.status.postgres.kind !== "unresponsive",
  );
  return promises.walEpoch === state.reign.epoch && acknowledgingIds.includes(selfId) && otherIds.length < k;
}

/**
 * Checks whether commits would continue without this standby. If several standbys have lost their Unix
 * sockets, they are restarted in the order of the member list.
 */
function canCommitWithoutSelf({ state: { reign, members }, selfId, observations }: MemberView): boolean {
  if (reign === null) return true;
  const ownIndex = members.findIndex(({ id }) => id === selfId);
  const remainingStandbys = members.filter(({ id }, index) => {
    const observation = observations.get(id);
    if (index === ownIndex || observation?.isConnected !== true) return false;
    const { postgres, checks } = observation.status;
    if (checks?.refusal?.cause === "socket") return index > ownIndex;
    return postgres.kind === "standby" && postgres.walReceiver?.status === "streaming";
  });
  const { standbyIds, k } = reign.pendingCohort ?? reign.cohort;
  return (
    !standbyIds.includes(selfId) || remainingStandbys.filter(({ id }) => standbyIds.includes(id)).length >= k
  );
}

/** A fault that hits all hosts at once has shown on each of them after this time. */
const FAULT_SPREAD_MS = 2_000;

/**
 * Checks whether the standby is unaffected by the fault for which the primary refuses sessions, so that it
 * would not refuse them after a promotion. The standby must have admitted a new session well after the
 * primary's refusals began, and must by then have replayed the WAL that may be their cause.
 */
export function isUnaffectedByRefusal(
  view: ClusterView,
  primaryId: MemberId,
  refusal: LastingRefusal,
  id: MemberId,
): boolean {
  const [primary, standby] = [view.observations.get(primaryId), view.observations.get(id)];
  const admitted = standby?.status.checks?.admitted;
  if (primary === undefined || standby === undefined || admitted === undefined) return false;
  const receivedLsns = [...view.observations.keys()].map(
    (each) => responsiveStandbyOf(view, each)?.receivedLsn ?? 0,
  );
  const wasAdmittedLater =
    standby.statusAtMs - admitted.agoMs >= primary.statusAtMs - refusal.forMs + FAULT_SPREAD_MS;
  return wasAdmittedLater && admitted.replayedLsn >= (refusal.writtenLsn ?? Math.max(...receivedLsns));
}
