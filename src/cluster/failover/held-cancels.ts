/** Defines which servers keep a cancel request from ending a commit's wait (`roadmap/0030-held-cancels.md`). */
import type { ClusterState } from "../state.ts";

export interface CancelHoldStatus {
  /** Whether the running server has the module. While none runs, it describes the last one that was seen. */
  readonly isLoaded: boolean;
  /** Why the last start has left the module out, although it was wanted. */
  readonly problem?: string;
  /**
   * Set by the member once a primary with the module was writable. Only then do standbys have every commit that an
   * earlier server without the module has reported.
   */
  readonly isProven?: true;
}

/** Returns the status with `isProven`, which stays until a server without the module is seen. */
export function withProof(hold: CancelHoldStatus, wasProven: boolean, isWritable: boolean): CancelHoldStatus {
  return hold.isLoaded && (wasProven || isWritable) ? { ...hold, isProven: true } : hold;
}

export function wantsCancelsHeld({ spec }: Pick<ClusterState, "spec">): boolean {
  return spec.replication?.holdCancels !== false;
}

/** Checks whether a restart would load or remove the module. It would not load one that has failed to load. */
export function isHoldPendingRestart(
  state: Pick<ClusterState, "spec">,
  { isLoaded, problem }: CancelHoldStatus,
): boolean {
  return wantsCancelsHeld(state) !== isLoaded && problem === undefined;
}
