/**
 * Computes how the Raft log's commands change the epoch. Each command names the epoch on which it was decided,
 * and has no effect (null) if that is no longer the present one. So each epoch is given out once, to one
 * primary (F2).
 *
 * A failover takes two commands: `fence` starts to end an epoch, and `appoint` begins the next one.
 *
 * The synchronous standbys change in two steps: `change-cohort` announces a rule, and `settle-cohort` confirms
 * it. In between, and after an appointment, commits may have been acknowledged under several rules. The state
 * retains each of them, because a failover needs enough pledges under all (F1).
 */

import { EPOCH_ZERO, type Epoch, nextEpoch } from "../../base/ids.ts";
import type { ChangeOf } from "../applied.ts";
import type { ClusterState } from "../state.ts";
import { commitRulesOf, type EpochState, newestSyncStandbysId, type SyncStandbys } from "./epoch-state.ts";

/** Returns the present epoch if it is `epoch` and is not fenced, and otherwise null. */
export function unfencedEpoch({ reign }: ClusterState, epoch: Epoch): EpochState | null {
  return reign?.epoch === epoch && reign.fence === null ? reign : null;
}

/**
 * Returns the epoch that an appointment begins. Null unless it follows the newest epoch, and that is fenced.
 *
 * @param source the epoch in which a standby cluster replicates from a remote primary. Null in other clusters.
 */
export function appointedEpoch(
  state: ClusterState,
  change: ChangeOf<"appoint">,
  atMs: number,
  source: { readonly epoch: Epoch; readonly isFenced: boolean } | null,
): EpochState | null {
  const previous = state.reign;
  if (((previous ?? source)?.epoch ?? EPOCH_ZERO) !== change.previousEpoch) return null;
  if (previous?.fence === null || source?.isFenced === false) return null;
  // None of a standby cluster's rules covers the commits of the remote primary. So a rule is added that
  // requires the next primary to have all WAL that this one starts with.
  const rulesOfSource = source === null ? [] : [{ standbyIds: [change.memberId], k: 1, isOfBefore: true }];
  return {
    epoch: nextUnusedEpoch(state, change.previousEpoch),
    primaryId: change.memberId,
    appointedAt: change.position,
    appointedAtWallMs: atMs,
    reason: change.reason,
    cohort: change.cohort,
    pendingCohort: null,
    inheritedRules: previous === null ? rulesOfSource : rulesInheritedFrom(previous, change),
    ...carrySuspectLsn(previous, change.position?.lsn),
    timelines: change.timelines,
    lineage: null,
    fence: null,
  };
}

/**
 * Inherited rules are normally flagged `isOfBefore`, so that a member with the WAL up to the appointment
 * satisfies them. A primary that keeps running into the new epoch has acknowledged commits beyond that
 * position, so its rules are inherited without the flag.
 */
function rulesInheritedFrom(
  previous: EpochState,
  { continues }: ChangeOf<"appoint">,
): readonly SyncStandbys[] {
  const rules = commitRulesOf(previous);
  return continues === undefined ? rules.map((rule) => ({ ...rule, isOfBefore: true })) : rules;
}

/**
 * Returns the epoch that follows `previous`. After a recovery it is at least `epochFloor`, so that it is
 * never one that the lost members can have used.
 */
export function nextUnusedEpoch(state: ClusterState, previous: Epoch): Epoch {
  const next = nextEpoch(previous);
  return state.epochFloor !== undefined && state.epochFloor > next ? state.epochFloor : next;
}

/**
 * Carries `doubtedLsn` over to the new history, because other standbys may still have zeros ahead of their
 * replay. It is dropped if the new history diverges before that position.
 */
export function carrySuspectLsn(reign: EpochState | null, divergenceLsn = 0): Pick<EpochState, "doubtedLsn"> {
  const doubtedLsn = reign?.doubtedLsn;
  return doubtedLsn !== undefined && doubtedLsn <= divergenceLsn ? { doubtedLsn } : {};
}

/** Returns the epoch with a newly announced rule, under which the primary may acknowledge from now on. */
export function withAnnouncedRule(state: ClusterState, change: ChangeOf<"change-cohort">): EpochState | null {
  const reign = unfencedEpoch(state, change.epoch);
  if (reign === null) return null;
  // A pending rule that is replaced may already have acknowledged commits, so it applies until the next one is
  // settled.
  const { pendingCohort, inheritedRules } = reign;
  return {
    ...reign,
    pendingCohort: change.cohort,
    inheritedRules: pendingCohort === null ? inheritedRules : [...inheritedRules, pendingCohort],
    cohortNumber: newestSyncStandbysId(reign).number + 1,
  };
}

/** Returns the epoch without its earlier rules, because the newest rule's standbys have all their commits. */
export function withSettledRule(state: ClusterState, change: ChangeOf<"settle-cohort">): EpochState | null {
  const reign = unfencedEpoch(state, change.epoch);
  if (reign === null || !isSameSyncStandbys(reign.pendingCohort ?? reign.cohort, change.cohort)) return null;
  // An equal rule may have been announced since this command was decided. The observation behind the command
  // was then about the earlier announcement, and does not settle the new one.
  if (change.number !== undefined && change.number !== newestSyncStandbysId(reign).number) return null;
  return { ...reign, cohort: change.cohort, pendingCohort: null, inheritedRules: [] };
}

/** Checks whether both have the same standbys, in any order, the same `k`, and the same `isLeased`. */
export function isSameSyncStandbys(a: SyncStandbys, b: SyncStandbys): boolean {
  const isSameSize = a.standbyIds.length === b.standbyIds.length;
  return (
    a.k === b.k &&
    (a.isLeased ?? false) === (b.isLeased ?? false) &&
    isSameSize &&
    a.standbyIds.every((id) => b.standbyIds.includes(id))
  );
}
