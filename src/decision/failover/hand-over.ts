/** The hook before-switchover on the primary's host, for a switchover that the leader begins. */

import type { MemberId } from "../../base/ids.ts";
import { memberName } from "../../cluster/state.ts";
import { type ClusterDecision, hold } from "../cluster-decision.ts";
import type { ClusterView } from "../cluster-view.ts";

/**
 * The question to the hook before-switchover. Null: there is no hook, or it has agreed.
 *
 * @param giveUp the decision if the hook refuses, with its message.
 */
export function askFirst(
  view: ClusterView,
  { id: scheduleId, primaryId }: { readonly id: string; readonly primaryId: MemberId },
  targetId: MemberId,
  giveUp: (why: string) => ClusterDecision,
): ClusterDecision | null {
  if (view.observations.get(primaryId)?.status.hooks?.guardsSwitchover !== true) return null;
  const { question, answer = null } = view.handOver ?? {};
  if (question?.scheduleId !== scheduleId || question.targetId !== targetId)
    return {
      kind: "ask-hand-over",
      question: { scheduleId, primaryId, targetId },
      reason: "switchover-asking",
    };
  if (answer === null) return hold("switchover-asking", memberName(view.state, primaryId));
  if (answer.ok) return null;
  const name = memberName(view.state, primaryId);
  return giveUp(`the hook before-switchover of ${name} refuses the switchover: ${answer.error}`);
}
