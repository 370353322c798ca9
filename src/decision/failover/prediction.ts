/**
 * The one prediction of what happens if members are lost or stopped. `explain`, the warning `no-failover`, the
 * metric, the console and the checks before maintenance all take their answer from here.
 *
 * `explain.ts` asks the leader's decisions. This file adds what the answering member cannot be sure of.
 */
import type { MemberId } from "../../base/ids.ts";
import { isReserveStandby, whyNotSynchronous } from "../../cluster/failover/non-synchronous-standbys.ts";
import { failureTimeoutsOf } from "../../cluster/failover/timeouts.ts";
import { memberById, memberName } from "../../cluster/state.ts";
import {
  type ClusterSnapshot,
  hasOpenStream,
  isUnreachable,
  leaderViewOf,
  reachablePrimaryOf,
  writability,
} from "../cluster-snapshot.ts";
import { type ClusterView, dataMembers, hasRecentContact, msSinceContact } from "../cluster-view.ts";
import { describeAsyncCommitLoss } from "./choose-successor.ts";
import {
  EMPTY_EXPLANATION,
  type ExplainedLoss,
  explainLoss,
  type Writes,
  writesAfterStop,
} from "./explain.ts";
import { acknowledgingIds, workingStandbyIds } from "./working-standbys.ts";

/**
 * Predicts the effect of losing these members, from the point of view of the member that took the snapshot.
 * @param lostIds the members whose hosts are lost at the same time. If empty, the present state is explained.
 */
export function predictLoss(snapshot: ClusterSnapshot, lostIds: readonly MemberId[]): ExplainedLoss {
  const view = viewOf(snapshot);
  const atBest = explainWithWritability(snapshot, view, lostIds);
  if (lostIds.length === 0 || atBest.writes === "blocked") return atBest;
  const unknown = (detail: string | null): ExplainedLoss => ({
    ...EMPTY_EXPLANATION,
    outcome: "unknown",
    writes: "unknown",
    isMajorityLeft: atBest.isMajorityLeft,
    detail,
  });
  const silentIds = silentMemberIds(snapshot, view).filter((id) => !lostIds.includes(id));
  const atWorst =
    silentIds.length === 0 ? atBest : explainWithWritability(snapshot, view, [...lostIds, ...silentIds]);
  const isPrimarySilent = silentIds.some((id) => id === view.state.reign?.primaryId);
  if (silentIds.length > 0 && (isPrimarySilent || atWorst.writes !== "available"))
    return unknown(describeSilence(snapshot, silentIds));
  return atWorst.writes === "unknown" ? unknown(atWorst.detail) : atWorst;
}

/** Predicts the loss of the primary. Null if no failover is expected, for lack of a primary or a second server. */
export function predictPrimaryLoss(snapshot: ClusterSnapshot): ExplainedLoss | null {
  const { state } = snapshot;
  return state.reign === null || dataMembers(state).length < 2
    ? null
    : predictLoss(snapshot, [state.reign.primaryId]);
}

/**
 * Predicts whether commits go on when a member's PostgreSQL is stopped as planned. Unlike a lost member it keeps
 * its vote, and a primary switches over first. If the answer is unknown, `detail` says why.
 */
export function predictStop(
  snapshot: ClusterSnapshot,
  id: MemberId,
): { readonly writes: Writes; readonly detail: string } {
  const view = viewOf(snapshot);
  const silentIds = silentMemberIds(snapshot, view).filter((each) => each !== id);
  const detail = describeSilence(snapshot, silentIds);
  if (silentIds.some((each) => each === view.state.reign?.primaryId)) return { writes: "unknown", detail };
  // Without a primary there are no commits that the stop could block.
  if (reachablePrimaryOf(snapshot) === null) return { writes: "available", detail };
  const atBest = writesAfterStop(view, id, []);
  return { writes: atBest === writesAfterStop(view, id, silentIds) ? atBest : "unknown", detail };
}

/**
 * Returns the standbys that acknowledge commits when `restartedId` is about to restart. The leader changes no rule for the sake of a
 * restart, except that it adds the reserve standbys. Another member that has gone silent is not relied on.
 */
