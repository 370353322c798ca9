/** A restore is safe once a second member has its data. The restored host may be lost before that, so the leader decides. Pure. */
import { ONLY_COPY } from "../../cluster/history/operation-table.ts";
import type { Member } from "../../cluster/member.ts";
import type { ClusterState, Operation } from "../../cluster/state.ts";
import { type ClusterDecision, finish } from "../cluster-decision.ts";
import { stayingDataMembers } from "../cluster-view.ts";

/**
 * While a primary runs. Null: the operation goes on.
 *
 * @param streams whether a member receives that primary's WAL.
 */
export function endAdoption(
  state: ClusterState,
  { id: operationId, phase }: Operation,
  streams: (member: Member) => boolean,
): ClusterDecision | null {
  const { reign } = state;
  if (phase !== ONLY_COPY || reign === null) return null;
  if (reign.tookOverAt?.isRestored !== true)
    return finish(operationId, "failed", "an operator has discarded the restored data");
  // A member that an operator has stopped is still to have a copy.
  const others = stayingDataMembers(state).filter(({ id }) => id !== reign.primaryId);
  if (others.length === 0)
    return finish(
      operationId,
      "succeeded",
      "the member is primary with the restored data, and there is no standby to clone",
    );
  const second = others.find(streams);
  return second === undefined
    ? null
    : finish(operationId, "succeeded", `the primary and ${second.name} have the restored data`);
}
