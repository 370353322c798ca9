/** Answers the API's questions about decisions, with the decisions themselves and this member's view. */
import type { ApiPorts } from "../../api/http/ports.ts";
import type { Clock } from "../../base/clock.ts";
import type { MemberId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import type { Consensus } from "../../cluster/consensus.ts";
import { longestLeaseMs } from "../../cluster/state.ts";
import type { ClusterView } from "../../decision/cluster-view.ts";
import { explainLoss } from "../../decision/failover/explain.ts";
import { REASONS, type Reason } from "../../decision/reasons.ts";
import { wayOutOf } from "../../decision/ways-out.ts";

/**
 * What would happen, in this member's view. For facts that only a leader knows, it uses the most careful value.
 *
 * @param seenLsn how far the primary was seen to have written. Whoever holds a failover because of it is to explain it, too.
 */
export function explain(
  consensus: Pick<Consensus, "state" | "raft" | "observations">,
  selfId: MemberId,
  clock: Pick<Clock, "nowMs" | "wallMs">,
  lost: ReadonlySet<MemberId>,
  seenLsn: Lsn | null,
): ReturnType<typeof explainLoss> {
  const { state, raft, observations } = consensus;
  const nowMs = clock.nowMs();
  const primary = state.reign === null ? undefined : observations.get(state.reign.primaryId)?.status.postgres;
  const view: ClusterView = {
    state,
    selfId,
    observations,
    voterIds: raft.voterIds,
    nowMs,
    nowWallMs: clock.wallMs(),
    // Silence counts from when a member was last heard, whoever leads.
    leadingSinceMs: Number.NEGATIVE_INFINITY,
    reignSinceMs: Number.NEGATIVE_INFINITY,
    fenceSinceMs: null,
    lastFenceSinceMs: null,
    leaseUntilMs: nowMs + longestLeaseMs(state),
    primaryLsn: primary?.kind === "primary" ? primary.writtenLsn : seenLsn,
    formerLeaderId: null,
  };
  return explainLoss(view, lost, raft.leaderId);
}

/** The texts for a known reason. */
export const reasonOf: ApiPorts["reasonOf"] = (reason, hasOffer = true) => {
  if (!Object.hasOwn(REASONS, reason)) return null;
  return { text: REASONS[reason as Reason], wayOut: wayOutOf(reason as Reason, hasOffer) };
};
