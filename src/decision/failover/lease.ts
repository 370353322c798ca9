/**
 * When a lease has ended for the leader (`roadmap/0002-failover.md`, *Asynchronous replication and the lease*).
 *
 * The primary stamps its status with its own time. The leader returns the stamp after a quorum has confirmed, later than the stamp's
 * arrival, that it still leads. From the stamp on, the primary may run for `leaseMs` by its own clock. So every lease ends at most
 * `leaseMs` after its stamp arrived here.
 */

/** The largest difference between the speeds of two hosts' clocks. Quartz clocks are a thousand times better. */
const DRIFT = 0.02;

/**
 * Until when a lease of this leader or an earlier one can last, by this leader's monotonic clock.
 *
 * A former leader gave its last lease for a stamp that a quorum confirmed while it led, so before this leader was elected.
 *
 * @param grantedAtMs when the last returned stamp arrived; null: there was none yet.
 * @param longestMs the longest possible lease: the setting may have been reduced since.
 */
export function leaseEndMs(leadingSinceMs: number, grantedAtMs: number | null, longestMs: number): number {
  return Math.max(leadingSinceMs, grantedAtMs ?? Number.NEGATIVE_INFINITY) + longestMs * (1 + DRIFT);
}
