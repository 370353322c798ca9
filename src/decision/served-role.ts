import type { MemberStatus } from "../cluster/observation.ts";
import type { ClusterState } from "../cluster/state.ts";

/**
 * The role in which a member's PostgreSQL serves clients, named as in Patroni's callbacks. `none` means that
 * the server is not the primary, whatever it was before, and does not stream from one yet.
 */
export type ServedRole = "primary" | "replica" | "none";

/**
 * Returns the confirmed role of a member's PostgreSQL. Returns null if the server is about to become primary,
 * or is the primary and briefly unavailable. No hook runs in that case.
 */
export function servedRole({ reign }: ClusterState, status: MemberStatus): ServedRole | null {
  const { memberId, postgres, promises, reason } = status;
  if (reign === null) return null;
  if (reign.primaryId !== memberId) {
    const isStreaming = postgres.kind === "standby" && postgres.walReceiver?.status === "streaming";
    return reign.fence === null && isStreaming ? "replica" : "none";
  }
  const isEpochOver = reign.fence !== null || promises.pledgedEpoch >= reign.epoch;
  // A primary that is isolated from the other members cannot know whether it has been replaced.
  if (isEpochOver || reason === "cut-off") return "none";
  return postgres.kind === "primary" && promises.walEpoch === reign.epoch ? "primary" : null;
}