export function reliableStandbyIds(snapshot: ClusterSnapshot, restartedId: MemberId): readonly MemberId[] {
  const view = viewOf(snapshot);
  const [reign, primary] = [view.state.reign, reachablePrimaryOf(snapshot)];
  if (reign === null || primary === null) return [];
  const reserveIds = workingStandbyIds(view, reign, primary).filter((id) => {
    const member = memberById(view.state, id);
    if (member === undefined || whyNotSynchronous(view.state, reign.primaryId, member) !== null) return false;
    return isReserveStandby(view, member, view.observations.get(id)?.status);
  });
  const silentIds = silentMemberIds(snapshot, view).filter((id) => id !== restartedId);
  return [...new Set([...acknowledgingIds(view, reign, primary), ...reserveIds])].filter(
    (id) => !silentIds.includes(id),
  );
}

/** Returns the leader's view with this member's newest status, which it may not have published yet. */
function viewOf(snapshot: ClusterSnapshot): ClusterView {
  const { selfId, selfStatus: status, nowMs } = snapshot;
  if (status === null) return leaderViewOf(snapshot);
  const own = { status, statusAtMs: nowMs, heardAtMs: nowMs, isConnected: true };
  return leaderViewOf({ ...snapshot, observations: new Map([...snapshot.observations, [selfId, own]]) });
}

/**
 * Returns the members that may be there or not. The leader counts a member until the heartbeat timeout, although its
 * connection has broken or its answers are overdue. After that, its PostgreSQL may still have a stream.
 */
function silentMemberIds(snapshot: ClusterSnapshot, view: ClusterView): readonly MemberId[] {
  const { spec, members } = view.state;
  const overdueMs = Math.max(spec.timing.suspectMs / 2, failureTimeoutsOf(spec).relayedContactMs);
  return members
    .map(({ id }) => id)
    .filter((id) => isUnreachable(snapshot, id) || msSinceContact(view, id) > overdueMs)
    .filter((id) => hasRecentContact(view, id) || hasOpenStream(snapshot, id));
}

function describeSilence({ state }: ClusterSnapshot, ids: readonly MemberId[]): string {
  const names = ids.map((id) => memberName(state, id)).join(" and ");
  return `${names} ${ids.length === 1 ? "has" : "have"} stopped responding, and may be down`;
}

/** Explains the loss, and corrects the explanation if the cluster already accepts no writes. */
function explainWithWritability(
  snapshot: ClusterSnapshot,
  view: ClusterView,
  lostIds: readonly MemberId[],
): ExplainedLoss {
  const explain = (ids: readonly MemberId[]) => explainLoss(view, new Set(ids), snapshot.raft.leaderId);
  const explained = withAsyncCommitLoss(snapshot, explain(lostIds));
  const { isWritable, reason } = writability(snapshot);
  const { reign, switchover } = snapshot.state;
  if (isWritable || reign === null || reign.fence !== null || lostIds.includes(reign.primaryId))
    return explained;
  // Writes have already stopped, so they do not continue, whichever other members are lost.
  const isDown = switchover === null && reachablePrimaryOf(snapshot) === null;
  const withoutPrimary = isDown ? explain([...lostIds, reign.primaryId]) : null;
  // A primary's member that responds still votes, although its PostgreSQL is down.
  const isVoteDecisive =
    explained.isMajorityLeft &&
    withoutPrimary?.isMajorityLeft === false &&
    !isUnreachable(snapshot, reign.primaryId);
  if (withoutPrimary !== null && !isVoteDecisive && LASTING_HOLD_REASONS.has(withoutPrimary.reason))
    return withoutPrimary;
  if (!isDown && explained.outcome === "commits-wait") return explained;
  // The leader may be about to end this outage.
  return { ...explained, outcome: "commits-wait", writes: "unknown", reason: null, detail: reason };
}

/** The reasons for which a primary that is down is not replaced, whatever WAL the standbys have. */
const LASTING_HOLD_REASONS: ReadonlySet<string | null> = new Set(["paused", "crash-loop", "majority-lost"]);

/**
 * Adds the possible loss of commits for which `synchronous_commit` is lowered. They wait for no standby, so
 * the rules of a failover do not cover them.
 */
function withAsyncCommitLoss(snapshot: ClusterSnapshot, explained: ExplainedLoss): ExplainedLoss {
  if (explained.outcome !== "failover" || explained.loss !== null) return explained;
  return { ...explained, loss: describeAsyncCommitLoss(reachablePrimaryOf(snapshot)) };
}
