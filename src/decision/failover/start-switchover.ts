/**
 * Starts a switchover that the leader itself carries out, such as a scheduled one or a step of a rolling
 * restart. If the primary's host has a `before-switchover` hook, the hook must agree first.
 */

import type { MemberId } from "../../base/ids.ts";
import { isExcludedOnlyAsUnfit } from "../../cluster/failover/unfit-target.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { memberName } from "../../cluster/state.ts";
import { type ClusterDecision, hold, propose } from "../cluster-decision.ts";
import type { ClusterView } from "../cluster-view.ts";
import type { Reason } from "../reasons.ts";

/**
 * Returns the next decision towards the switchover: to run the hook, to wait for its answer, or to propose
 * the switchover.
 * @param giveUp makes the decision for the case that the hook refuses. It gets a message with the hook's
 * reason.
 */
export function decideSwitchoverStart(
  view: ClusterView,
  reign: EpochState,
  { id, targetId, reason }: { readonly id: string; readonly targetId: MemberId; readonly reason: Reason },
  giveUp: (why: string) => ClusterDecision,
): ClusterDecision {
  const { primaryId, epoch } = reign;
  if (view.observations.get(primaryId)?.status.hooks?.guardsSwitchover === true) {
    const { question, answer = null } = view.handOver ?? {};
    if (question?.scheduleId !== id || question.targetId !== targetId)
      return {
        kind: "ask-hand-over",
        question: { scheduleId: id, primaryId, targetId },
        reason: "switchover-asking",
      };
    const name = memberName(view.state, primaryId);
    if (answer === null) return hold("switchover-asking", name);
    if (!answer.ok)
      return giveUp(`the hook before-switchover of ${name} refuses the switchover: ${answer.error}`);
  }
  const scheduleField = view.state.scheduledSwitchover?.id === id ? { scheduleId: id } : {};
  const outsideField = isExcludedOnlyAsUnfit(view, reign, targetId) ? ({ isOutside: true } as const) : {};
  return propose(
    { kind: "begin-switchover", targetId, operationId: id, epoch, ...scheduleField, ...outsideField },
    reason,
  );
}
