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
import { whyShort, whyWrong } from "../../cluster/backup/restore-result.ts";
import { linkMapped } from "../../postgres/backup/backup-tablespaces.ts";
import { cutLinks } from "../../postgres/backup/cut-links.ts";
import { fetchFromArchive } from "../../postgres/backup/fetch-from-archive.ts";
import {
  type BackupRecovery,
  recoverBackup,
  recoveryLogOf,
  withAbsolutePath,
} from "../../postgres/backup/recover-backup.ts";
import {
  commandOutputIn,
  failureIn,
  reachedIn,
  resultIn,
  wrongSizeIn,
} from "../../postgres/backup/recovery-log.ts";
import { bridgeTimelines, holdTimelines, releaseTimelines } from "../../postgres/backup/taken-timelines.ts";
import { describeUnusable } from "../../postgres/backup/unusable-objects.ts";
import { type ControlData, controlOf, readCheckpointTime } from "../../postgres/control-data.ts";
import { majorOfData } from "../../postgres/data-directory.ts";
import { valueInAutoConf } from "../../postgres/parameters/auto-conf.ts";
import { isPlaceholder, newestHistory, readAncestors } from "../../postgres/wal/timeline-history.ts";
import { segmentName } from "../../postgres/wal/wal-segments.ts";
import type { StatePaths } from "../state-directory.ts";
import { CommandFailed, type CopyOptions, requireOfCluster } from "./restore-copy.ts";
import { stopFor, whyHalfDropped } from "./restore-stop.ts";
import { removeStateFiles } from "./state-file.ts";

/** How a backup is recovered, and what result is expected. */
export type HowToRecover = Pick<BackupRecovery, "target" | "restoreCommand"> &
  RestoreExpectation & {
    /**
     * If set, only the archive is used: a history file that the archive lacks is not taken from the member's
     * data.
     */
    readonly isArchiveAlone?: true;
    /** If set, the target may lie within a DROP, because no person has chosen it. */
    readonly bearsDrops?: true;
  };

export interface RecoveredCopy {
  /**
   * PostgreSQL's messages about where recovery ended, followed by the objects that are unusable at that
   * point.
   */
  readonly reached: string;
  /** What recovery did not reach, which the operator has accepted. Null if nothing is missing. */
  readonly missing: string | null;
}

/**
 * Recovers the copy in the restore directory.
 * @throws {Error} with the reason if recovery fails, or if the data is not what was requested.
 */
