/**
 * The steps of a restore test: copy the backup, verify its files, recover it to a restore point, and check
 * the recovered data. The caller removes the copy.
 *
 * A failure is a `FaultFound` only if there is evidence that the backup or its WAL is bad. Any other error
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
import type { RehearsalReport, RehearsalRequest } from "../../cluster/backup/rehearsal.ts";
import { checkContents, checkFiles, checkPages, type Finding } from "../../postgres/backup/check-copy.ts";
import {
  FaultFound,
  isUndecodable,
  isUnreplayable,
  pgbackrestEvidence,
} from "../../postgres/backup/fault-found.ts";
import { type Miss, runRestoreCommand } from "../../postgres/backup/fetch-from-archive.ts";
import { recoveryLogOf, withAbsolutePath } from "../../postgres/backup/recover-backup.ts";
import { LATER_TABLESPACE } from "../../postgres/backup/recovery-log.ts";
import { walFaultIn } from "../../postgres/backup/wal-fault.ts";
import { type ControlData, controlOf } from "../../postgres/control-data.ts";
import { isNotFound, NO_TIMELINE } from "./archive-end.ts";
import { CommandFailed, type CopyOptions, copyBackup } from "./restore-copy.ts";
import { recoverCopy } from "./restore-recovery.ts";
import { removeDroppedTablespaces } from "./restore-tablespaces.ts";

/** Fetches one file with `restore_command`. @returns the size of the file, or how the command failed. */
type Fetcher = (name: string) => Promise<number | Miss>;

const FETCHED = "fetched-wal";

export interface RehearsalRun extends CopyOptions {
  /** The directory that holds the copy and nothing else. */
  readonly directory: string;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** Reports the current phase. If `text` is absent, the progress is measured from the files. */
  readonly onProgress: (phase: RehearsalReport["phase"], text?: string, instructions?: string[]) => void;
}

/**
 * Shell prefixes that keep pgBackRest away from the spool directory of the live server. Without them
 * pgBackRest would share that server's spool and lock, and its `restore` would empty the spool.
 */
const OWN_SPOOL = "export PGBACKREST_SPOOL_PATH=%p.spool; ";
export const NO_SPOOL = "export PGBACKREST_ARCHIVE_ASYNC=n; ";
/** The name of the directory, next to the copy, that holds the copy's tablespaces. */
const TABLESPACE_HOME = "tablespaces";
const FILES_TOLD_MAX = 3;
const NOT_THE_BACKUP = "This does not mean that the backup is bad: fix the cause, and repeat the test";
const NEW_BACKUP = "make a new backup with 'guacamole backup create'";

/**
 * Runs the restore test.
 * @returns a message on what was reached and checked.
 * @throws {Error} with the reason and the remedy.
 */
export async function rehearse(run: RehearsalRun, request: RehearsalRequest): Promise<string> {
  const { paths, installation, signal, onProgress } = run;
  const options = inOwnPlace(run);
  await bring(options, request);
  const { binDirectory, major } = installation.ofBackup(paths.restoreDirectory);
  const place = { binDirectory, dataDirectory: paths.restoreDirectory, signal };
  const isDirectory = request.source.kind === "directory";
  if (isDirectory) onProgress("verifying", "comparing each file with the backup's manifest");
  const files = isDirectory ? await checkFiles(place) : { passed: "files by pgBackRest" };
  const control = await controlOf(place, paths.restoreDirectory);
  const copy = { ...copyOf(run, control), major, onProgress: (text: string) => onProgress("checking", text) };
  onProgress("recovering");
  const reachedAt = await recover(options, request, control);
  removeDroppedTablespaces(options);
  onProgress("checking", "checking the recovered data");
  const findings = [files, await checkPages(copy), ...(await checkContents(copy, request.checks))];
  return `${request.backup.name} was recovered to a restore point made at ${reachedAt}, on timeline ${request.point.timeline}. ${summaryOf(findings)}`;
}

/**
 * Returns options that put the copy's tablespaces into a directory next to the copy, so that nothing is
 * written into the member's tablespace locations. Creates that directory.
 */
