import type { MemberId } from "../base/ids.ts";
import type { Change } from "../cluster/command.ts";
import type { HandOverQuestion } from "./cluster-view.ts";
import type { Reason } from "./reasons.ts";

/** The leader's next step: one thing at a time. To hold is a decision too. */
export type ClusterDecision =
  | { readonly kind: "propose"; readonly change: Change; readonly reason: Reason }
  | { readonly kind: "transfer-leadership"; readonly to: MemberId; readonly reason: Reason }
  /**
   * The hook before-switchover on the primary's host must answer first. The answer comes with a later view, and nothing waits for it.
   */
  | { readonly kind: "ask-hand-over"; readonly question: HandOverQuestion; readonly reason: Reason }
  /** Nothing now. `atMs`: look again then, even without a change. */
  | {
      readonly kind: "hold";
      readonly reason: Reason;
      readonly detail: string | null;
      readonly atMs: number | null;
    };

export type Hold = Extract<ClusterDecision, { kind: "hold" }>;

/** Proposes this change next, with its reason. */
export function propose(change: Change, reason: Reason): ClusterDecision {
  return { kind: "propose", change, reason };
}

/** Proposes the end of an operation, with the last line of its log. */
export function finish(
  operationId: string,
  status: "succeeded" | "failed",
  message: string,
  reason: Reason = "operation-done",
): ClusterDecision {
  return propose({ kind: "finish-operation", operationId, status, message }, reason);
}

/** Proposes the next phase of an operation, with a line for its log. */
export function progress(operationId: string, phase: string, message: string): ClusterDecision {
  return propose({ kind: "progress-operation", operationId, phase, message }, "operation-progress");
}

/**
 * Proposes nothing now.
 *
 * @param detail more than the reason says, for people: usually names.
 * @param atMs when to look again without a change, by the monotonic clock; null: only after a change.
 */
export function hold(reason: Reason, detail: string | null = null, atMs: number | null = null): Hold {
  return { kind: "hold", reason, detail, atMs };
}
