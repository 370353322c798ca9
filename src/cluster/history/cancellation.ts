/** Tells an operation that an operator has cancelled from one that has failed. Both end with the status `failed`. */
import type { ClusterState, Operation } from "../state.ts";

const CANCELLATION_CODES: readonly (string | undefined)[] = ["restart.cancelled", "authority.cancelled"];

/** Some operations record their cancellation only as the text of their last line, so these words are a format. */
const CANCELLATION_TEXT = / cancelled (?:it|the restart)\b/;

/** Checks whether a cancellation has ended the operation, or is about to. One that came too late does not count. */
export function isCancelled({ restart }: ClusterState, { id, status, cancelledBy, log }: Operation): boolean {
  if (status === "succeeded") return false;
  if (cancelledBy !== undefined) return true;
  if (status === "running") return restart?.operationId === id && restart.cancelledBy !== undefined;
  const last = log.at(-1);
  return (
    CANCELLATION_CODES.includes(last?.code) ||
    typeof last?.fields?.["cancelledBy"] === "string" ||
    CANCELLATION_TEXT.test(last?.message ?? "")
  );
}
