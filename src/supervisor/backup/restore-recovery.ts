/**
 * Recovers the copy of a backup, and compares the result with the request. PostgreSQL also reports success
 * when it has followed the wrong timeline or run out of WAL. A wrong result always fails, and a short one
 * fails unless the operator has accepted it.
 */

import { copyFileSync, existsSync, lstatSync, readlinkSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import type { TimelineId } from "../../base/ids.ts";
import { historyFileName } from "../../cluster/backup/archive.ts";
import type { RestoreExpectation } from "../../cluster/backup/restore.ts";
import { whyIncompleteRecovery, whyWrongRecovery } from "../../cluster/backup/restore-result.ts";
import { linkMappedTablespaces } from "../../postgres/backup/backup-tablespaces.ts";
import { isolateCopyFromSymlinks } from "../../postgres/backup/cut-links.ts";
import { fetchFromArchive } from "../../postgres/backup/fetch-from-archive.ts";
import {
  type BackupRecovery,
  recoverBackup,
  recoveryLogOf,
  withAbsolutePath,
} from "../../postgres/backup/recover-backup.ts";
import {
  commandOutputIn,
  describeRecoveryEnd,
  describeRecoveryFailure,
  recoveryResultIn,
  wrongSegmentSizeIn,
} from "../../postgres/backup/recovery-log.ts";
import {
  fillTimelineGaps,
  removeTimelinePlaceholders,
  reserveTimelines,
} from "../../postgres/backup/taken-timelines.ts";
import { describeUnusable } from "../../postgres/backup/unusable-objects.ts";
import { type ControlData, readCheckpointTime, requireControlData } from "../../postgres/control-data.ts";
import { majorOfData } from "../../postgres/data-directory.ts";
import { valueInAutoConf } from "../../postgres/parameters/auto-conf.ts";
import {
  isPlaceholderHistory,
  newestTimelineWithHistory,
  readAncestors,
} from "../../postgres/wal/timeline-history.ts";
import { segmentName } from "../../postgres/wal/wal-segments.ts";
import type { StatePaths } from "../state-directory.ts";
import { CommandFailed, type CopyOptions, requireSameCluster } from "./restore-copy.ts";
import { findStopBeforeUncommittedDrop, whyHalfDropped } from "./restore-stop.ts";
import { removeStateFiles } from "./state-file.ts";

/** How a backup is recovered, and what result is expected. */
export type RecoveryOptions = Pick<BackupRecovery, "target" | "restoreCommand"> &
  RestoreExpectation & {
    /**
     * If set, only the archive is used: a history file that the archive lacks is not taken from the member's
     * data.
     */
    readonly isArchiveAlone?: true;
    /**
     * If set, the recovery may end in the middle of a `DROP DATABASE` or `DROP TABLESPACE`, because no person
     * has chosen its target.
     */
    readonly bearsDrops?: true;
  };

export interface RecoveredCopy {
  /**
   * PostgreSQL's messages about where recovery ended, followed by the objects that are unusable at that
   * point.
   */
  readonly reached: string;
  /**
   * A description of the WAL that recovery should have replayed but did not. The operator has accepted that
   * loss. Null if nothing is missing.
   */
  readonly missing: string | null;
}

/**
 * Recovers the copy in the restore directory.
 * @throws {Error} with the reason if recovery fails, or if the data is not what was requested.
 */
export async function recoverCopy(
  { paths, installation, data, clock, isBackground = false }: CopyOptions & { readonly clock: Clock },
  options: RecoveryOptions,
  signal: AbortSignal,
): Promise<RecoveredCopy> {
  const { restoreDirectory, stateDirectory, configFile, dataDirectory } = paths;
  const { binDirectory } = installation.ofBackup(restoreDirectory);
  const isBesideData = data.contents().kind !== "absent";
  const consentFile = paths.tablespacesEmptiedFile;
  const mayLinkTablespaces = !isBesideData && existsSync(consentFile);
  if (mayLinkTablespaces) data.recordOverwritten();
  // The operator's consent is valid only once, because the recovery fills the emptied tablespace directories.
  rmSync(consentFile, { force: true });
  const wal = join(restoreDirectory, "pg_wal");
  const isLinked = lstatSync(wal, { throwIfNoEntry: false })?.isSymbolicLink() === true;
  // In a restore by hand, somebody may have put WAL into the linked directory that the archive does not have.
  // So recovery must not continue without that directory.
  if (options.target === null && isLinked && !existsSync(join(wal, "archive_status")))
    throw new Error(
      `pg_wal leads to ${readlinkSync(wal)}, which is not a WAL directory: it has no archive_status. Is its disk mounted?`,
    );
  removeStateFiles(restoreDirectory);
  linkMappedTablespaces(restoreDirectory);
  await isolateCopyFromSymlinks(restoreDirectory, dataDirectory);
  const backup = await requireControlData({ binDirectory }, restoreDirectory);
  const memberControl = isBesideData ? await data.readControl() : null;
  requireSameCluster(backup, options.systemIdentifier ?? memberControl?.systemIdentifier);
  if (backup.checkpointTimeline <= (options.givenUpTimeline ?? 0))
    throw new Error(
      `it is a backup of timeline ${backup.checkpointTimeline}, and its recovery could replay the diverged WAL that this site discarded when it was demoted. Choose a backup of a timeline after ${options.givenUpTimeline}`,
    );
  const backupAtMs = await backupStartedAtMs(binDirectory, restoreDirectory);
  if (options.target === null && existsSync(wal)) {
    const command = options.restoreCommand ?? valueInAutoConf(restoreDirectory, "restore_command");
    if (command) await fillGapsFromArchive(restoreDirectory, backup.timeline, command, signal);
  }
  const timeline = prepareTimelines(paths, options, backup);
  // Progress is read from the recovery log, so an earlier recovery's log would be shown while the WAL is read
  // ahead.
  rmSync(recoveryLogOf(stateDirectory), { force: true });
  const archive = {
    ...{ dataDirectory: restoreDirectory, control: backup, history: options.history, signal },
    major: majorOfData(restoreDirectory) ?? installation.major,
    restoreCommand: withAbsolutePath(options.restoreCommand ?? "false", restoreDirectory),
  };
  const stop =
    options.target?.kind === "time" && options.atMs !== undefined
      ? await findStopBeforeUncommittedDrop(archive, options.target.value, options.atMs)
      : null;
  const { isRecovered, log, unusable } = await recoverBackup({
    binDirectory,
    dataDirectory: restoreDirectory,
    workDirectory: stateDirectory,
    memberConfigFile: configFile,
    memberDataDirectory: dataDirectory,
    preparedMax: Math.max(
      ...[backup, memberControl].map((each) => each?.limits.max_prepared_transactions ?? 0),
    ),
    isBesideData,
    mayLinkTablespaces,
    target: options.target,
    stopLsn: stop?.lsn,
    timeline,
    acceptsShorter: options.acceptsShorter === true,
    restoreCommand: options.restoreCommand,
    isBackground,
    clock,
    signal,
  });
  const fail = (why: string) =>
    new CommandFailed(`${why}. Its log is ${recoveryLogOf(stateDirectory)}`, commandOutputIn(log) ?? "");
  const advice = isBesideData
    ? "Choose an earlier target, or a later backup"
    : `To continue, move everything out of the directory of each such tablespace on this host, create the file ${consentFile}, and run the command again. The member's former data is unusable after that`;
  const [logged, truncatedFileProblem] = [recoveryResultIn(log), wrongSegmentSizeIn(log)?.why];
  if (truncatedFileProblem !== undefined && options.acceptsShorter !== true)
    throw fail(
      `${truncatedFileProblem}. Put a complete copy of it there${options.target === null ? "" : ", or add --accept-shorter to replay what it has"}`,
    );
  if (!isRecovered && (logged.hasReachedTarget || options.acceptsShorter === true))
    throw fail(describeRecoveryFailure(log, advice));
  removeTimelinePlaceholders(restoreDirectory, backup.timeline);
  const result = {
    ...logged,
    nextCommitMs: stop?.nextCommitMs ?? logged.nextCommitMs,
    backupWal: segmentName(backup.checkpointTimeline, backup.redoLsn, backup.walSegmentBytes),
    backupTimeline: backup.timeline,
    backupAtMs,
    ancestors: isRecovered
      ? readAncestors(restoreDirectory, newestTimelineWithHistory(restoreDirectory) ?? backup.timeline)
      : [],
  };
  const reached = [describeRecoveryEnd(log), ...unusable.map(describeUnusable)].join("; ");
  const wrongResult = whyWrongRecovery(options, result);
  const isAtTarget = logged.hasReachedTarget && options.target?.kind !== "latest";
  const missing =
    [isAtTarget ? null : truncatedFileProblem, whyIncompleteRecovery(options, result)]
      .filter(Boolean)
      .join("; ") || null;
  if (wrongResult !== null) throw fail(wrongResult);
  const endLsn = result.ancestors.at(-1)?.endLsn;
  const mustCheckDrops =
    isAtTarget && options.target !== null && options.acceptsShorter !== true && options.bearsDrops !== true;
  const halfDropped =
    mustCheckDrops && endLsn !== undefined ? await whyHalfDropped(archive, unusable, endLsn) : null;
  if (halfDropped !== null) throw new Error(halfDropped);
  if (missing === null || options.acceptsShorter === true) return { reached, missing };
  const remedy =
    options.target === null
      ? ""
      : ". Check that command on this host, or add --accept-shorter to continue without the missing WAL";
  throw fail(`${missing} (${reached})${remedy}`);
}

/**
 * Returns when the backup started. The checkpoint time in the control file has only whole seconds.
 * `backup_label` is written after that checkpoint, but a tool may give the file any modification time, so
 * that time is used only within the checkpoint's second.
 */
async function backupStartedAtMs(binDirectory: string, backup: string): Promise<number> {
  const checkpointMs = await readCheckpointTime(binDirectory, backup);
  const labelMs = statSync(join(backup, "backup_label"), { throwIfNoEntry: false })?.mtimeMs ?? Infinity;
  return Math.min(checkpointMs + 1_000, Math.max(checkpointMs, Math.floor(labelMs)));
}

/**
 * Creates placeholders for the timeline numbers that the archive lacks. A restore by hand specifies no
 * timeline history, and its archive may lack a number that was skipped.
 */
async function fillGapsFromArchive(
  dataDirectory: string,
  from: TimelineId,
  command: string,
  signal: AbortSignal,
): Promise<void> {
  const restoreCommand = withAbsolutePath(command, dataDirectory);
  const path = "pg_wal/RECOVERYHISTORY";
  const file = join(dataDirectory, path);
  // Placeholders from a failed attempt may lead to a timeline that this archive lacks.
  removeTimelinePlaceholders(dataDirectory, from);
  await fillTimelineGaps(dataDirectory, from, async (timeline) => {
    const wal = historyFileName(timeline);
    try {
      const isFetched = await fetchFromArchive({ dataDirectory, restoreCommand, wal, path, signal });
      if (signal.aborted) throw new Error("it was cancelled");
      return isFetched && existsSync(file) && !isPlaceholderHistory(file);
    } finally {
      rmSync(file, { force: true });
    }
  });
}

/**
 * Prepares the history files and placeholders in the copy.
 * @returns the value for `recovery_target_timeline`.
 */
function prepareTimelines(
  { restoreDirectory, dataDirectory }: StatePaths,
  { history, takenTimeline, isArchiveAlone }: RecoveryOptions,
  backup: ControlData,
): string {
  if (history === undefined) return "latest";
  const name = join("pg_wal", historyFileName(history.timeline));
  // The history file is taken from the member's data, because the archive may not have it yet. A target
  // before the start of that timeline needs no other file of it.
  if (
    isArchiveAlone !== true &&
    !existsSync(join(restoreDirectory, name)) &&
    existsSync(join(dataDirectory, name))
  )
    copyFileSync(join(dataDirectory, name), join(restoreDirectory, name));
  reserveTimelines(restoreDirectory, history.timeline, takenTimeline ?? history.timeline);
  // A timeline number requires its history file, which the archive lacks if the timeline is older than the
  // archive. `current` needs no history file.
  return history.timeline === backup.timeline ? "current" : String(history.timeline);
}
