/** What is done about a server that runs and refuses new sessions (`cluster/status/refusal.ts`). */
import type { MemberId } from "../../base/ids.ts";
import { standbyNameOf } from "../../cluster/state.ts";
import { isCuredByRestart, type LastingRefusal, REFUSAL_MS_MAX } from "../../cluster/status/refusal.ts";
import { type ClusterView, heardStandby } from "../cluster-view.ts";
import { delayInForce } from "../desired-settings.ts";
import type { MemberView } from "../member-view.ts";
import { act, type Plan } from "../plan.ts";
import { isAwaitedByCommits } from "../replication/held-replay.ts";

/** Its shutdown may need what it has lost. */
const SICK_STOP_MS_MAX = 3_000;

/** A standby is stopped, and the next turn starts it. Null: a restart would not help, or do harm. A primary is the leader's decision. */
export function decideSickStandby(view: MemberView): Plan | null {
  const { state, selfId, refusal, postgres } = view;
  const isAppointed = state.reign?.primaryId === selfId && state.reign.fence === null;
  if (refusal == null || isAppointed || !view.hasStandbySignal) return null;
  if (!isCuredByRestart(refusal) || refusal.forMs < REFUSAL_MS_MAX || delayInForce(view) !== null)
    return null;
  const isNeeded = isAwaitedByCommits(view) || (view.fenceKnownMs ?? 0) >= REFUSAL_MS_MAX;
  // A restart ends a pause of replay, which may be all that keeps a dropped table.
  const isPaused = postgres.kind === "standby" && postgres.isPaused === true;
  // Without its socket it still acknowledges commits, and no start is sure to succeed.
  const isRisky = refusal.cause === "socket" && !canBeSpared(view);
  if ((isPaused || isRisky) && !isNeeded) return null;
  const stop = { kind: "stop", mode: "fast", withinMs: SICK_STOP_MS_MAX } as const;
  return { ...act("restarting-sick", stop), detail: refusal.why };
}

/** The primary hears this standby's acknowledgements, whatever else fails there, and would wait without them. */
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
  // Another one that hangs is about to be restarted, too.
  const others = acknowledging.filter(
    (id) => id !== selfId && observations.get(id)?.status.postgres.kind !== "unresponsive",
  );
  return promises.walEpoch === state.reign.epoch && acknowledging.includes(selfId) && others.length < k;
}

/** Commits go on without this standby. Of those that have lost their sockets, the first in the list of members goes first. */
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

/** What befalls all hosts at once has shown on each by then. */
const SPREAD_MS = 2_000;

/**
 * The standby has let a new session in well after the primary began to refuse them, and had replayed the WAL that may be the cause. So it
 * would not inherit that refusal.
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
