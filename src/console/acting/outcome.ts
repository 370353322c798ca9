/** Interprets the answer to a write: what it proves about the change, and how to show that. */

import type { ConsoleWriteRoute } from "../../api/console/console-writes.ts";
import type { ProblemDocument } from "../../api/http/problem.ts";
import type { Contracts } from "../../api/server/endpoints.ts";
import type { Result } from "../../base/result.ts";
import type { ConsoleAction } from "./plans.ts";

export type WriteOutcome =
  /**
   * With `begun`, an operation has started, and only that operation will show whether the write succeeds.
   * With `said`, the write was accepted and has no operation to follow, so the console shows `text`.
   */
  | { readonly kind: "begun"; readonly operation: string }
  | { readonly kind: "said"; readonly text: string }
  | { readonly kind: "refused"; readonly text: string; readonly hint: string }
  /**
   * The change may have been made, or may still be made. Repeating the request with the same Idempotency-Key
   * finds out.
   */
  | { readonly kind: "unknown"; readonly text: string };

type WriteResponse = Result<
  Contracts[ConsoleWriteRoute]["answer"],
  { readonly problem: ProblemDocument | null; readonly text: string }
>;

/**
 * Returns the outcome of a write. Each sentence is derived from the answer, which shows the state after the
 * change.
 * @param isRepeated whether the request is a repetition after a lost answer. A 503 then proves nothing,
 * because a member without a Raft leader cannot know the result of the first attempt.
 */
export function writeOutcomeOf(
  act: ConsoleAction,
  response: WriteResponse,
  isRepeated = false,
): WriteOutcome {
  if (!response.ok) {
    const { problem, text } = response.error;
    if (
      problem === null ||
      (problem.status >= 500 && (problem.status !== 503 || isRepeated)) ||
      problem.isPartlyDone === true
    )
      return { kind: "unknown", text };
    const fields = (problem.errors ?? []).map(({ field, message }) => `${field}: ${message}`);
    return { kind: "refused", text, hint: [...fields, problem.hint ?? ""].join(" ") };
  }
  const answer = response.value;
  if (Array.isArray(answer)) {
    if (act.kind === "unschedule")
      return {
        kind: "said",
        text: answer.length === 0 ? "No switchover is scheduled." : "Another switchover is scheduled.",
      };
    const reasons = answer.flatMap((each) => ("reason" in each ? [each.reason] : []));
    return {
      kind: "said",
      text:
        reasons.length === 0
          ? "Automatic failover is on."
          : `Automatic failover is paused: ${reasons.join("; ")}`,
    };
  }
  if ("status" in answer) return { kind: "begun", operation: answer.id };
  if ("operation" in answer && answer.operation !== undefined)
    return { kind: "begun", operation: answer.operation };
  return { kind: "said", text: "The backup has begun. The list of backups will show how it ends." };
}
