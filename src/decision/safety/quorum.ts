/**
 * Counts pledges, which is the core of a failover (`roadmap/0002-failover.md`). A *pledge* is a standby's
 * promise to accept no more WAL of an *epoch*, which is one primary's term of office.
 *
 * Under a rule `ANY k (S)`, a commit is acknowledged once k of the synchronous standbys S have flushed it.
 * After |S| − k + 1 of them have pledged, two things hold:
 * 1. Fewer than k standbys can still receive WAL, so the old primary gets no further commit acknowledged.
 * 2. The pledged standbys overlap with every set of k standbys that has acknowledged a commit, so one of them
 *    has that commit.
 *
 * While the synchronous standbys are changing, both the old and the new rule must be satisfied. The rules of
 * earlier epochs apply as well, until the present synchronous standbys have the commits that were
 * acknowledged under them.
 *
 * Under a lease, k is 0 by choice, and there are no standbys to stop. Such a rule is satisfied when the lease
 * has expired or the primary has stopped.
 */
import type { MemberId } from "../../base/ids.ts";
import { commitRulesOf, type EpochState, type SyncStandbys } from "../../cluster/safety/epoch-state.ts";
import { refusesStaleReads } from "../../cluster/spec/spec.ts";
import type { ClusterState } from "../../cluster/state.ts";

/** Checks whether a member is the primary of an epoch in which no commit had to reach a standby. */
export function isOnlyCopy(reign: EpochState | null, memberId: MemberId): boolean {
  return reign?.primaryId === memberId && commitRulesOf(reign).every(({ k }) => k === 0);
}

/**
 * Returns how many of the synchronous standbys must have pledged. Returns null if k is 0, because no number
 * is enough then: the primary acknowledges commits by itself until it stops or its lease expires.
 */
export function pledgesNeeded(cohort: SyncStandbys): number | null {
  return cohort.k === 0 ? null : cohort.standbyIds.length - cohort.k + 1;
}

/**
 * Checks whether the pledges suffice, under every rule that applies, to end the epoch and to find all its
 * acknowledged commits.
 *
 * @param isLeaseOver true if no lease can still be valid, or if the primary itself has stopped and pledged.
 * It matters only for rules with a lease.
 * @param hasWalOfEpochStart true if a pledged member has all WAL that the epoch started with. That WAL
 * includes all commits of earlier epochs, because they ended before this one began.
 */
export function areEnoughPledged(
  reign: EpochState,
  pledgedIds: ReadonlySet<MemberId>,
  isLeaseOver = false,
  hasWalOfEpochStart = false,
): boolean {
  // An inherited rule with a lease is skipped. Commits that were acknowledged under it were not promised to
  // survive, and its lease has expired: it is of an earlier epoch, since a pending lease is never replaced.
  const inheritedRules = reign.inheritedRules.filter(
    ({ isLeased, isOfBefore }) => isLeased !== true && !(hasWalOfEpochStart && isOfBefore === true),
  );
  return [...inheritedRules, ...settledAndPendingRules(reign)].every((rule) => {
    if (rule.isLeased === true) return isLeaseOver;
    const needed = pledgesNeeded(rule);
    return needed !== null && rule.standbyIds.filter((id) => pledgedIds.has(id)).length >= needed;
  });
}

/**
 * Checks whether the epoch's settled or pending rule lets the primary acknowledge commits without standbys,
 * under a lease.
 */
export function isLeasedEpoch(reign: EpochState): boolean {
  return settledAndPendingRules(reign).some(({ isLeased }) => isLeased === true);
}

/**
 * Checks whether the primary needs a lease, either to acknowledge commits or because stale reads are refused.
 */
export function needsLease({ spec, reign }: Pick<ClusterState, "spec" | "reign">): boolean {
  return reign !== null && (isLeasedEpoch(reign) || refusesStaleReads(spec));
}

/**
 * Checks whether commits may have been acknowledged under a lease, in this epoch or an earlier one, so that
 * no standby is certain to have them.
 */
export function mayLackCommits(reign: EpochState): boolean {
  return commitRulesOf(reign).some(({ isLeased }) => isLeased === true);
}

function settledAndPendingRules({ cohort, pendingCohort }: EpochState): readonly SyncStandbys[] {
  return pendingCohort === null ? [cohort] : [cohort, pendingCohort];
}
