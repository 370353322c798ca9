/**
 * Computes when the leader may rely on the primary's lease having expired (`roadmap/0002-failover.md`,
 * *Asynchronous replication and the lease*).
 *
 * 1. The primary's supervisor stamps a status with the time of its own clock.
 * 2. After the stamp has arrived, the leader has a Raft quorum confirm that it is still the leader.
 * 3. The leader returns the stamp, and the primary may run for `leaseMs` from the stamp, by its own clock.
 *
 * So every lease expires at most `leaseMs` after its stamp arrived at the leader, and no two clocks are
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
 * An earlier leader granted its last lease for a stamp that a quorum confirmed during its term. So that stamp
 * is older than this leader's election.
 *
 * @param grantedAtMs a time by which the last stamp that this leader returned had arrived, or null if it has
 * returned none.
 * @param longestMs the longest lease that can have been granted. The setting may have been reduced since the
 * grant.
 */
export function leaseEndMs(leadingSinceMs: number, grantedAtMs: number | null, longestMs: number): number {
  return (
    Math.max(leadingSinceMs, grantedAtMs ?? Number.NEGATIVE_INFINITY) + longestMs * (1 + CLOCK_DRIFT_MAX)
  );
}
