/**
 * Counting pledges: the core of the failover (`roadmap/0002-failover.md`).
 *
 * A commit is acknowledged once k of the standbys S have flushed it. If fewer than k standbys are left without a pledge, nothing more
 * can be acknowledged. And then the pledged standbys overlap with every set of k that has acknowledged a commit, so one of them has it.
 * Both need |S| − k + 1 pledges. While the cohort changes, both rules count. Rules of earlier epochs count until the present cohort has
 * their commits.
 *
 * Under a lease (k = 0 by choice) there are no standbys to stop: such a rule ends with the lease, or with the primary.
 */
import type { MemberId } from "../../base/ids.ts";
import { refusesStaleReads } from "../../cluster/spec/spec.ts";
import { type ClusterState, type Cohort, type Reign, rulesOf } from "../../cluster/state.ts";

/**
 * How many standbys of a cohort must have pledged. Null: no number is enough. With k = 0 the primary acknowledges alone, and only its
 * own stop ends that (or the end of its lease).
 */
export function pledgesNeeded(cohort: Cohort): number | null {
  return cohort.k === 0 ? null : cohort.standbyIds.length - cohort.k + 1;
}

/**
 * Whether the pledges are enough, under every rule in force, to end the epoch and to find its commits.
 *
 * @param isLeaseOver no lease can last any more, or the primary itself has stopped and pledged. It matters only for rules with a lease.
 * @param hasBeginning a pledged member has everything that the epoch started with. That includes all commits of earlier epochs, which
 *   were ended before this one began.
 */
export function areEnoughPledged(
  reign: Reign,
  pledged: ReadonlySet<MemberId>,
  isLeaseOver = false,
  hasBeginning = false,
): boolean {
  // Commits that an earlier epoch acknowledged under a lease were not promised to survive, and that lease has ended.
  const inherited = reign.inheritedRules.filter(
    ({ isLeased, isOfBefore }) => isLeased !== true && !(hasBeginning && isOfBefore === true),
  );
  return [...inherited, ...ownRules(reign)].every((rule) => {
    if (rule.isLeased === true) return isLeaseOver;
    const needed = pledgesNeeded(rule);
    return needed !== null && rule.standbyIds.filter((id) => pledged.has(id)).length >= needed;
  });
}

/** Whether the primary may acknowledge alone, and so needs a lease. */
export function isLeasedReign(reign: Reign): boolean {
  return ownRules(reign).some(({ isLeased }) => isLeased === true);
}

/** Whether the primary needs a lease: for its commits, or because stale reads are refused. */
export function needsLease({ spec, reign }: Pick<ClusterState, "spec" | "reign">): boolean {
  return reign !== null && (isLeasedReign(reign) || refusesStaleReads(spec));
}

/** Whether commits were acknowledged under a lease, in this epoch or an earlier one, that no other member must have. */
export function mayLackCommits(reign: Reign): boolean {
  return rulesOf(reign).some(({ isLeased }) => isLeased === true);
}

function ownRules({ cohort, pendingCohort }: Reign): readonly Cohort[] {
  return pendingCohort === null ? [cohort] : [cohort, pendingCohort];
}
