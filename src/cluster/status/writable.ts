import type { MemberId } from "../../base/ids.ts";
import { LSN_ZERO, type Lsn } from "../../base/lsn.ts";
import { renderSynchronousStandbyNames } from "../failover/synchronous-standby-names.ts";
import type { MemberStatus, PostgresStatus, PrimaryStatus } from "../observation.ts";
import { type ClusterState, type Cohort, type NamedMembers, type Reign, standbyNameOf } from "../state.ts";

/** A standby that has flushed nothing of what it lacks for so long says nothing: its connection may outlive its host. */
export const MUTE_MS = 2_000;

/** A time without writes that has not ended. */
export interface Outage {
  /** By the wall clock. */
  readonly sinceMs: number;
  /** False: it may have begun earlier. */
  readonly isExact: boolean;
}

/** What `synchronous_standby_names` should say on the primary now. While a cohort is pending, the pending one. */
export function desiredSynchronousStandbyNames(state: ClusterState): string {
  const cohort = state.reign?.pendingCohort ?? state.reign?.cohort;
  return cohort === undefined ? "" : cohortNames(state, cohort);
}

/** The setting's text for a cohort. */
export function cohortNames(state: NamedMembers, cohort: Cohort): string {
  return renderSynchronousStandbyNames(
    cohort.k,
    cohort.standbyIds.map((id) => standbyNameOf(state, id)),
  );
}

/** What of the cluster state says who takes writes. */
export type ReigningState = NamedMembers & Pick<ClusterState, "reign">;

/** True while `status` is of the member that is appointed, and it has not promised to be over. */
export function isReigning(
  reign: Reign | null,
  status: Pick<MemberStatus, "memberId" | "promises">,
): reign is Reign {
  return (
    reign !== null &&
    reign.primaryId === status.memberId &&
    reign.fence === null &&
    status.promises.pledgedEpoch < reign.epoch &&
    status.promises.newestEpoch <= reign.epoch
  );
}

/**
 * Whether a member's PostgreSQL takes writes: it is the appointed primary of a reign that is not being ended, it is out
 * of recovery, and enough of its cohort has flushed all the WAL that the server began with.
 *
 * Before that, what it shows may be gone after the next failover: commits from before its promotion or restart that nobody was told of, which
 * are on this server alone. (Raft's rule for reads: an entry of the leader's own term first.)
 *
 * `appointed` and `writable` are two facts; load balancers are told this one.
 */
export function isWritable(state: ReigningState, memberId: MemberId, postgres: PostgresStatus): boolean {
  const { reign } = state;
  if (reign === null || reign.primaryId !== memberId || reign.fence !== null) return false;
  return postgres.kind === "primary" && hasQuorum(state, postgres);
}

function hasQuorum(state: ReigningState, primary: PrimaryStatus): boolean {
  const { reign } = state;
  if (reign === null) return false;
  const beganAt = beginningOf(reign, primary);
  const standbys = primary.standbys.filter(({ flushedLsn }) => flushedLsn !== null && flushedLsn > beganAt);
  const isMet = (rule: Cohort) => streamingOf(state, rule, { standbys }).length >= rule.k;
  return (
    isMet(cohortInForce(state, reign, primary)) ||
    (reign.pendingCohort !== null && isMet(reign.pendingCohort))
  );
}

/** The cohort that commits wait for: a pending one from the moment in which the primary has its setting, and not only once it is settled. */
export function cohortInForce(
  state: NamedMembers,
  { cohort, pendingCohort }: Reign,
  { synchronous }: PrimaryStatus,
): Cohort {
  return pendingCohort !== null && synchronous.names === cohortNames(state, pendingCohort)
    ? pendingCohort
    : cohort;
}

/** Where the primary was restarted in place, or else where its history left the timeline before. */
function beginningOf({ lineage }: Reign, { ancestors, restartedAtLsn }: PrimaryStatus): Lsn {
  return restartedAtLsn ?? (lineage?.ancestors ?? ancestors).at(-1)?.endLsn ?? LSN_ZERO;
}

/** The standbys of a cohort that stream from this primary now. */
export function streamingOf(
  state: NamedMembers,
  cohort: Cohort,
  { standbys }: Pick<PrimaryStatus, "standbys">,
): readonly MemberId[] {
  const streaming = new Set(
    standbys
      .filter(({ state, rivals }) => state === "streaming" && rivals === undefined)
      .map(({ name }) => name),
  );
  return cohort.standbyIds.filter((id) => streaming.has(standbyNameOf(state, id)));
}
