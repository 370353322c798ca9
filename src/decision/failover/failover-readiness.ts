import type { MemberId } from "../../base/ids.ts";
import { mayDegrade } from "../../cluster/spec/spec.ts";
import { memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../cluster-snapshot.ts";
import { REASONS } from "../reasons.ts";
import { explain } from "./explain.ts";

export interface FailoverReadiness {
  /** If the primary's host were lost now, another member would take over by itself, and commits would go on there. */
  readonly isPossible: boolean;
  /** Why not, as a sentence. Null: it is possible. */
  readonly reason: string | null;
}

/** By the decisions of a real failover. Null: there is no primary to lose, or no other member with PostgreSQL, so none is expected. */
export function failoverReadiness(snapshot: ClusterSnapshot): FailoverReadiness | null {
  const { state } = snapshot;
  const { reign } = state;
  if (reign === null || state.members.filter(({ kind }) => kind === "data").length < 2) return null;
  const { outcome, reason, detail, cohort, successorId } = explain(snapshot, [reign.primaryId]);
  if (reason === "majority-lost")
    return {
      isPossible: false,
      reason: `If the primary ${memberName(state, reign.primaryId)} fails, too few voting members are left for a quorum.`,
    };
  if (outcome !== "failover" || successorId === null) {
    const why = reason === null ? "No member could take over." : REASONS[reason];
    const after = `If the primary ${memberName(state, reign.primaryId)} is lost, no standby is promoted. ${why}`;
    return { isPossible: false, reason: detail === null ? after : `${after} (${detail})` };
  }
  const isStuck = (id: MemberId) => statusOf(snapshot, id)?.checks?.isReplayStuck === true;
  if (isStuck(successorId))
    return {
      isPossible: false,
      reason: `${memberName(state, successorId)} would be chosen for promotion, but its WAL replay is stuck.`,
    };
  if (cohort === null || cohort.k === 0 || mayDegrade(state.spec)) return { isPossible: true, reason: null };
  const left = cohort.standbyIds.filter(
    (id) =>
      id !== reign.primaryId &&
      !isUnreachable(snapshot, id) &&
      !isStuck(id) &&
      statusOf(snapshot, id)?.postgres.kind === "standby",
  );
  if (left.length >= cohort.k) return { isPossible: true, reason: null };
  return {
    isPossible: false,
    reason: `${memberName(state, successorId)} would take over, but its commits would be blocked: too few standbys would be left.`,
  };
}
