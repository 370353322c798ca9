/** Decides whether a standby has missed the primary's WAL for so long that readers are better off elsewhere. */
import { failureTimeoutsOf } from "../../cluster/failover/timeouts.ts";
import type { PostgresStatus } from "../../cluster/observation.ts";
import { type ClusterSnapshot, primaryWrittenLsnOf, writability } from "../cluster-snapshot.ts";

/** An ongoing period in which a standby has no working stream, although a primary may be writing. */
export interface MissedWal {
  readonly sinceMs: number;
  /** True after the heartbeat timeout, unless the primary's position arrives through the Raft leader. */
  readonly isLagUnknown: boolean;
  /** True after two heartbeat timeouts, by which time a failover has given the standby another stream. */
  readonly isStale: boolean;
}

/**
 * Returns the period after another look at this member's server, or null if the server misses nothing. While a Raft
 * leader shows that no primary accepts writes, no standby falls behind, but one that is stale already stays so.
 */
export function updateMissedWal(
  previous: MissedWal | null,
  snapshot: ClusterSnapshot,
  postgres: PostgresStatus | undefined,
): MissedWal | null {
  if (postgres?.kind !== "standby") return null;
  const { walReceiver } = postgres;
  if (walReceiver?.status === "streaming" && walReceiver.silentMs === undefined) return null;
  const { raft, state, nowMs } = snapshot;
  const hasLeader = raft.leaderId !== null;
  if (hasLeader && !writability(snapshot).isWritable && previous?.isStale !== true) return null;
  const { hostMs } = failureTimeoutsOf(state.spec);
  const sinceMs = previous?.sinceMs ?? nowMs;
  const knowsPrimaryLsn = hasLeader && primaryWrittenLsnOf(snapshot) !== null;
  return {
    sinceMs,
    isLagUnknown: nowMs - sinceMs >= hostMs && !knowsPrimaryLsn,
    isStale: nowMs - sinceMs >= 2 * hostMs,
  };
}
