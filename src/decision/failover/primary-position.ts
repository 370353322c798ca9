/** Keeps track of how far a primary has written, from which the size of a loss under a lease is measured (F37). */
import type { EpochState, Fence } from "../../cluster/safety/epoch-state.ts";
import type { ClusterView } from "../cluster-view.ts";
import { isLeasedEpoch } from "../safety/quorum.ts";

/** Returns the field with which a fence records the primary's last position, or no field if none is needed or known. */
export function primaryPositionField(
  { primaryLsn }: ClusterView,
  reign: EpochState,
): Pick<Fence, "primaryLsn"> {
  return isLeasedEpoch(reign) && primaryLsn !== null ? { primaryLsn } : {};
}

/**
 * Returns the highest LSN that the primary is known to have written, or 0. If all members have restarted before the
 * fence, only the positions that the Raft log records about once a minute are left.
 */
export function knownPrimaryLsn({ state, primaryLsn }: ClusterView, { epoch, fence }: EpochState): number {
  const notedLsns = state.members.flatMap(({ noted }) =>
    noted?.position.epoch === epoch ? noted.position.lsn : [],
  );
  return Math.max(primaryLsn ?? 0, fence?.primaryLsn ?? 0, ...notedLsns);
}
