/**
 * Decides whether a clone starts from a backup, from which backup, and when such a clone is abandoned.
 *
 * A member is never cloned from a backup while the epoch (the primary's term of office) lists it as a
 * synchronous standby: commits may wait for the member, and a failover may need its pledge, the record on
 * disk that it accepts no more WAL of that epoch (invariant F1 in `roadmap/0002-failover.md`). If other
 * standbys can replace it, the member first asks the leader to remove it from the synchronous standbys.
 */
import { type Backup, isBackupOfCluster, restoreSourceOf } from "../../cluster/backup/backup.ts";
import { assessBackups } from "../../cluster/backup/faults.ts";
import { backupsAfterTimeline, highestAbandonedTimeline } from "../../cluster/backup/histories.ts";
import { RESTORE_LOSS_TEXT } from "../../cluster/backup/restore.ts";
import { chooseBackup } from "../../cluster/backup/restore-plan.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import {
  type BackupCloneProgress,
  type BackupToClone,
  shouldCloneFromBackup,
} from "../../cluster/replication/backup-clone.ts";
import type { EpochState, TimelineLineage } from "../../cluster/safety/epoch-state.ts";
import { isWritable } from "../../cluster/safety/writable.ts";
import { type ClusterState, isNeededByEpoch } from "../../cluster/state.ts";
import { standbySettings, upstreamOf } from "../desired-settings.ts";
import type { MemberView } from "../member-view.ts";
import { type Action, act, type Plan, wait } from "../plan.ts";
import { streamingStandbyOf } from "./choose-upstream.ts";

type Clone = Extract<Action, { kind: "clone" }>;

/**
 * How long a member waits to be removed from the synchronous standbys. After that it is cloned from the
 * primary.
 */
export const LEAVE_SYNC_WAIT_MS_MAX = 15_000;

/** A clone from a backup is abandoned after this time without progress. */
export const BACKUP_STALL_MS_MAX = 20 * 60_000;
/** The shorter limit on the time without progress that applies while commits need the member. */
export const NEEDED_MEMBER_STALL_MS_MAX = 15_000;
/**
 * While commits need the member, a clone may also be without progress for this fraction of the time that it
 * has worked. Hours of work are not discarded for a pause of seconds, because a clone from the primary would
 * take hours too.
 */
const TOLERATED_STALL_FRACTION = 0.1;

/** The member's parameters that PostgreSQL needs to replay WAL on a restored backup. */
const REPLAY_PARAMETERS: readonly string[] = [
  "shared_preload_libraries",
  "dynamic_library_path",
  "max_prepared_transactions",
  "max_wal_size",
];

/**
 * Returns the plan for a member that needs the given clone: from a backup if that is wanted and possible, and
 * otherwise from the clone's own source.
 */
export function planClone(view: MemberView, reign: EpochState, clone: Clone): Plan {
  const { state, selfId, backups } = view;
  const reason = clone.replace === null ? "cloning" : "recloning";
  // A standby cluster does not clone from backups, because a restored backup has to catch up with a primary
  // of this cluster.
  if (state.following != null || !shouldCloneFromBackup(state, selfId))
    return { ...act(reason, clone), detail: clone.replace };
  const cloneWithoutBackup = (whyNoBackup: string): Plan => ({
    ...act(reason, { ...clone, whyNoBackup }),
    detail: [clone.replace ?? [], `not from a backup: ${whyNoBackup}`].flat().join("; "),
  });
  if (view.backupCloneProblem != null) return cloneWithoutBackup(view.backupCloneProblem);
  if (backups == null) return act("listing-backups", { kind: "list-backups" });
  const backup = backupToClone(view, reign);
  if (typeof backup === "string") return cloneWithoutBackup(backup);
  if (isNeededByEpoch(state, selfId))
    return mayLeaveSyncStandbys(view, reign)
      ? wait("leaving-cohort", clone.replace)
      : cloneWithoutBackup("commits or a failover may have to wait for this member");
  // The restored backup catches up with the primary, because only the primary retains WAL until it is
  // archived.
  const source = upstreamOf(state, reign.primaryId);
  return { ...act("cloning-from-backup", { ...clone, source, backup }), detail: clone.replace };
}

/** Checks whether it is worth waiting for the leader to remove this member from the synchronous standbys. */
export function mayLeaveSyncStandbys(view: MemberView, reign: EpochState): boolean {
  return (
    hasEnoughOtherSyncStandbys(view, reign) && (view.leavingSyncStandbysMs ?? 0) < LEAVE_SYNC_WAIT_MS_MAX
  );
}

function hasEnoughOtherSyncStandbys({ selfId, observations }: MemberView, reign: EpochState): boolean {
  const otherStreamingIds = reign.cohort.standbyIds.filter((id) => {
    const observation = observations.get(id);
    return id !== selfId && observation !== undefined && streamingStandbyOf(observation, reign) !== null;
  });
  return otherStreamingIds.length >= reign.cohort.k;
}