export function inOwnPlace(run: RehearsalRun): RehearsalRun {
  const tablespaceHome = join(run.directory, TABLESPACE_HOME);
  mkdirSync(tablespaceHome, { recursive: true, mode: 0o700 });
  return { ...run, tablespaceHome, homeFor: () => tablespaceHome, isBackground: true };
}

/** Returns the options for starting a server on the recovered copy. */
export function copyOf({ paths, installation, data, clock, signal }: RehearsalRun, control: ControlData) {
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

export function withOwnSpool(source: RehearsalRequest["source"]): RehearsalRequest["source"] {
  return source.kind === "command" ? { ...source, value: `${OWN_SPOOL}${source.value}` } : source;
}

function summaryOf(findings: readonly Finding[]): string {
  const passed = findings.flatMap((each) => ("passed" in each ? [each.passed] : []));
  const skipped = findings.flatMap((each) => ("skipped" in each ? [each.skipped] : []));
  const lack = skipped.length === 0 ? "" : `. Not checked: ${skipped.join(", ")}`;
  return `Checked: ${passed.join(", ") || "nothing else"}${lack}`;
}

/**
 * Copies the backup, and classifies a failure of pgBackRest's restore. The files of a backup in a directory
 * are checked afterwards by `pg_verifybackup`.
 */
async function bring(run: RehearsalRun, request: RehearsalRequest): Promise<void> {
  const { source, backup } = request;
  try {
    await copyBackup(run, withOwnSpool(source), run.signal);
  } catch (error) {
    if (!(error instanceof CommandFailed))
      throw new Error(`the backup cannot be copied: ${messageOf(error)}. ${NOT_THE_BACKUP}`);
    run.signal.throwIfAborted();
    // The output may go into the message, because guacamole built this command and it contains no secret key.
    const said = error.output.replace(/^\/bin\/sh /, "").replace(/\s+/g, " ");
    const evidence = pgbackrestEvidence(error.output);
    // `restore_command` runs in the member's data directory, because the command may look for a control file
    // in its working directory and the copy has none yet.
    const isRepositoryThere = async () =>
      typeof (await fetcherIn(run, request, run.paths.dataDirectory)(backup.startWal)) === "number";
    if (evidence === null || (evidence === "missing" && !(await isRepositoryThere())))
      throw new Error(`pgBackRest's restore failed: it ${said}. ${NOT_THE_BACKUP}`);
    const files = evidence === "missing" ? [] : await incompleteFiles(run.paths.restoreDirectory);
    const where = files.length === 0 ? "" : ` at ${files.join(", ")}`;
    throw new FaultFound(
      "files",
      `pgBackRest's restore failed${where}: it ${said}. Check its repository with 'pgbackrest verify', and make a new backup with 'guacamole backup create --type full'`,
    );
  }
}

function fetcherIn({ paths, signal }: RehearsalRun, { restoreCommand }: RehearsalRequest, cwd?: string) {
  return fetcherOf(`${NO_SPOOL}${restoreCommand}`, paths.restoreDirectory, signal, cwd);
}

/**
 * Returns the first few files that pgBackRest left incomplete. pgBackRest does not report which file it
 * cannot decompress. But it gives each complete file its modification time from the backup, so an incomplete
 * file is newer than the start of the test.
 */
async function incompleteFiles(copy: string): Promise<readonly string[]> {
  const parent = dirname(copy);
  const begunMs = (await lstat(join(parent, TABLESPACE_HOME))).mtimeMs;
  const found: string[] = [];
  for await (const name of new Bun.Glob("**").scan({ cwd: parent })) {
    if (name.endsWith("/backup.manifest") || (await lstat(join(parent, name))).mtimeMs < begunMs) continue;
    if (found.push(name.slice(name.indexOf("/") + 1)) === FILES_TOLD_MAX) break;
  }
  return found;
}

/** Recovers the copy to the restore point. @returns the time of the restore point. */
async function recover(run: RehearsalRun, request: RehearsalRequest, control: ControlData): Promise<string> {
  const { operationId, source, checks, backup, point, restoreCommand, ...expected } = request;
  const how = {
    ...expected,
    target: { kind: "name", value: point.name },
    restoreCommand: `${NO_SPOOL}${restoreCommand}`,
    isArchiveAlone: true,
    bearsDrops: true,
  } as const;
  const { reached } = await recoverCopy(run, how, run.signal).catch(async (error: unknown) => {
    throw await failureOfRecovery(run, request, control.walSegmentBytes, messageOf(error));
  });
  const [, name, day, time] =
    /stopping at restore point "(.*)", time (\S+) (\d+:\d+:\d+)/.exec(reached) ?? [];
  if (name !== point.name) throw new Error(`recovery did not end at the restore point: ${reached}`);
  return `${day}T${time}Z`;
}

async function failureOfRecovery(
  run: RehearsalRun,
  request: RehearsalRequest,
  segmentBytes: number,
  why: string,
): Promise<Error> {
  const { backup, history, point } = request;
  const logFile = recoveryLogOf(run.paths.stateDirectory);
  const log = existsSync(logFile) ? readFileSync(logFile, "utf8") : "";
  const fault = walFaultIn(log, backup.startWal, history, segmentBytes);
  if (fault === null)
    return isUnreplayable(log)
      ? new FaultFound(
          "wal",
          `recovery failed: ${why}. A restore from this backup would fail too, so ${NEW_BACKUP}`,
        )
      : new Error(
          `recovery failed: ${why}. ${why.startsWith(LATER_TABLESPACE) ? `For later times, ${NEW_BACKUP}` : NOT_THE_BACKUP}`,
        );
  const { file } = fault;
  const lastWal = segmentName(point.timeline, (point.lsn - 1) as Lsn, segmentBytes);
  const isRead = fault.isReturned && fault.isCut !== true;
  const printed = `${logFile} has the command's output`;
  if (!isRead && !(await isLost(fetcherIn(run, request), file, lastWal, segmentBytes)))
    return new Error(`restore_command has failed for ${file}. ${printed}. ${NOT_THE_BACKUP}`);
  const what = fault.isReturned
    ? `the archive's file ${file} is damaged (${fault.words})`
    : `restore_command does not return ${file}: it is missing in the archive or damaged`;
  return new FaultFound(
    "wal",
    `${what}. ${printed}. Put a good copy of that file into the archive, or ${NEW_BACKUP}`,
  );
}

// The following functions distinguish a file that the archive has lost from a file that was only unreachable.
// PostgreSQL treats both as the end of the WAL.

/**
 * Returns a `Fetcher` that writes into the directory `copy`, which is discarded later. The command runs in
 * `dataDirectory`.
 */
function fetcherOf(command: string, copy: string, signal: AbortSignal, dataDirectory = copy): Fetcher {
  const [restoreCommand, file] = [withAbsolutePath(command, copy), join(copy, FETCHED)];
  mkdirSync(copy, { recursive: true, mode: 0o700 });
  return async (wal) => {
    rmSync(file, { force: true });
    const miss = await runRestoreCommand({ dataDirectory, restoreCommand, wal, path: FETCHED, signal });
    signal.throwIfAborted();
    return miss ?? statSync(file, { throwIfNoEntry: false })?.size ?? { exitCode: 0, said: "" };
  };
}

/**
 * Requests `file` once more, and checks whether the archive has lost it. The file is lost if it is truncated,
 * cannot be decompressed, or gets the same response as a name that no archive has. Storage that is not
 * mounted reports "not found" for every name, so the archive must return `lastWal` complete beforehand.
 * Except after a decompression error, it must do so afterwards too.
 */
async function isLost(ask: Fetcher, file: string, lastWal: string, segmentBytes: number): Promise<boolean> {
  const isArchiveThere = async () => (await ask(lastWal)) === segmentBytes;
  if (!(await isArchiveThere())) return false;
  const isHistory = file.endsWith(".history");
  const answer = await ask(file);
  if (typeof answer === "number") return !isHistory && answer !== segmentBytes && isArchiveThere();
  if (isUndecodable(answer.said)) return true;
  const never = isHistory ? historyFileName(NO_TIMELINE) : segmentName(NO_TIMELINE, 0 as Lsn, segmentBytes);
  const absent = await ask(never);
  return typeof absent !== "number" && isNotFound(answer, absent) && isArchiveThere();
}
