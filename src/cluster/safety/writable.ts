/** Decides whether a primary accepts writes, and which synchronous standbys its commits wait for. */
import type { MemberId } from "../../base/ids.ts";
import { LSN_ZERO, type Lsn } from "../../base/lsn.ts";
import type { MemberStatus, PostgresStatus, PrimaryStatus } from "../observation.ts";
import { type ClusterState, type NamedMembers, standbyNameOf } from "../state.ts";
import type { EpochState, SyncStandbys } from "./epoch-state.ts";
import { renderSynchronousStandbyNames } from "./synchronous-standby-names.ts";

/**
 * A standby that lacks WAL and has flushed nothing for this long is taken as unresponsive. Its open
 * connection proves nothing, because a connection may outlive its host.
 */
export const STANDBY_STUCK_MS = 2_000;

/** Returns the primary's status without the standbys that are connected but store no WAL. */
export function withoutStuckStandbys(primary: PrimaryStatus): PrimaryStatus {
  return { ...primary, standbys: primary.standbys.filter(({ stuckMs = 0 }) => stuckMs < STANDBY_STUCK_MS) };
}

/** An ongoing period in which the cluster accepts no writes. */
export interface Outage {
  /** When the outage began, by the wall clock. */
  readonly sinceMs: number;
  /** False if the outage may have begun earlier. */
  readonly isExact: boolean;
}

/**
 * Returns the value that `synchronous_standby_names` should have on the primary. A pending change of the
 * synchronous standbys takes precedence.
 */
export function desiredSynchronousStandbyNames(state: ClusterState): string {
  const syncStandbys = state.reign?.pendingCohort ?? state.reign?.cohort;
  return syncStandbys === undefined ? "" : formatSyncStandbys(state, syncStandbys);
}

/** Formats a set of synchronous standbys as a value of `synchronous_standby_names`. */
export function formatSyncStandbys(state: NamedMembers, syncStandbys: SyncStandbys): string {
  return renderSynchronousStandbyNames(
    syncStandbys.k,
    syncStandbys.standbyIds.map((id) => standbyNameOf(state, id)),
  );
}

/** The part of the cluster state that determines which member accepts writes. */
export type WritabilityState = NamedMembers & Pick<ClusterState, "reign">;

/**
 * Checks whether a status is that of the appointed primary of an epoch (one primary's term of office) that is
 * not fenced. The member must also have neither recorded a newer epoch, nor pledged (recorded on disk) that
 * it accepts no more WAL of this one.
 */
export function isUnfencedPrimary(
  reign: EpochState | null,
  status: Pick<MemberStatus, "memberId" | "promises">,
): reign is EpochState {
  return (
    reign !== null &&
    reign.primaryId === status.memberId &&
    reign.fence === null &&
    status.promises.pledgedEpoch < reign.epoch &&
    status.promises.newestEpoch <= reign.epoch
  );
}

/**
 * Checks whether a member's PostgreSQL accepts writes. It must be the appointed primary of an epoch that is
 * not fenced, it must be out of recovery and open to applications, and enough of its synchronous standbys must have flushed all the
 * WAL that it began with.
 *
 * Until they have, the next failover may undo what the primary shows: commits from before its promotion or
 * restart that no client was notified of, and that exist only on this server. (Raft has the same rule for
 * reads: the leader first commits an entry of its own term.)
 *
 * `appointed` and `writable` are two different facts, and load balancers are given the second.
 */
export function isWritable(state: WritabilityState, memberId: MemberId, postgres: PostgresStatus): boolean {
  const { reign } = state;
  if (reign === null || reign.primaryId !== memberId || reign.fence !== null) return false;
  return postgres.kind === "primary" && postgres.isClosed !== true && hasQuorum(state, postgres);
}

function hasQuorum(state: WritabilityState, primary: PrimaryStatus): boolean {
  const { reign } = state;
  if (reign === null) return false;
  const startLsn = primaryStartLsnOf(reign, primary);
  const standbys = primary.standbys.filter(({ flushedLsn }) => flushedLsn !== null && flushedLsn > startLsn);
  const isMet = (rule: SyncStandbys) => streamingStandbysOf(state, rule, { standbys }).length >= rule.k;
  return (
    isMet(syncStandbysInEffect(state, reign, primary)) ||
    (reign.pendingCohort !== null && isMet(reign.pendingCohort))
  );
}

/**
 * Returns the synchronous standbys that commits wait for. A pending set applies as soon as the primary has
 * its setting, even before the cluster state has settled the change.
 */
export function syncStandbysInEffect(
  state: NamedMembers,
  { cohort, pendingCohort }: EpochState,
  { synchronous }: PrimaryStatus,
): SyncStandbys {
  return pendingCohort !== null && synchronous.names === formatSyncStandbys(state, pendingCohort)
    ? pendingCohort
    : cohort;
}

/**
 * Returns the LSN at which the primary began to write: where it was restarted in place, or else where its
 * timeline branched off the previous one.
 */
function primaryStartLsnOf({ lineage }: EpochState, { ancestors, restartedAtLsn }: PrimaryStatus): Lsn {
  return restartedAtLsn ?? (lineage?.ancestors ?? ancestors).at(-1)?.endLsn ?? LSN_ZERO;
}

/**
 * Returns those of the synchronous standbys that stream from this primary. A standby is left out if other WAL
 * senders use the same name (`rivals`).
 */
export function streamingStandbysOf(
  state: NamedMembers,
  syncStandbys: SyncStandbys,
  { standbys }: Pick<PrimaryStatus, "standbys">,
): readonly MemberId[] {
  const streamingNames = new Set(
    standbys
      .filter(({ state, rivals }) => state === "streaming" && rivals === undefined)
      .map(({ name }) => name),
  );
  return syncStandbys.standbyIds.filter((id) => streamingNames.has(standbyNameOf(state, id)));
}
