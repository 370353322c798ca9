/** Checks whether the cluster could fail over automatically if its primary were lost now. */
import type { MemberId } from "../../base/ids.ts";
import type { SyncStandbys } from "../../cluster/safety/epoch-state.ts";
import { mayDegradeQuorum } from "../../cluster/spec/spec.ts";
import { memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable, leaderViewOf, statusOf } from "../cluster-snapshot.ts";
import { REASONS } from "../reasons.ts";
import { explain } from "./explain.ts";
import { spareStandbyIds } from "./first-rule.ts";

export interface FailoverReadiness {
  /**
   * True if, after a loss of the primary's host now, another member would take over automatically and could
   * acknowledge commits.
   */
  readonly isPossible: boolean;
  /** A sentence on why that is not possible. Null if it is possible. */
  readonly reason: string | null;
  /** Set if a standby would take over, and the cluster has no third server to acknowledge its commits. */
  readonly lacksStandbys?: boolean;
}

/**
 * Predicts the loss of the primary with the decisions of a real failover. Returns null if no failover is
 * expected, because there is no primary or no other member with PostgreSQL.
 */
export function failoverReadiness(snapshot: ClusterSnapshot): FailoverReadiness | null {
  const { state } = snapshot;
  const { reign } = state;
  const serverCount = state.members.filter(({ kind }) => kind === "data").length;
  if (reign === null || serverCount < 2) return null;
  const { outcome, reason, detail, cohort, successorId } = explain(snapshot, [reign.primaryId]);
  if (reason === "majority-lost")
    return {
      isPossible: false,
      reason: `If the primary ${memberName(state, reign.primaryId)} fails, too few voting members are left for a quorum.`,
    };
  if (reason === "waiting-for-pledges" && reign.cohort.k === 0 && reign.cohort.isLeased !== true)
    return {
      isPossible: false,
      reason: `Commits wait for no standby, so only the primary ${memberName(state, reign.primaryId)} is sure to have them all.`,
    };
  if (outcome !== "failover" || successorId === null) {
    const why = reason === null ? "No member could take over." : REASONS[reason];
    const sentence = `If the primary ${memberName(state, reign.primaryId)} is lost, no standby is promoted. ${why}`;
    return { isPossible: false, reason: detail === null ? sentence : `${sentence} (${detail})` };
  }
  if (hasStuckReplay(snapshot, successorId))
    return {
      isPossible: false,
      reason: `${memberName(state, successorId)} would be chosen for promotion, but its WAL replay is stuck.`,
    };
  // A standby that is ahead of the successor is not in its first rule, but joins by itself after a rewind.
  const laterIds = spareStandbyIds(leaderViewOf(snapshot), reign).filter((id) => id !== successorId);
  const laterRule = cohort && { ...cohort, standbyIds: [...new Set([...cohort.standbyIds, ...laterIds])] };
  if (!lacksStandbys(snapshot, laterRule, [reign.primaryId])) return { isPossible: true, reason: null };
  return {
    isPossible: false,
    reason: `${memberName(state, successorId)} would take over, but its commits would be blocked: too few standbys would be left.`,
    lacksStandbys: serverCount === 2,
  };
}

/**
 * Checks whether a successor's commits would wait, because too few of its synchronous standbys would run
 * after the loss of `lostIds`.
 */
export function lacksStandbys(
  snapshot: ClusterSnapshot,
  cohort: SyncStandbys | null,
  lostIds: readonly MemberId[],
): boolean {
  if (cohort === null || mayDegradeQuorum(snapshot.state.spec)) return false;
  const isRunningStandby = (id: MemberId) =>
    !isUnreachable(snapshot, id) && statusOf(snapshot, id)?.postgres.kind === "standby";
  return (
    cohort.standbyIds.filter(
      (id) => !lostIds.includes(id) && isRunningStandby(id) && !hasStuckReplay(snapshot, id),
    ).length < cohort.k
  );
}

function hasStuckReplay(snapshot: ClusterSnapshot, id: MemberId): boolean {
  return statusOf(snapshot, id)?.checks?.isReplayStuck === true;
}