/**
 * Returns the plan that aborts a clone from a backup if the clone makes no progress or is no longer wanted.
 * Null if no such clone runs, or if it may continue.
 */
export function decideAbortBackupClone(view: MemberView): Plan | null {
  const why = view.backupAttempt == null ? null : whyAbortBackupClone(view, view.backupAttempt);
  // The member's PostgreSQL is not running, so the stop action only aborts the clone.
  return why === null ? null : { ...act("giving-up-backup", { kind: "stop", mode: "fast" }), detail: why };
}

function whyAbortBackupClone(
  view: MemberView,
  { step, workedMs, stillMs: noProgressMs }: BackupCloneProgress,
): string | null {
  if (view.backupCloneProblem != null) return view.backupCloneProblem;
  if (!shouldCloneFromBackup(view.state, view.selfId)) return "an operator chose to clone from the primary";
  const stallText = `backup ${step}: no progress for ${Math.round(noProgressMs / 1_000)} s`;
  if (noProgressMs >= BACKUP_STALL_MS_MAX) return stallText;
  const isStalledTooLong =
    noProgressMs >= Math.max(NEEDED_MEMBER_STALL_MS_MAX, workedMs * TOLERATED_STALL_FRACTION);
  return isStalledTooLong && isNeededForCommits(view) ? `${stallText}, and commits need this member` : null;
}

/**
 * Checks whether commits depend on this member. The result is false without a running primary, because no
 * other source could be cloned then.
 */
function isNeededForCommits(view: MemberView): boolean {
  const { state, primary } = view;
  const { reign } = state;
  if (reign === null || primary?.isConnected !== true || primary.status.postgres.kind !== "primary")
    return false;
  return (
    !hasEnoughOtherSyncStandbys(view, reign) || !isWritable(state, reign.primaryId, primary.status.postgres)
  );
}

/** Chooses the backup to clone from. @returns a string with the reason if no backup is usable. */
function backupToClone(view: MemberView, { lineage }: EpochState): BackupToClone | string {
  const { state, backups, primary } = view;
  const { systemIdentifier } = state;
  if (backups == null || lineage === null || systemIdentifier === null) return "the timeline is not known";
  if ("problem" in backups) return backups.problem;
  const restoreCommand = restoreCommandOf(state.spec);
  if (restoreCommand === "") return "restore_command is not set";
  const foreignFile = primary?.status.archive?.foreignFrom ?? primary?.status.archive?.conflicts?.[0];
  if (foreignFile !== undefined) return `the archive contains ${foreignFile} from another server`;
  const backup = newestUsableBackup(state, lineage, backups.report.backups);
  if (typeof backup === "string") return backup;
  const postgres = primary?.status.postgres;
  const timelineMark = postgres?.kind === "primary" ? postgres.timelineMark : null;
  const parameters = Object.entries(standbySettings(view, null).parameters ?? {});
  return {
    name: backup.name,
    bytes: backup.bytes,
    source: restoreSourceOf(backups.report, backup),
    systemIdentifier,
    restoreCommand,
    timeline: lineage.timeline,
    ancestors: lineage.ancestors,
    ...(timelineMark == null ? {} : { timelineMark }),
    parameters: Object.fromEntries(parameters.filter(([name]) => REPLAY_PARAMETERS.includes(name))),
  };
}

function newestUsableBackup(
  state: ClusterState,
  lineage: TimelineLineage,
  backups: readonly Backup[],
): Backup | string {
  const clusterBackups = backups.filter((each) => isBackupOfCluster(state, each));
  if (clusterBackups.length === 0) return "this host sees no backup of this cluster";
  // Backups from before the last restore are unusable, because the WAL that a restore writes may be missing
  // from the archive.
  const restores = (state.failovers ?? []).filter(({ loss }) => loss === RESTORE_LOSS_TEXT);
  const backupsSinceRestore = clusterBackups.filter(({ startedAtMs }) =>
    restores.every(({ atMs }) => atMs < startedAtMs),
  );
  if (backupsSinceRestore.length === 0) return "no backup was made since the last restore";
  const newest = chooseBackup(
    backupsAfterTimeline(highestAbandonedTimeline(state), backupsSinceRestore),
    { kind: "latest", value: "" },
    lineage,
    null,
  );
  if (newest === null) return "no backup belongs to the primary's timeline history";
  const flaw = assessBackups(state, clusterBackups).find(({ backup }) => backup === newest)?.flaw;
  if (flaw != null) return flaw;
  return newest.lacksTablespace === true ? `a tablespace was created after backup ${newest.name}` : newest;
}
