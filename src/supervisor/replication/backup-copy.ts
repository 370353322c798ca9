/**
 * Creates the data of a clone from a backup: copies the backup, verifies the copy, and replays WAL until the
 * copy has caught up with the primary. Only then is the copy renamed to the clone's work directory. So a copy
 * that is interrupted earlier is always removed completely.
 */
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { readFile, rm } from "node:fs/promises";
import { extname, join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import type { ClusterId } from "../../base/ids.ts";
import { messageOf } from "../../base/message-of.ts";
import { BACKUP_PHASE_PREFIX, type BackupToClone } from "../../cluster/replication/backup-clone.ts";
import { usedBytesIn } from "../../disk/disk-space.ts";
import { renameDurably, writeDurably } from "../../disk/durable-file.ts";
import { tablespaceLocationsOf } from "../../postgres/backup/backup-tablespaces.ts";
import { isolateCopyFromSymlinks } from "../../postgres/backup/cut-links.ts";
import { verifyFiles } from "../../postgres/backup/verify-files.ts";
import type { ReplicationConnection } from "../../postgres/conninfo.ts";
import { requireControlData } from "../../postgres/control-data.ts";
import { markDataDirectory } from "../../postgres/data-directory.ts";
import { createDataDirectory } from "../../postgres/data-files.ts";
import type { PrimaryFacts } from "../../postgres/replication/ask-primary.ts";
import { type CopyProgress, parseCopyProgress } from "../../postgres/replication/clone.ts";
import { tablespacesOf } from "../../postgres/tablespaces.ts";
import type { Installation } from "../../postgres/versions.ts";
import { runProgram } from "../../system/program.ts";
import {
  CommandFailed,
  type CopyOptions,
  copyBackup,
  removeCopy,
  requireRestorable,
  requireSameCluster,
} from "../backup/restore-copy.ts";
import { removeDroppedTablespaces } from "../backup/restore-tablespaces.ts";
import { killLeftoverProgram, killServersIn } from "../process/leftover-program.ts";
import { SelectedInstallation } from "../programs.ts";
import { RequestRefused, unavailable } from "../socket/refused.ts";
import { pathsForCopy, type StatePaths } from "../state-directory.ts";
import { catchUp } from "./catch-up.ts";
import { unfinishedWalOf } from "./wal-disk.ts";

export interface BackupCopyRun {
  readonly backup: BackupToClone;
  readonly clusterId: ClusterId;
  /** The PostgreSQL programs of the primary's major version. */
  readonly programs: Installation;
  /**
   * The separate WAL directory, which `pg_wal` will link to. Null if the WAL is to be inside the data
   * directory.
   */
  readonly walDirectory: string | null;
  readonly primary: ReplicationConnection;
  /** Queries the primary. @throws {PrimaryUnreachable} if the primary cannot be reached. */
  readonly askPrimary: () => Promise<PrimaryFacts>;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /**
   * Called with the ID of the process that syncs the copy to disk, because that process reports no progress
   * itself.
   */
  readonly onSyncing: (pid: number) => void;
  readonly onProgress: (phase: string, progress: CopyProgress | null) => void;
}

/** The primary cannot be reached. This failure is no evidence against the backup. */
export class PrimaryUnreachable extends RequestRefused {}

const MEASURE_EVERY_MS = 1_000;
const EXIT_WAIT_MS_MAX = 3_000;
const REMOVAL_WAIT_MS_MAX = 10_000;

function backupCopyPaths(paths: StatePaths): StatePaths {
  return pathsForCopy(paths, `${paths.dataDirectory}.from-backup`, join(paths.stateDirectory, "clone"));
}

/** Kills the programs and servers that an attempt has left running, and removes the attempt's files. */
async function removeBackupCopy(options: CopyOptions): Promise<void> {
  const paths = backupCopyPaths(options.paths);
  killLeftoverProgram(paths.restoreProgramFile, options.log);
  killServersIn([paths.restoreDirectory]);
  await removeCopy({ ...options, paths });
  await rm(paths.stateDirectory, { recursive: true, force: true });
}

/**
 * Copies backups for clones, one attempt at a time. A program that waits for its storage may not exit even
 * when it is killed. So only the next attempt waits long for the cleanup of a finished attempt.
 */
export class BackupCopies {
  readonly #options: CopyOptions & { readonly clock: Clock };
  /** Resolves when nothing of the last attempt is running, and its cleanup is over. */
  #lastCleanup: Promise<void> = Promise.resolve();
  #isRemoving = false;

  constructor(options: CopyOptions & { readonly clock: Clock }) {
    this.#options = options;
  }

  /** True while the files of the last attempt are being removed, so that their disk space is not free yet. */
  get isRemoving(): boolean {
    return this.#isRemoving;
  }

  /** Removes the remains of an attempt by an earlier supervisor. */
  async recover(): Promise<void> {
    const { paths: own } = this.#options;
    const wal = unfinishedWalOf(backupCopyPaths(own).restoreDirectory, extname(own.cloneWorkDirectory));
    if (wal !== null) await rm(wal, { recursive: true, force: true });
    const { stateDirectory, restoreDirectory } = backupCopyPaths(this.#options.paths);
    if (existsSync(stateDirectory) || existsSync(restoreDirectory)) await this.#cleanUp(Promise.resolve());
  }

  /**
   * Fills `cloneWorkDirectory` as `runBaseBackup` does, and records the paths of the copy's tablespaces in
   * `clonePlacesFile`.
   *
   * @throws {RequestRefused} `program-failed` if this backup cannot be used.
   */
  async copy(run: BackupCopyRun): Promise<void> {
    const { backup, walDirectory, signal } = run;
    const paths = backupCopyPaths(this.#options.paths);
    const copy = paths.restoreDirectory;
    const cancellationError = unavailable("the clone was cancelled");
    const aborted = signal.aborted ? Promise.resolve() : once(signal, "abort");
    await Promise.race([this.#lastCleanup, aborted]);
    if (signal.aborted) throw cancellationError;
    const onProgress: BackupCopyRun["onProgress"] = (phase, progress) => {
      if (!signal.aborted) run.onProgress(`${BACKUP_PHASE_PREFIX}${backup.name}: ${phase}`, progress);
    };
    const options = { ...this.#options, paths, installation: new SelectedInstallation(run.programs) };
    const building = removeBackupCopy(this.#options).then(() => buildCopy(options, { ...run, onProgress }));
    try {
      await Promise.race([building, aborted]);
      signal.throwIfAborted();
      const tablespacePaths = [...tablespaceLocationsOf(copy).values()];
      if (tablespacePaths.length > 0)
        writeDurably(paths.clonePlacesFile, `${JSON.stringify(tablespacePaths)}\n`);
      await rm(paths.cloneWorkDirectory, { recursive: true, force: true });
      renameDurably(copy, paths.cloneWorkDirectory);
    } catch (error) {
      const isCancelled = signal.aborted;
      await this.#cleanUp(building);
      // The WAL directory is never removed in the background, because the next clone uses the same directory.
      if (walDirectory !== null) await rm(walDirectory, { recursive: true, force: true });
      if (isCancelled) throw cancellationError;
      if (error instanceof PrimaryUnreachable) throw error;
      throw new RequestRefused(
        "program-failed",
        `backup ${backup.name}: ${describeCopyError(error, this.#options.paths)}`,
      );
    }
    await this.#cleanUp(building);
  }

  /**
   * Cleans up after an attempt. The call waits only for a limited time, and the rest of the cleanup continues
   * in the background.
   */
  async #cleanUp(building: Promise<void>): Promise<void> {
    const { clock, log } = this.#options;
    // A failure of `building` is ignored, because `copy` reports it as the failure of the clone.
    const settled = Promise.allSettled([building]);
    const isStillRunning = (await Promise.race([settled, clock.sleep(EXIT_WAIT_MS_MAX)])) === undefined;
    if (isStillRunning)
      log.warn("supervisor.clone.not-removed", { problem: "a program of the clone does not end" });
    this.#isRemoving = true;
    const removal = removeBackupCopy(this.#options).finally(() => {
      this.#isRemoving = false;
    });
    // A program that exits late may have written more files, so the removal is repeated after its exit.
    const cleanup = isStillRunning
      ? removal.then(() => settled).then(() => removeBackupCopy(this.#options))
      : removal;
    this.#lastCleanup = cleanup.catch((error: unknown) =>
      log.warn("supervisor.clone.not-removed", { problem: messageOf(error) }),
    );
    await Promise.race([Promise.allSettled([removal]), clock.sleep(REMOVAL_WAIT_MS_MAX)]);
  }
}

/**
 * Creates an empty directory at the path where a clone sets the old data aside, for a clone that has no old
 * data to replace. If `member reinit` could not identify the data to replace, only a directory at that path
 * shows that the clone is done (`isDataToBeReplaced`). Without this empty directory, another clone would
 * follow, from the primary.
 */
export function createEmptyReplacedData(paths: StatePaths, clusterId: ClusterId): void {
  const { restoreDirectory: emptyDirectory } = backupCopyPaths(paths);
  mkdirSync(emptyDirectory, { mode: 0o700 });
  markDataDirectory(emptyDirectory, clusterId);
  renameDurably(emptyDirectory, paths.asideDirectory);
}

/**
 * Returns the message for an error. The output of a failed command may contain a secret key, so it is written
 * to a file and stays out of the member's status.
 */
function describeCopyError(error: unknown, { stateDirectory }: StatePaths): string {
  if (!(error instanceof CommandFailed)) return messageOf(error);
  const file = join(stateDirectory, "clone.log");
  writeFileSync(file, `${error.output}\n`, { mode: 0o600 });
  return `${error.message}. Its output is in ${file}`;
}

async function buildCopy(options: CopyOptions, run: BackupCopyRun): Promise<void> {
  const { backup, programs, signal, onProgress } = run;
  const { restoreDirectory: copy, stateDirectory: workDirectory, dataDirectory } = options.paths;
  const { binDirectory } = programs;
  signal.throwIfAborted();
  mkdirSync(workDirectory, { mode: 0o700 });
  onProgress("copying", null);
  const { tablespaces: tablespaceLocations } = await run.askPrimary();
  const requireTablespaces = (directory: string): void => {
    const copiedOids = readdirSync(join(directory, "pg_tblspc"));
    const [, missingLocation] = [...tablespaceLocations].find(([oid]) => !copiedOids.includes(oid)) ?? [];
    if (missingLocation !== undefined)
      throw new Error(`the tablespace in ${missingLocation} was created after the backup`);
  };
  // A tablespace that the primary has dropped is placed in the work directory. Replay will drop it too, and
  // its original directory may be gone.
  const copyOptions = { ...options, homeFor: (oid: string) => tablespaceLocations.get(oid) ?? workDirectory };
  await requireRestorable(copyOptions, backup);
  if (backup.source.kind === "directory") requireTablespaces(backup.source.value);
  const sizes = () => [copy, ...tablespacesOf(copy)].map(usedBytesIn);
  await withMeasuredProgress(run, "copying", sizes, copyBackup(copyOptions, backup.source, signal));
  requireTablespaces(copy);
  // Only a backup in a directory needs verifying, because pgBackRest compares checksums while it restores.
  if (backup.source.kind === "directory") await verifyAgainstManifest(copy, run);
  const control = await requireControlData(programs, copy);
  requireSameCluster(control, backup.systemIdentifier);
  await rm(join(copy, "pg_wal"), { recursive: true, force: true });
  await isolateCopyFromSymlinks(copy, dataDirectory);
  await createWalDirectory(copy, run);
  await catchUp({ ...run, binDirectory, dataDirectory: copy, workDirectory, control });
  signal.throwIfAborted();
  removeDroppedTablespaces(options);
  markDataDirectory(copy, run.clusterId);
  onProgress("syncing", null);
  const synced = await runProgram({
    command: [join(binDirectory, "initdb"), "--sync-only", "-D", copy],
    signal,
    onStarted: run.onSyncing,
  });
  if (!synced.ok) throw new Error(synced.error.message);
}

/**
 * Waits for `work`, and meanwhile reports the bytes that `measure` finds as its progress. This is for
 * programs that report no progress themselves.
 */
async function withMeasuredProgress<T>(
  run: BackupCopyRun,
  phase: string,
  measure: () => readonly Promise<number>[],
  work: Promise<T>,
): Promise<T> {
  const settled = work.then(() => true);
  while ((await Promise.race([settled, run.clock.sleep(MEASURE_EVERY_MS)])) !== true && !run.signal.aborted) {
    // A measurement fails if a file is missing or being moved. It is then skipped until the next iteration.
    const sizes = await Promise.allSettled(measure());
    const doneBytes = sizes.reduce((sum, size) => sum + (size.status === "fulfilled" ? size.value : 0), 0);
    run.onProgress(phase, { doneBytes, totalBytes: Math.max(doneBytes, run.backup.bytes) });
  }
  return work;
}

/** Returns the number of bytes that a process has read. See proc_pid_io(5). */
async function bytesReadBy(pid: number): Promise<number> {
  return Number(/^rchar: (\d+)/.exec(await readFile(`/proc/${pid}/io`, "utf8"))?.[1] ?? 0);
}

/**
 * Verifies the copy against the backup's manifest. Verifying the copy instead of the backup also detects
 * damage from the transfer. The WAL is not verified, because it comes from the archive.
 */
async function verifyAgainstManifest(copy: string, run: BackupCopyRun): Promise<void> {
  const { programs, signal, onProgress } = run;
  const canReportProgress = programs.major >= 16;
  const pids: number[] = [];
  onProgress("verifying", null);
  const verifying = verifyFiles({
    binDirectory: programs.binDirectory,
    copy,
    options: ["--no-parse-wal", "--exit-on-error", canReportProgress ? "--progress" : "--quiet"],
    signal,
    onStarted: (pid) => pids.push(pid),
    onErrorLine: (line) => {
      const progress = parseCopyProgress(line);
      if (progress !== null) onProgress("verifying", progress);
    },
  });
  const measureBytesRead = () => pids.map(bytesReadBy);
  const damage = await (canReportProgress
    ? verifying
    : withMeasuredProgress(run, "verifying", measureBytesRead, verifying));
  if (damage !== null) throw new Error(`its verification failed: ${damage}`);
  rmSync(join(copy, "backup_manifest"));
}

async function createWalDirectory(
  copy: string,
  { walDirectory: separateDirectory, signal }: BackupCopyRun,
): Promise<void> {
  // After a cancellation, the separate WAL directory may already belong to the next clone, and must not be
  // touched.
  signal.throwIfAborted();
  const wal = join(copy, "pg_wal");
  if (separateDirectory !== null) await rm(separateDirectory, { recursive: true, force: true });
  signal.throwIfAborted();
  createDataDirectory(separateDirectory ?? wal, copy);
  if (separateDirectory !== null) symlinkSync(separateDirectory, wal);
  createDataDirectory(join(wal, "archive_status"), copy);
}
