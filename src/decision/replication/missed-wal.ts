/** Decides whether a standby has missed the primary's WAL for so long that readers are better off elsewhere. */
import { failureTimeoutsOf } from "../../cluster/failover/timeouts.ts";
import { isReceivingFrom, type PostgresStatus } from "../../cluster/observation.ts";
import { type ClusterSnapshot, primaryWrittenLsnOf, writability } from "../cluster-snapshot.ts";

/** An ongoing period in which a standby gets no WAL of a primary that may be writing. */
export interface MissedWal {
  readonly sinceMs: number;
  /** True after the heartbeat timeout, unless the primary's position arrives through the Raft leader. */
  readonly isLagUnknown: boolean;
  /** True after two heartbeat timeouts, by which time a failover has given the standby another stream. */
  readonly isStale: boolean;
}

/** A process that has just started does not know when the last WAL arrived, so only a stream ends this period. */
export const MISSED_WAL_AT_START: MissedWal = {
  sinceMs: Number.NEGATIVE_INFINITY,
  isLagUnknown: true,
  isStale: true,
};

/**
 * Returns the period after another look at this member's server, or null if the server misses nothing. While a Raft
 * leader shows that no primary accepts writes, no standby falls behind, but one that is stale already stays so.
 */
export function updateMissedWal(
  previous: MissedWal | null,
  snapshot: ClusterSnapshot,
  postgres: PostgresStatus | undefined,
): MissedWal | null {
  if (postgres?.kind !== "standby") return postgres?.kind === "primary" ? null : previous;
  const { raft, state, nowMs } = snapshot;
  const hasLeader = raft.leaderId !== null;
  const isStreaming =
    postgres.walReceiver?.status === "streaming" && postgres.walReceiver.silentMs === undefined;
  // Without a leader, nothing shows whether the standby from which this one streams is cut off too.
  const isCascaded = state.members.some(
    ({ id, postgresAddress }) => id !== state.reign?.primaryId && isReceivingFrom(postgres, postgresAddress),
  );
  if (isStreaming && (hasLeader || !isCascaded)) return null;
  if (hasLeader && !writability(snapshot).isWritable && previous?.isStale !== true) return null;
  // A process finds its leader only a moment after its start, which must not cost a cascaded standby its readers.
  const isFirstStream = isStreaming && previous?.sinceMs === MISSED_WAL_AT_START.sinceMs;
  const sinceMs = previous === null || isFirstStream ? nowMs : previous.sinceMs;
  const { hostMs } = failureTimeoutsOf(state.spec);
  const knowsPrimaryLsn = hasLeader && primaryWrittenLsnOf(snapshot) !== null;
  return {
    sinceMs,
    isLagUnknown: nowMs - sinceMs >= hostMs && !knowsPrimaryLsn,
    isStale: nowMs - sinceMs >= 2 * hostMs,
  };
}
