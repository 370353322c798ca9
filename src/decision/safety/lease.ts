/**
 * Computes when the leader may rely on the primary's lease having expired (`roadmap/0002-failover.md`,
 * *Asynchronous replication and the lease*).
 *
 * 1. The primary's supervisor adds a timestamp from its own clock to a status.
 * 2. After the timestamp has arrived, the leader has a Raft quorum confirm that it is still the leader.
 * 3. The leader returns the timestamp, and the primary may run for `leaseMs` from that time, by its own
 *    clock.
 *
 * So every lease expires at most `leaseMs` after its timestamp arrived at the leader, and no two clocks are
 * compared.
 */

/**
 * The largest assumed difference between the speeds of two hosts' clocks, as a fraction. Quartz clocks are a
 * thousand times more accurate.
 */
const CLOCK_DRIFT_MAX = 0.02;

/**
 * Returns the time, by this leader's monotonic clock, until which a lease from this leader or from an earlier
 * one can last.
 *
 * A lease is counted from a timestamp that the primary sent. An earlier leader granted its last lease for a
 * timestamp that a quorum confirmed during its term. So that timestamp is older than this leader's election.
 *
 * @param grantedAtMs a time by which the last timestamp that this leader returned had arrived, or null if it
 * has returned none.
 * @param longestMs the longest lease that can have been granted. The setting may have been reduced since the
 * grant.
 */
export function leaseEndMs(leadingSinceMs: number, grantedAtMs: number | null, longestMs: number): number {
  return (
    Math.max(leadingSinceMs, grantedAtMs ?? Number.NEGATIVE_INFINITY) + longestMs * (1 + CLOCK_DRIFT_MAX)
  );
}
