import type { MemberId } from "../base/ids.ts";
import type { Change } from "../cluster/command.ts";
import type { PhaseArgument } from "../cluster/history/operation-phase.ts";
import type { SwitchoverHookRequest } from "./cluster-view.ts";
import type { Reason } from "./reasons.ts";

/** The leader's next step. The leader does one thing at a time, and waiting (a hold) is a decision too. */
export type ClusterDecision =
  | { readonly kind: "propose"; readonly change: Change; readonly reason: Reason }
  | { readonly kind: "transfer-leadership"; readonly to: MemberId; readonly reason: Reason }
  /**
   * The `before-switchover` hook on the primary's host must approve first. The leader does not block on the
   * hook: a later decision finds the hook's answer in its `ClusterView`.
   */
  | { readonly kind: "ask-hand-over"; readonly question: SwitchoverHookRequest; readonly reason: Reason }
  /**
   * The leader does nothing for now. If `atMs` is set, the leader decides again at that time even if nothing
   * has changed.
   */
  | {
      readonly kind: "hold";
      readonly reason: Reason;
      readonly detail: string | null;
      readonly atMs: number | null;
      /** The member whose WAL replay the leader waits for. That member ends whatever blocks its replay. */
      readonly awaitedId?: MemberId;
    };

export type Hold = Extract<ClusterDecision, { kind: "hold" }>;

/** Returns the decision to propose this change, with its reason. */
export function propose(change: Change, reason: Reason): ClusterDecision {
  return { kind: "propose", change, reason };
}

/** Returns the decision to finish an operation, with the last line of its log. */
export function finishOperation(
  operationId: string,
  status: "succeeded" | "failed",
  message: string,
  reason: Reason = "operation-done",
): ClusterDecision {
  return propose({ kind: "finish-operation", operationId, status, message }, reason);
}

/** Returns the decision to move an operation to its next phase, with a line for its log. */
export function advanceOperation<Text extends string>(
  operationId: string,
  phase: PhaseArgument<Text>,
  message: string,
): ClusterDecision {
  return propose({ kind: "progress-operation", operationId, phase, message }, "operation-progress");
}

/**
 * Returns the decision to wait.
 * @param detail a text for people that adds to the reason, usually the names of members.
 * @param atMs when to decide again even if nothing changes, by the monotonic clock. If null, the leader
 * decides again only after a change.
 */
export function hold(reason: Reason, detail: string | null = null, atMs: number | null = null): Hold {
  return { kind: "hold", reason, detail, atMs };
}
