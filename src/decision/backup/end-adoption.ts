/**
 * Decides when the operation that adopts restored data is finished. A restore is safe once a second member
 * has its data. The leader makes this decision, because the restored host may be lost before then. The
 * function is pure.
 */
import { ONLY_COPY_PHASE } from "../../cluster/history/operation-table.ts";
import type { Member } from "../../cluster/member.ts";
import type { ClusterState, Operation } from "../../cluster/state.ts";
import { type ClusterDecision, finishOperation } from "../cluster-decision.ts";
import { stayingDataMembers } from "../cluster-view.ts";

/**
 * Decides whether to finish the adoption of restored data. Call it while a primary runs.
 *
 * @param isStreaming checks whether a member streams WAL from that primary.
 * @returns null if the operation continues.
 */
export function decideRestoreAdoptionEnd(
  state: ClusterState,
  { id: operationId, phase }: Operation,
  isStreaming: (member: Member) => boolean,
): ClusterDecision | null {
  const { reign } = state;
  if (phase !== ONLY_COPY_PHASE || reign === null) return null;
  if (reign.tookOverAt?.isRestored !== true)
    return finishOperation(operationId, "failed", "an operator has discarded the restored data");
  // A member that an operator has stopped is included, because it must still get a copy of the data.
  const otherDataMembers = stayingDataMembers(state).filter(({ id }) => id !== reign.primaryId);
  if (otherDataMembers.length === 0)
    return finishOperation(
      operationId,
      "succeeded",
      "the member is primary with the restored data, and there is no standby to clone",
    );
  const streamingStandby = otherDataMembers.find(isStreaming);
  return streamingStandby === undefined
    ? null
    : finishOperation(
        operationId,
        "succeeded",
        `the primary and ${streamingStandby.name} have the restored data`,
      );
}
