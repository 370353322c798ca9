/**
 * Decides when the operation that adopts restored data is finished. A restore is safe once a second member
 * has its data. The leader makes this decision, because the restored host may be lost before then. The
 * function is pure.
 */
import { ONLY_COPY } from "../../cluster/history/operation-table.ts";
import type { Member } from "../../cluster/member.ts";
import type { ClusterState, Operation } from "../../cluster/state.ts";
import { type ClusterDecision, finish } from "../cluster-decision.ts";
import { stayingDataMembers } from "../cluster-view.ts";

/**
 * Decides whether to finish the adoption of restored data. Call it while a primary runs.
 *
 * @param streams checks whether a member streams WAL from that primary.
 * @returns null if the operation continues.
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
  // A member that an operator has stopped is included, because it must still get a copy of the data.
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
