import type { OperationDocument } from "../../api/http/operation-document.ts";
import type { Tone } from "../parts/format-text.ts";

/** Names an operation's state. The API's `status` calls a paused operation running, and a cancelled one failed. */
export function operationStateOf({ status, isCancelled, restart }: OperationDocument): {
  readonly tone: Tone;
  readonly label: "Succeeded" | "Failed" | "Cancelled" | "Cancelling" | "Paused" | "Running";
} {
  if (status === "succeeded") return { tone: "good", label: "Succeeded" };
  if (status === "failed")
    return isCancelled ? { tone: "plain", label: "Cancelled" } : { tone: "bad", label: "Failed" };
  if (isCancelled) return { tone: "busy", label: "Cancelling" };
  return restart?.isPaused ? { tone: "warn", label: "Paused" } : { tone: "busy", label: "Running" };
}
