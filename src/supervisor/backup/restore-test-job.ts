/**
 * The child process that runs a restore test, a temporary copy or a WAL search. All access to the disk of the
 * copy happens in this process, because that disk may hang and block any thread that uses it.
 *
 * The process reads its job from standard input, and writes one `JobUpdate` object per line to standard
 * output. `restore-test-process.ts` is the supervisor's side.
 */
import {
  existsSync,
  mkdirSync,
  readdirSync,
  realpathSync,
  rmSync,
  statfsSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { rm } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { assert, defined } from "../../base/assert.ts";
import { renderBytes } from "../../base/byte-size.ts";
import type { Clock } from "../../base/clock.ts";
import { formatDuration } from "../../base/duration.ts";
import type { Log, LogFields } from "../../base/log.ts";
import { parseLsn } from "../../base/lsn.ts";
import { messageOf } from "../../base/message-of.ts";
import { parseJson } from "../../base/nesting.ts";
import { err } from "../../base/result.ts";
import { quoteForWalCommand } from "../../cluster/backup/archive-setting.ts";
import type { RestoreTestReport, RestoreTestRequest } from "../../cluster/backup/restore-test.ts";
import type {
  SearchOrCopyReport,
  TemporaryCopyRequest,
  WalSearchRequest,
} from "../../cluster/backup/search-or-copy.ts";
import { diskShortageOf } from "../../cluster/status/disk-space.ts";
import type { QueriedServer } from "../../postgres/backup/ask-catalog.ts";
import { BackupFault } from "../../postgres/backup/backup-fault.ts";
import { COPY_SERVER_SETTINGS } from "../../postgres/backup/check-copy.ts";
import { copyInstructionsFor } from "../../postgres/backup/copy-instructions.ts";
import { readTransactionAfter } from "../../postgres/backup/read-transaction.ts";
import { startIsolatedServer } from "../../postgres/backup/recover-backup.ts";
import { readControlData, requireControlData, walSizesOf } from "../../postgres/control-data.ts";
import { inspectDataDirectory } from "../../postgres/data-directory.ts";
import { isWithin } from "../../postgres/tablespaces.ts";
import type { Installation } from "../../postgres/versions.ts";
import { directoryId, restoreTestPostgresIn, signalOwnProcess } from "../../system/own-processes.ts";
import { SelectedInstallation } from "../programs.ts";
import { pathsForCopy, type StatePaths } from "../state-directory.ts";
import { CommandFailed, type CopyOptions, copyBackup, removeCopy, verifyCopy } from "./restore-copy.ts";
import { RestoreProgress } from "./restore-progress.ts";
import { recoverCopy } from "./restore-recovery.ts";
import {
  copyServerOptionsOf,
  type RestoreTestRun,
  runRestoreTest,
  withSeparateTablespaces,
} from "./run-restore-test.ts";
import { searchWal } from "./search-wal.ts";

/**
 * The settings of a temporary copy's server. It is read-only by default, so that a write that was meant for
 * the cluster fails.
 */
const TEMPORARY_COPY_SETTINGS = {
  ...COPY_SERVER_SETTINGS,
  cluster_name: "guacamole-copy",
  default_transaction_read_only: "on",
  // A dump of the schema locks every table.
  max_connections: "100",
  max_locks_per_transaction: "1024",
};

/**
 * Exactly one of the three fields is set: `rehearsal` for a restore test, `copy` for a temporary copy, or
 * `search` for a WAL search.
 */
export type WorkRequest = Partial<{
  rehearsal: RestoreTestRequest;
  copy: TemporaryCopyRequest;
  search: WalSearchRequest;
}>;

/** The input of the child process. `socket` is the socket of the member's PostgreSQL. */
export interface RestoreTestJob extends Pick<QueriedServer, "socket"> {
  readonly paths: StatePaths;
  readonly installation: Installation;
  /** The directory that holds the copy and nothing else. */
  readonly directory: string;
  /** If null, the process only removes `directory`. */
  readonly request: WorkRequest | null;
}

export type Progress = Pick<SearchOrCopyReport, "phase" | "message" | "instructions">;
export type WorkResult = Omit<SearchOrCopyReport, "operationId"> &
  Pick<RestoreTestReport, "fault" | "isProven">;

/**
 * One line of the child process's output. Every line, even an empty object, shows the supervisor that the
 * disk still responds.
 */
export interface JobUpdate {
  readonly progress?: Progress;
  readonly ending?: WorkResult;
  readonly logged?: { readonly level: keyof Log; readonly event: string; readonly fields: LogFields };
}

interface JobContext extends CopyOptions, Pick<RestoreTestJob, "socket"> {
  readonly directory: string;
  readonly clock: Clock;
  readonly cancel: AbortController;
  readonly tell: (update: JobUpdate) => void;
}

const CHECK_INTERVAL_MS = 250;
/**
 * The free space that is needed beyond the backup's size, because replay writes WAL files and tables grow.
 */
const FREE_SPACE_MARGIN_BYTES = 128 * 2 ** 20;
const NO_PROGRESS_MS_MAX = 3_600_000;
/**
 * How long to wait for a server to exit after SIGQUIT. A postmaster kills its children five seconds after an
 * immediate shutdown.
 */
const QUIT_MS_MAX = 7_000;
const LOW_DISK_REMEDY =
  "Free some space, or name a directory on another disk as rehearsal-dir under [backup] in guacamole.toml";

/**
 * The entry point of the child process.
 * @param shutdown interrupts the work, as the exit of the supervisor does. A removal is not interrupted.
 */
export async function runRestoreTestJob(clock: Clock, shutdown: AbortSignal): Promise<void> {
  const cancel = new AbortController();
  const interrupt = () => cancel.abort(new Error("it was interrupted. Start it again"));
  if (shutdown.aborted) interrupt();
  shutdown.addEventListener("abort", interrupt);
  const report = (update: JobUpdate): void => {
    try {
      writeSync(1, `${JSON.stringify(update)}\n`);
    } catch (error) {
      // The write failed because the supervisor has exited.
      cancel.abort(error);
    }
  };
  const job = parseJson(await Bun.stdin.text()) as RestoreTestJob;
  try {
    const context = {
      ...job,
      ...copyOptionsOf(job),
      clock,
      cancel,
      tell: report,
      log: forwardingLog(report),
    };
    await stopAndRemoveCopy(context);
    const result = job.request === null ? { message: "" } : await runRequest(context, job.request);
    report({ ending: { phase: "succeeded", ...result } });
  } catch (error) {
    const { aborted, reason } = cancel.signal;
    const fault =
      error instanceof BackupFault && !aborted ? ({ fault: error.kind, isProven: true } as const) : {};
    report({ ending: { phase: "failed", message: messageOf(aborted ? reason : error), ...fault } });
  }
}

function forwardingLog(report: JobContext["tell"]): Log {
  const logAt =
    (level: keyof Log) =>
    (event: string, fields: LogFields = {}) =>
      report({ logged: { level, event, fields } });
  return { error: logAt("error"), warn: logAt("warn"), info: logAt("info"), debug: logAt("debug") };
}

function copyOptionsOf({ paths, installation, directory: configuredDirectory }: RestoreTestJob) {
  const parent = dirname(configuredDirectory);
  const directory = existsSync(parent)
    ? join(realpathSync(parent), basename(configuredDirectory))
    : configuredDirectory;
  const data: CopyOptions["data"] = {
    contents: () => inspectDataDirectory(paths.dataDirectory, installation.major),
    readControl: async () => {
      const read = await readControlData(installation.binDirectory, paths.dataDirectory);
      return read.ok ? read.value : null;
    },
    recordOverwritten: () => assert(false, "a rehearsal overwrites no tablespace"),
  };
  return {
    directory,
    data,
    installation: new SelectedInstallation(installation),
    paths: pathsForCopy(paths, join(directory, "data"), paths.rehearsalWorkDirectory),
  };
}

/**
 * Stops any server that runs on the copy, and removes the copy's directory without following links. The logs
 * in the work directory are retained.
 */
async function stopAndRemoveCopy(context: JobContext): Promise<void> {
  const { directory, paths, clock, tell: report } = context;
  const check = async (): Promise<void> => {
    if (existsSync(directory)) statfsSync(dirname(directory));
    report({});
  };
  await withPeriodicCheck(context, check, async () => {
    const id = directoryId(paths.restoreDirectory);
    const remainingProcesses = () => (id === null ? [] : restoreTestPostgresIn(id));
    // SIGQUIT is tried first, because a server that is killed with SIGKILL leaves its shared memory behind.
    for (const postgresProcess of remainingProcesses()) signalOwnProcess(postgresProcess, "SIGQUIT");
    const untilMs = clock.nowMs() + QUIT_MS_MAX;
    while (remainingProcesses().length > 0 && clock.nowMs() < untilMs) await clock.sleep(CHECK_INTERVAL_MS);
    for (const postgresProcess of remainingProcesses()) signalOwnProcess(postgresProcess, "SIGKILL");
    await removeCopy(context);
    await rm(directory, { recursive: true, force: true });
  });
}

async function runRequest(
  context: JobContext,
  { rehearsal, copy, search }: WorkRequest,
): Promise<Omit<WorkResult, "phase">> {
  const { socket, directory, paths, installation, clock, cancel, tell: report } = context;
  const source = (rehearsal ?? copy)?.source;
  const parent = dirname(directory);
  if (!existsSync(parent))
    throw new Error(`the rehearsal-dir ${parent} does not exist. Is its disk mounted?`);
  if (isWithin(parent, paths.dataDirectory))
    throw new Error(`the rehearsal-dir ${parent} is inside the data directory, so backups would copy it`);
  requireFreeSpace(parent, search ? 0 : ((rehearsal?.backup ?? copy)?.bytes ?? 0) + FREE_SPACE_MARGIN_BYTES);
  mkdirSync(paths.stateDirectory, { recursive: true, mode: 0o700 });
  for (const name of readdirSync(paths.stateDirectory))
    rmSync(join(paths.stateDirectory, name), { force: true });
  mkdirSync(directory, { mode: 0o700 });
  const restoreProgress = new RestoreProgress(
    paths,
    clock,
    source?.kind === "directory" ? source.value : null,
  );
  let currentPhase: Progress["phase"] = search ? "searching" : "copying";
  const onProgress: RestoreTestRun["onProgress"] = (phase, message = "starting PostgreSQL", instructions) => {
    currentPhase = phase;
    report({ progress: { phase, message, ...(instructions && { instructions }) } });
  };
  const check = async (): Promise<void> => {
    requireFreeSpace(directory, 0);
    const phase = currentPhase;
    if (phase !== "copying" && phase !== "recovering") return report({});
    const text = await restoreProgress.describe(phase);
    if (restoreProgress.stillMs > NO_PROGRESS_MS_MAX)
      throw new Error(
        `it made no progress for ${formatDuration(NO_PROGRESS_MS_MAX)} (${text}). Check the storage of backups and WAL`,
      );
    if (text !== null && currentPhase === phase) onProgress(phase, text);
  };
  const run = { ...context, signal: cancel.signal, onProgress };
  const live = {
    socket,
    binDirectory: installation.binDirectory,
    major: installation.major,
    signal: run.signal,
  };
  return withPeriodicCheck(context, check, async () => {
    if (search) return searchWal(run, live, search);
    if (copy) return { message: await openCopy(run, live, copy) };
    return { message: await runRestoreTest(run, defined(rehearsal, "the request names its work")) };
  });
}

/**
 * Runs `step`, and calls `check` repeatedly until the step ends. If `check` throws, the work is cancelled
 * with that error.
 */
async function withPeriodicCheck<Value>(
  { clock, cancel }: JobContext,
  check: () => Promise<void>,
  step: () => Promise<Value>,
): Promise<Value> {
  const finished = new AbortController();
  const watch = async (): Promise<void> => {
    while (!finished.signal.aborted) {
      await check();
      await clock.sleep(CHECK_INTERVAL_MS, finished.signal);
    }
  };
  watch().catch((error: unknown) => finished.signal.aborted || cancel.abort(error));
  try {
    return await step();
  } finally {
    finished.abort();
  }
}

/**
 * Checks the free space.
 * @throws {Error} if the disk would be low, by the threshold that `guacamole status` uses, after `bytes` more
 * are written.
 */
function requireFreeSpace(path: string, bytes: number): void {
  const { bavail, bfree, blocks, bsize, ffree, files } = statfsSync(path);
  const freeBytes = bavail * bsize;
  const spaceAfterwards = { freeBytes: freeBytes - bytes, usedBytes: (blocks - bfree) * bsize + bytes };
  const shortage = diskShortageOf({ ...spaceAfterwards, freeInodes: ffree, totalInodes: files }, false);
  if (shortage === null) return;
  const freeAmount = shortage === "bytes" ? renderBytes(freeBytes) : `${ffree} inodes`;
  const situation = bytes === 0 ? "it was stopped" : `the copy takes about ${renderBytes(bytes)}`;
  throw new Error(
    `${situation}: the disk of ${path} has ${freeAmount} free, and must not run low. ${LOW_DISK_REMEDY}`,
  );
}

// A temporary copy is a backup that is recovered to a target, and then runs until its time limit. Its server
// is isolated like that of a restore test, and only PostgreSQL's system user can reach its socket. No restore
// uses the copy's directory, so the copy can never become the cluster's data.

/**
 * Opens a temporary copy, and waits until its time limit.
 * @param live the member's PostgreSQL server.
 * @returns a message on how the copy ended.
 * @throws {Error} with the reason.
 */
async function openCopy(
  run: RestoreTestRun,
  live: QueriedServer,
  request: TemporaryCopyRequest,
): Promise<string> {
  const { paths, clock, signal, onProgress } = run;
  const options = withSeparateTablespaces(run);
  const logFile = join(paths.stateDirectory, "copy.log");
  await copyBackup(options, request.source, signal).catch((error: unknown) => {
    if (!(error instanceof CommandFailed)) throw error;
    // The command's output goes to a file, because it may contain a secret key and every `viewer` can read
    // the error message.
    writeFileSync(logFile, `${error.output}\n`, { mode: 0o600 });
    throw new Error(`${error.message}. ${logFile} has its output`);
  });
  if (request.skipsVerify !== true) await verifyCopy(options, request.source, signal);
  onProgress("recovering");
  // WAL that is not archived yet is taken from the member's `pg_wal`.
  const copyFromMemberWal = `cp ${quoteForWalCommand(join(paths.dataDirectory, "pg_wal"))}/%f %p 2>/dev/null`;
  const restoreCommand = `(${request.restoreCommand}\n) || ${copyFromMemberWal}`;
  const { reached, missing } = await recoverCopy(options, { ...request, restoreCommand }, signal);
  // Access does not depend on the passwords and roles in the old data. The permissions of the socket are the
  // only access control.
  const serverOverrides = { hba: "local all postgres trust", logFile, settings: TEMPORARY_COPY_SETTINGS };
  const control = await requireControlData(live, paths.restoreDirectory);
  await using server = startIsolatedServer(copyServerOptionsOf(run, control), serverOverrides);
  if (await server.untilReady(clock)) {
    const copy = {
      ...live,
      socket: { directory: paths.stateDirectory, port: Number(COPY_SERVER_SETTINGS.port) },
    };
    onProgress("searching", "finding out what can be brought back");
    const { target, history } = request;
    const lsn = parseLsn(target.kind === "lsn" ? target.value : "");
    const wal = {
      ...{ binDirectory: live.binDirectory, dataDirectory: paths.dataDirectory, directory: run.directory },
      ...{ restoreCommand: request.restoreCommand, form: walSizesOf(control), signal },
    };
    const readTransaction = async (rowsFile: string) =>
      lsn.ok && history !== undefined
        ? readTransactionAfter({ ...wal, history }, lsn.value, rowsFile)
        : err("only a target from 'guacamole restore find' names one");
    const instructions = await copyInstructionsFor(
      { copy, live, directory: run.directory, readTransaction },
      request,
    );
    const [until, finished] = [new Date(clock.wallMs() + request.forMs).toISOString(), new AbortController()];
    const missingClause = missing === null ? "" : `; accepted as missing: ${missing}`;
    onProgress("open", `the copy is open until ${until}: ${reached}${missingClause}`, instructions);
    await Promise.race([server.exited, clock.sleep(request.forMs, finished.signal)]).finally(() =>
      finished.abort(),
    );
  }
  if (!server.isRunning) throw new Error(`the copy's PostgreSQL has stopped; ${logFile} says why`);
  return "the copy was removed at its time limit";
}
