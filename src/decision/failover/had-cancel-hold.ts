/** Tells the history whether the old primary had the module that holds cancel requests. */
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import type { FailoverRecord } from "../../cluster/state.ts";
import type { ClusterView } from "../cluster-view.ts";

/** Returns the field for the successor's appointment, or no field unless the module was seen. */
export function cancelHoldField(
  { observations, primariesSeen = [] }: ClusterView,
  { epoch, primaryId }: EpochState,
): Pick<FailoverRecord, "hadCancelHold"> {
  const last = observations.get(primaryId)?.status;
  // A server that was started since may have a module that the primary lacked.
  const isSameServer = last?.postgres.kind === "primary" || last?.postgres.kind === "stopped";
  const status = primariesSeen.find((each) => each.epoch === epoch)?.status ?? (isSameServer ? last : null);
  return status?.cancelHold?.isProven === true ? { hadCancelHold: true } : {};
}
