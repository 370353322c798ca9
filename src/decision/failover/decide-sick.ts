/** Decides what to do about a PostgreSQL that runs but refuses new sessions (`cluster/status/refusal.ts`). */
import type { MemberId } from "../../base/ids.ts";
import { standbyNameOf } from "../../cluster/state.ts";
import { isCuredByRestart, type LastingRefusal, REFUSAL_MS_MAX } from "../../cluster/status/refusal.ts";
import { type ClusterView, heardStandby } from "../cluster-view.ts";
import { delayInForce } from "../desired-settings.ts";
import type { MemberView } from "../member-view.ts";
import { act, type Plan } from "../plan.ts";
import { isAwaitedByCommits } from "../replication/held-replay.ts";

/**
 * The time limit for the fast shutdown of such a server. It is short because the shutdown may need the very
 * resource that the server has lost.
 */
const SICK_STOP_MS_MAX = 3_000;

/**
 * Plans to stop a standby that refuses sessions. The next iteration of the member's loop starts it again.
 * Returns null if a restart would not help or would do harm, and for a primary, about which the leader
 * decides.
 */
export function decideSickStandby(view: MemberView): Plan | null {
  const { state, selfId, refusal, postgres } = view;
  const isAppointed = state.reign?.primaryId === selfId && state.reign.fence === null;
  if (refusal == null || isAppointed || !view.hasStandbySignal) return null;
  if (!isCuredByRestart(refusal) || refusal.forMs < REFUSAL_MS_MAX || delayInForce(view) !== null)
    return null;
  const isNeeded = isAwaitedByCommits(view) || (view.fenceKnownMs ?? 0) >= REFUSAL_MS_MAX;
  // A restart resumes a paused replay, and the pause may be all that preserves a dropped table.
  const isPaused = postgres.kind === "standby" && postgres.isPaused === true;
  // A standby that has only lost its Unix socket still acknowledges commits, and it may fail to start again.
  const isRisky = refusal.cause === "socket" && !canBeSpared(view);
  if ((isPaused || isRisky) && !isNeeded) return null;
  const stop = { kind: "stop", mode: "fast", withinMs: SICK_STOP_MS_MAX } as const;
  return { ...act("restarting-sick", stop), detail: refusal.why };
}

/**
 * Checks whether the primary receives this standby's acknowledgements, whatever else fails on the standby,
 * and whether commits would wait without them.
 */
export function commitsRestOn({ state, selfId, primary, promises, observations }: MemberView): boolean {
  const theirs = primary?.isConnected === true ? primary.status.postgres : undefined;
  if (state.reign?.fence !== null || theirs?.kind !== "primary") return false;
  const { standbyIds, k } = state.reign.pendingCohort ?? state.reign.cohort;
  const acknowledging = standbyIds.filter((id) =>
    theirs.standbys.some(
      (each) =>
        each.name === standbyNameOf(state, id) && each.state === "streaming" && each.stuckMs === undefined,
    ),
  );
  // Another standby that is unresponsive does not count, because it is about to be restarted too.
  const others = acknowledging.filter(
    (id) => id !== selfId && observations.get(id)?.status.postgres.kind !== "unresponsive",
  );
  return promises.walEpoch === state.reign.epoch && acknowledging.includes(selfId) && others.length < k;
}

/**
 * Checks whether commits would continue without this standby. If several standbys have lost their Unix
 * sockets, they are restarted in the order of the member list.
 */
function canBeSpared({ state: { reign, members }, selfId, observations }: MemberView): boolean {
  if (reign === null) return true;
  const place = members.findIndex(({ id }) => id === selfId);
  const staying = members.filter(({ id }, at) => {
    const seen = observations.get(id);
    if (at === place || seen?.isConnected !== true) return false;
    const { postgres, checks } = seen.status;
    if (checks?.refusal?.cause === "socket") return at > place;
    return postgres.kind === "standby" && postgres.walReceiver?.status === "streaming";
  });
  const { standbyIds, k } = reign.pendingCohort ?? reign.cohort;
  return !standbyIds.includes(selfId) || staying.filter(({ id }) => standbyIds.includes(id)).length >= k;
}

/** A fault that hits all hosts at once has shown on each of them after this time. */
const SPREAD_MS = 2_000;

/**
 * Checks whether the standby is unaffected by the fault for which the primary refuses sessions, so that it
 * would not refuse them after a promotion. The standby must have admitted a new session well after the
 * primary's refusals began, and must by then have replayed the WAL that may be their cause.
 */
export function isSpared(
  view: ClusterView,
  primaryId: MemberId,
  refusal: LastingRefusal,
  id: MemberId,
): boolean {
  const [primary, standby] = [view.observations.get(primaryId), view.observations.get(id)];
  const admitted = standby?.status.checks?.admitted;
  if (primary === undefined || standby === undefined || admitted === undefined) return false;
  const received = [...view.observations.keys()].map((each) => heardStandby(view, each)?.receivedLsn ?? 0);
  const isAfter = standby.statusAtMs - admitted.agoMs >= primary.statusAtMs - refusal.forMs + SPREAD_MS;
  return isAfter && admitted.replayedLsn >= (refusal.writtenLsn ?? Math.max(...received));
}