export async function recoverCopy(
  { paths, installation, data, clock, isBackground = false }: CopyOptions & { readonly clock: Clock },
  how: HowToRecover,
  signal: AbortSignal,
): Promise<RecoveredCopy> {
  const { restoreDirectory, stateDirectory, configFile, dataDirectory } = paths;
  const { binDirectory } = installation.ofBackup(restoreDirectory);
  const isBesideData = data.contents().kind !== "absent";
  const consent = paths.tablespacesEmptiedFile;
  const mayLinkTablespaces = !isBesideData && existsSync(consent);
  if (mayLinkTablespaces) data.noteOverwritten();
  // The operator's consent is valid only once, because the recovery fills the emptied tablespace directories.
  rmSync(consent, { force: true });
  const wal = join(restoreDirectory, "pg_wal");
  const isLinked = lstatSync(wal, { throwIfNoEntry: false })?.isSymbolicLink() === true;
  // In a restore by hand, somebody may have put WAL into the linked directory that the archive does not have.
  // So recovery must not continue without that directory.
  if (how.target === null && isLinked && !existsSync(join(wal, "archive_status")))
    throw new Error(
      `pg_wal leads to ${readlinkSync(wal)}, which is not a WAL directory: it has no archive_status. Is its disk mounted?`,
    );
  removeStateFiles(restoreDirectory);
  linkMapped(restoreDirectory);
  await cutLinks(restoreDirectory, dataDirectory);
  const backup = await controlOf({ binDirectory }, restoreDirectory);
  const own = isBesideData ? await data.readControl() : null;
  requireOfCluster(backup, how.systemIdentifier ?? own?.systemIdentifier);
  if (backup.checkpointTimeline <= (how.givenUpTimeline ?? 0))
    throw new Error(
      `it is a backup of timeline ${backup.checkpointTimeline}, and its recovery could replay the diverged WAL that this site discarded when it was demoted. Choose a backup of a timeline after ${how.givenUpTimeline}`,
    );
  const backupAtMs = await beganAtMs(binDirectory, restoreDirectory);
  if (how.target === null && existsSync(wal)) {
    const command = how.restoreCommand ?? valueInAutoConf(restoreDirectory, "restore_command");
    if (command) await bridgeGaps(restoreDirectory, backup.timeline, command, signal);
  }
  const timeline = prepareTimelines(paths, how, backup);
  // Progress is read from the recovery log, so an earlier recovery's log would be shown while the WAL is read
  // ahead.
  rmSync(recoveryLogOf(stateDirectory), { force: true });
  const archive = {
    ...{ dataDirectory: restoreDirectory, control: backup, history: how.history, signal },
    major: majorOfData(restoreDirectory) ?? installation.major,
    restoreCommand: withAbsolutePath(how.restoreCommand ?? "false", restoreDirectory),
  };
  const stop =
    how.target?.kind === "time" && how.atMs !== undefined
      ? await stopFor(archive, how.target.value, how.atMs)
      : null;
  const { isRecovered, log, unusable } = await recoverBackup({
    binDirectory,
    dataDirectory: restoreDirectory,
    workDirectory: stateDirectory,
    memberConfigFile: configFile,
    memberDataDirectory: dataDirectory,
    preparedMax: Math.max(...[backup, own].map((each) => each?.limits.max_prepared_transactions ?? 0)),
    isBesideData,
    mayLinkTablespaces,
    target: how.target,
    stopLsn: stop?.lsn,
    timeline,
    acceptsShorter: how.acceptsShorter === true,
    restoreCommand: how.restoreCommand,
    isBackground,
    clock,
    signal,
  });
  const fail = (why: string) =>
    new CommandFailed(`${why}. Its log is ${recoveryLogOf(stateDirectory)}`, commandOutputIn(log) ?? "");
  const advice = isBesideData
    ? "Choose an earlier target, or a later backup"
    : `To continue, move everything out of the directory of each such tablespace on this host, create the file ${consent}, and run the command again. The member's former data is unusable after that`;
  const [logged, cut] = [resultIn(log), wrongSizeIn(log)?.why];
  if (cut !== undefined && how.acceptsShorter !== true)
    throw fail(
      `${cut}. Put a complete copy of it there${how.target === null ? "" : ", or add --accept-shorter to replay what it has"}`,
    );
  if (!isRecovered && (logged.hasReachedTarget || how.acceptsShorter === true))
    throw fail(failureIn(log, advice));
  releaseTimelines(restoreDirectory, backup.timeline);
  const result = {
    ...logged,
    nextCommitMs: stop?.nextCommitMs ?? logged.nextCommitMs,
    backupWal: segmentName(backup.checkpointTimeline, backup.redoLsn, backup.walSegmentBytes),
    backupTimeline: backup.timeline,
    backupAtMs,
    ancestors: isRecovered
      ? readAncestors(restoreDirectory, newestHistory(restoreDirectory) ?? backup.timeline)
      : [],
  };
  const reached = [reachedIn(log), ...unusable.map(describeUnusable)].join("; ");
  const wrong = whyWrong(how, result);
  const isAtTarget = logged.hasReachedTarget && how.target?.kind !== "latest";
  const missing = [isAtTarget ? null : cut, whyShort(how, result)].filter(Boolean).join("; ") || null;
  if (wrong !== null) throw fail(wrong);
  const endLsn = result.ancestors.at(-1)?.endLsn;
  const mustBeWhole =
    isAtTarget && how.target !== null && how.acceptsShorter !== true && how.bearsDrops !== true;
  const halfDropped =
    mustBeWhole && endLsn !== undefined ? await whyHalfDropped(archive, unusable, endLsn) : null;
  if (halfDropped !== null) throw new Error(halfDropped);
  if (missing === null || how.acceptsShorter === true) return { reached, missing };
  const wayOut =
    how.target === null
      ? ""
      : ". Check that command on this host, or add --accept-shorter to continue without the missing WAL";
  throw fail(`${missing} (${reached})${wayOut}`);
}

/**
 * Returns when the backup started. The checkpoint time in the control file has only whole seconds.
 * `backup_label` is written after that checkpoint, but a tool may give the file any modification time, so
 * that time is used only within the checkpoint's second.
 */
async function beganAtMs(binDirectory: string, backup: string): Promise<number> {
  const checkpointMs = await readCheckpointTime(binDirectory, backup);
  const labelMs = statSync(join(backup, "backup_label"), { throwIfNoEntry: false })?.mtimeMs ?? Infinity;
  return Math.min(checkpointMs + 1_000, Math.max(checkpointMs, Math.floor(labelMs)));
}

/**
 * Creates placeholders for the timeline numbers that the archive lacks. A restore by hand specifies no
 * timeline history, and its archive may lack a number that was skipped.
 */
async function bridgeGaps(
  dataDirectory: string,
  from: TimelineId,
  command: string,
  signal: AbortSignal,
): Promise<void> {
  const restoreCommand = withAbsolutePath(command, dataDirectory);
  const path = "pg_wal/RECOVERYHISTORY";
  const file = join(dataDirectory, path);
  // Placeholders from a failed attempt may lead to a timeline that this archive lacks.
  releaseTimelines(dataDirectory, from);
  await bridgeTimelines(dataDirectory, from, async (timeline) => {
    const wal = historyFileName(timeline);
    try {
      const isFetched = await fetchFromArchive({ dataDirectory, restoreCommand, wal, path, signal });
      if (signal.aborted) throw new Error("it was cancelled");
      return isFetched && existsSync(file) && !isPlaceholder(file);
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
  { history, takenTimeline, isArchiveAlone }: HowToRecover,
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
  holdTimelines(restoreDirectory, history.timeline, takenTimeline ?? history.timeline);
  // A timeline number requires its history file, which the archive lacks if the timeline is older than the
  // archive. `current` needs no history file.
  return history.timeline === backup.timeline ? "current" : String(history.timeline);
}
