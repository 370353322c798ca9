/**
 * The steps of a restore test: copy the backup, verify its files, recover it to a restore point, and check
 * the recovered data. The caller removes the copy.
 *
 * A failure is a `BackupFault` only if there is evidence that the backup or its WAL is bad. Any other error
 * fails just this test.
 */
import { existsSync, mkdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { lstat } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import type { Lsn } from "../../base/lsn.ts";
import { messageOf } from "../../base/message-of.ts";
import { segmentName } from "../../base/wal-names.ts";
import { historyFileName } from "../../cluster/backup/archive.ts";
import type { RestoreTestReport, RestoreTestRequest } from "../../cluster/backup/restore-test.ts";
import {
  BackupFault,
  isDecompressionError,
  isUnreplayable,
  pgbackrestEvidence,
} from "../../postgres/backup/backup-fault.ts";
import {
  type CheckOutcome,
  checkContents,
  checkFiles,
  checkPages,
} from "../../postgres/backup/check-copy.ts";
import { type FetchFailure, runRestoreCommand } from "../../postgres/backup/fetch-from-archive.ts";
import { recoveryLogOf, withAbsolutePath } from "../../postgres/backup/recover-backup.ts";
import { TABLESPACE_AFTER_BACKUP_MESSAGE } from "../../postgres/backup/recovery-log.ts";
import { walFaultIn } from "../../postgres/backup/wal-fault.ts";
import { type ControlData, requireControlData } from "../../postgres/control-data.ts";
import { isNotFound, NONEXISTENT_TIMELINE } from "./archive-end.ts";
import { CommandFailed, type CopyOptions, copyBackup } from "./restore-copy.ts";
import { recoverCopy } from "./restore-recovery.ts";
import { removeDroppedTablespaces } from "./restore-tablespaces.ts";

/** Fetches one file with `restore_command`. @returns the size of the file, or how the command failed. */
type Fetcher = (name: string) => Promise<number | FetchFailure>;

const FETCHED_FILE = "fetched-wal";

export interface RestoreTestRun extends CopyOptions {
  /** The directory that holds the copy and nothing else. */
  readonly directory: string;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** Reports the current phase. If `text` is absent, the progress is measured from the files. */
  readonly onProgress: (phase: RestoreTestReport["phase"], text?: string, instructions?: string[]) => void;
}

/** The name of the directory, next to the copy, that holds the copy's tablespaces. */
const TABLESPACES_DIRECTORY = "tablespaces";
const FILES_LISTED_MAX = 3;
const BACKUP_NOT_AT_FAULT = "This does not mean that the backup is bad: fix the cause, and repeat the test";
const NEW_BACKUP_REMEDY = "make a new backup with 'guacamole backup create'";

/**
 * Runs the restore test.
 * @returns a message on what was reached and checked.
 * @throws {Error} with the reason and the remedy.
 */
export async function runRestoreTest(run: RestoreTestRun, request: RestoreTestRequest): Promise<string> {
  const { paths, installation, signal, onProgress } = run;
  const options = withSeparateTablespaces(run);
  await copyForTest(options, request);
  const { binDirectory, major } = installation.ofBackup(paths.restoreDirectory);
  const copyLocation = { binDirectory, dataDirectory: paths.restoreDirectory, signal };
  const isDirectory = request.source.kind === "directory";
  if (isDirectory) onProgress("verifying", "comparing each file with the backup's manifest");
  const filesFinding = isDirectory ? await checkFiles(copyLocation) : { passed: "files by pgBackRest" };
  const control = await requireControlData(copyLocation, paths.restoreDirectory);
  const copy = {
    ...copyServerOptionsOf(run, control),
    major,
    onProgress: (text: string) => onProgress("checking", text),
  };
  onProgress("recovering");
  const reachedAt = await recoverToRestorePoint(options, request, control);
  removeDroppedTablespaces(options);
  onProgress("checking", "checking the recovered data");
  const findings = [filesFinding, await checkPages(copy), ...(await checkContents(copy, request.checks))];
  return `${request.backup.name} was recovered to a restore point made at ${reachedAt}, on timeline ${request.point.timeline}. ${summaryOf(findings)}`;
}

/**
 * Returns options that put the copy's tablespaces into a directory next to the copy, so that nothing is
 * written into the member's tablespace locations. Creates that directory.
 */
export function withSeparateTablespaces(run: RestoreTestRun): RestoreTestRun {
  const tablespaceHome = join(run.directory, TABLESPACES_DIRECTORY);
  mkdirSync(tablespaceHome, { recursive: true, mode: 0o700 });
  return { ...run, tablespaceDirectory: tablespaceHome, homeFor: () => tablespaceHome, isBackground: true };
}

/** Returns the options for starting a server on the recovered copy. */
export function copyServerOptionsOf(
  { paths, installation, data, clock, signal }: RestoreTestRun,
  control: ControlData,
) {
  return {
    binDirectory: installation.ofBackup(paths.restoreDirectory).binDirectory,
    dataDirectory: paths.restoreDirectory,
    workDirectory: paths.stateDirectory,
    memberConfigFile: paths.configFile,
    memberDataDirectory: paths.dataDirectory,
    preparedMax: control.limits.max_prepared_transactions,
    isBesideData: data.contents().kind !== "absent",
    isBackground: true,
    target: null,
    timeline: "current",
    restoreCommand: null,
    clock,
    signal,
  };
}

function summaryOf(findings: readonly CheckOutcome[]): string {
  const passed = findings.flatMap((each) => ("passed" in each ? [each.passed] : []));
  const skipped = findings.flatMap((each) => ("skipped" in each ? [each.skipped] : []));
  const skippedClause = skipped.length === 0 ? "" : `. Not checked: ${skipped.join(", ")}`;
  return `Checked: ${passed.join(", ") || "nothing else"}${skippedClause}`;
}

/**
 * Copies the backup, and classifies a failure of pgBackRest's restore. The files of a backup in a directory
 * are checked afterwards by `pg_verifybackup`.
 */
async function copyForTest(run: RestoreTestRun, request: RestoreTestRequest): Promise<void> {
  const { source, backup } = request;
  try {
    await copyBackup(run, source, run.signal);
  } catch (error) {
    if (!(error instanceof CommandFailed))
      throw new Error(`the backup cannot be copied: ${messageOf(error)}. ${BACKUP_NOT_AT_FAULT}`);
    run.signal.throwIfAborted();
    // The output may go into the message, because guacamole built this command and it contains no secret key.
    const output = error.output.replace(/^\/bin\/sh /, "").replace(/\s+/g, " ");
    const evidence = pgbackrestEvidence(error.output);
    // `restore_command` runs in the member's data directory, because the command may look for a control file
    // in its working directory and the copy has none yet.
    const isRepositoryAvailable = async () =>
      typeof (await fetcherForTest(run, request, run.paths.dataDirectory)(backup.startWal)) === "number";
    if (evidence === null || (evidence === "missing" && !(await isRepositoryAvailable())))
      throw new Error(`pgBackRest's restore failed: it ${output}. ${BACKUP_NOT_AT_FAULT}`);
    const files = evidence === "missing" ? [] : await incompleteFiles(run.paths.restoreDirectory);
    const where = files.length === 0 ? "" : ` at ${files.join(", ")}`;
    throw new BackupFault(
      "files",
      `pgBackRest's restore failed${where}: it ${output}. Check its repository with 'pgbackrest verify', and make a new backup with 'guacamole backup create --type full'`,
    );
  }
}

function fetcherForTest(
  { paths, signal }: RestoreTestRun,
  { restoreCommand }: RestoreTestRequest,
  cwd?: string,
) {
  return fetcherOf(restoreCommand, paths.restoreDirectory, signal, cwd);
}

/**
 * Returns the first few files that pgBackRest left incomplete. pgBackRest does not report which file it
 * cannot decompress. But it gives each complete file its modification time from the backup, so an incomplete
 * file is newer than the start of the test.
 */
async function incompleteFiles(copy: string): Promise<readonly string[]> {
  const parent = dirname(copy);
  const testStartedAtMs = (await lstat(join(parent, TABLESPACES_DIRECTORY))).mtimeMs;
  const found: string[] = [];
  for await (const name of new Bun.Glob("**").scan({ cwd: parent })) {
    if (name.endsWith("/backup.manifest") || (await lstat(join(parent, name))).mtimeMs < testStartedAtMs)
      continue;
    if (found.push(name.slice(name.indexOf("/") + 1)) === FILES_LISTED_MAX) break;
  }
  return found;
}

/** Recovers the copy to the restore point. @returns the time of the restore point. */
async function recoverToRestorePoint(
  run: RestoreTestRun,
  request: RestoreTestRequest,
  control: ControlData,
): Promise<string> {
  const { operationId, source, checks, backup, point, restoreCommand, ...expected } = request;
  const recoveryOptions = {
    ...expected,
    target: { kind: "name", value: point.name },
    restoreCommand,
    isArchiveAlone: true,
    bearsDrops: true,
  } as const;
  const { reached } = await recoverCopy(run, recoveryOptions, run.signal).catch(async (error: unknown) => {
    throw await failureOfRecovery(run, request, control.walSegmentBytes, messageOf(error));
  });
  const [, name, day, time] =
    /stopping at restore point "(.*)", time (\S+) (\d+:\d+:\d+)/.exec(reached) ?? [];
  if (name !== point.name) throw new Error(`recovery did not end at the restore point: ${reached}`);
  return `${day}T${time}Z`;
}

async function failureOfRecovery(
  run: RestoreTestRun,
  request: RestoreTestRequest,
  segmentBytes: number,
  why: string,
): Promise<Error> {
  const { backup, history, point } = request;
  const logFile = recoveryLogOf(run.paths.stateDirectory);
  const log = existsSync(logFile) ? readFileSync(logFile, "utf8") : "";
  const fault = walFaultIn(log, backup.startWal, history, segmentBytes);
  if (fault === null)
    return isUnreplayable(log)
      ? new BackupFault(
          "wal",
          `recovery failed: ${why}. A restore from this backup would fail too, so ${NEW_BACKUP_REMEDY}`,
        )
      : new Error(
          `recovery failed: ${why}. ${why.startsWith(TABLESPACE_AFTER_BACKUP_MESSAGE) ? `For later times, ${NEW_BACKUP_REMEDY}` : BACKUP_NOT_AT_FAULT}`,
        );
  const { file } = fault;
  const lastWal = segmentName(point.timeline, (point.lsn - 1) as Lsn, segmentBytes);
  const isReturnedInFull = fault.isReturned && fault.isCut !== true;
  const logHint = `${logFile} has the command's output`;
  if (
    !isReturnedInFull &&
    !(await isLostFromArchive(fetcherForTest(run, request), file, lastWal, segmentBytes))
  )
    return new Error(`restore_command has failed for ${file}. ${logHint}. ${BACKUP_NOT_AT_FAULT}`);
  const problem = fault.isReturned
    ? `the archive's file ${file} is damaged (${fault.errorMessage})`
    : `restore_command does not return ${file}: it is missing in the archive or damaged`;
  return new BackupFault(
    "wal",
    `${problem}. ${logHint}. Put a good copy of that file into the archive, or ${NEW_BACKUP_REMEDY}`,
  );
}

// The following functions distinguish a file that the archive has lost from a file that was only unreachable.
// PostgreSQL treats both as the end of the WAL.

/**
 * Returns a `Fetcher` that writes into the directory `copy`, which is discarded later. The command runs in
 * `dataDirectory`.
 */
function fetcherOf(command: string, copy: string, signal: AbortSignal, dataDirectory = copy): Fetcher {
  const [restoreCommand, file] = [withAbsolutePath(command, copy), join(copy, FETCHED_FILE)];
  mkdirSync(copy, { recursive: true, mode: 0o700 });
  return async (wal) => {
    rmSync(file, { force: true });
    const failure = await runRestoreCommand({
      dataDirectory,
      restoreCommand,
      wal,
      path: FETCHED_FILE,
      signal,
    });
    signal.throwIfAborted();
    return failure ?? statSync(file, { throwIfNoEntry: false })?.size ?? { exitCode: 0, said: "" };
  };
}

/**
 * Requests `file` once more, and checks whether the archive has lost it. The file is lost if it is truncated,
 * cannot be decompressed, or gets the same response as a name that no archive has. Storage that is not
 * mounted reports "not found" for every name, so the archive must return `lastWal` complete beforehand.
 * Except after a decompression error, it must do so afterwards too.
 */
async function isLostFromArchive(
  fetchFile: Fetcher,
  file: string,
  lastWal: string,
  segmentBytes: number,
): Promise<boolean> {
  const isArchiveAvailable = async () => (await fetchFile(lastWal)) === segmentBytes;
  if (!(await isArchiveAvailable())) return false;
  const isHistory = file.endsWith(".history");
  const answer = await fetchFile(file);
  if (typeof answer === "number") return !isHistory && answer !== segmentBytes && isArchiveAvailable();
  if (isDecompressionError(answer.said)) return true;
  const nonexistentFile = isHistory
    ? historyFileName(NONEXISTENT_TIMELINE)
    : segmentName(NONEXISTENT_TIMELINE, 0 as Lsn, segmentBytes);
  const absent = await fetchFile(nonexistentFile);
  return typeof absent !== "number" && isNotFound(answer, absent) && isArchiveAvailable();
}
