/** Takes and lists backups in a pgBackRest repository. pgBackRest takes its backups from the primary. */
import { readdir, rm } from "node:fs/promises";
import { basename, join } from "node:path";
import { formatFirstNames } from "../../base/first-names.ts";
import { messageOf } from "../../base/message-of.ts";
import { type Backup, backupSetsOf } from "../../cluster/backup/backup.ts";
import {
  type BackupType,
  describeStanzaLocation,
  type PgBackRest,
  type StanzaStep,
} from "../../cluster/backup/backup-tool.ts";
import { stateFileName } from "../../cluster/backup/state-keys.ts";
import {
  ANNOTATION,
  backupsInInfo,
  infoCommand,
  localRepositoryIn,
  logOptions,
  parseBackupLine,
  pgbackrestCommand,
  pgbackrestEnvironment,
  REMOTE_REPOSITORY_LIMITATION,
  repositoryHostCommand,
  repositoryIn,
  StanzaMissing,
  shellCommand,
  shortenPgbackrestError,
  stanzasInInfo,
  startTimeOfLabel,
  TYPE_OPTION,
  whyHostCannotBackUp,
} from "../../postgres/backup/pgbackrest.ts";
import { tablespaceLinksOf } from "../../postgres/tablespaces.ts";
import { runProgram } from "../../system/program.ts";
import { jobProgramOptions } from "../process/leftover-program.ts";
import type { BackupDriver, BackupJob } from "./backup-driver.ts";
import { requireWritable } from "./backup-free-space.ts";

/**
 * How long a short pgBackRest command may make no progress. The limit is longer than pgBackRest's timeout for
 * one response of its storage, so that pgBackRest can report its own error.
 */
const NO_PROGRESS_MS_MAX = 75_000;
const SECOND_MS = 1_000;
const FILES_LISTED_MAX = 3;

export function pgbackrestDriver(tool: PgBackRest): BackupDriver {
  const repository = tool.repository === null ? "" : ` in repository ${tool.repository}`;
  return {
    place: `${describeStanzaLocation(tool.stanza)}${repository}`,
    list: ({ dataDirectory }) => list(tool, dataDirectory),
    create: (job) => createBackup(tool, job),
  };
}

/** Runs a short pgBackRest command. @returns the command's standard output. */
async function runPgbackrest(
  command: readonly string[],
  dataDirectory: string,
  signal?: AbortSignal,
): Promise<string> {
  const environment = pgbackrestEnvironment(process.env, dataDirectory);
  const result = await runProgram({
    command,
    environment,
    keepsAllOutput: true,
    signal,
    stillMs: NO_PROGRESS_MS_MAX,
  });
  if (result.ok) return result.value.stdout.trim();
  throw new Error(
    result.error.hasTimedOut
      ? `pgBackRest's repository has not responded for ${NO_PROGRESS_MS_MAX / SECOND_MS} seconds`
      : result.error.message,
  );
}

/** Returns the JSON output of `pgbackrest info`. @throws {Error} if pgBackRest fails or times out. */
export function infoOutput(
  tool: PgBackRest,
  dataDirectory: string,
  options: readonly string[],
  signal?: AbortSignal,
): Promise<string> {
  return runPgbackrest(infoCommand(tool, ...options), dataDirectory, signal);
}

/**
 * Returns why pgBackRest cannot take backups on this host, or null if no obstacle is known.
 * @throws {Error} if pgBackRest fails.
 */
export async function whyPgbackrestCannotBackUp(
  tool: PgBackRest,
  dataDirectory: string,
): Promise<string | null> {
  return whyHostCannotBackUp(tool, await runPgbackrest(repositoryHostCommand(tool), dataDirectory));
}

/** Returns the state of the stanza in each repository. @throws {Error} if pgBackRest fails. */
export async function describeStanza(tool: PgBackRest, dataDirectory: string) {
  return stanzasInInfo(tool, await infoOutput({ ...tool, repository: null }, dataDirectory, []));
}

/**
 * Creates or upgrades the stanza in every repository. With `--no-online` pgBackRest reads only the control
 * file, so this also works on a standby.
 * @throws {Error} with pgBackRest's message.
 */
export async function createOrUpgradeStanza(
  tool: PgBackRest,
  step: StanzaStep,
  dataDirectory: string,
): Promise<void> {
  const options = [`--pg1-path=${dataDirectory}`, "--no-online", ...logOptions("off")];
  await runPgbackrest(
    pgbackrestCommand({ ...tool, repository: null }, ...options, step),
    dataDirectory,
  ).catch((error: unknown) => {
    throw new Error(`${step}: ${shortenPgbackrestError(messageOf(error))}`);
  });
}

async function readBackups(tool: PgBackRest, dataDirectory: string, ...options: readonly string[]) {
  return backupsInInfo(tool, await infoOutput(tool, dataDirectory, options));
}

/**
 * Caches the tablespace OIDs of backups that guacamole did not take, keyed by the command that restores the
 * backup. A backup never changes, so the entries stay valid.
 */
const tablespacesCache = new Map<string | undefined, readonly string[]>();

async function list(tool: PgBackRest, dataDirectory: string): Promise<readonly Backup[]> {
  const memberTablespaces = tablespaceOidsOf(dataDirectory);
  const backups: Backup[] = [];
  for (const { backup, tablespaces } of await readBackups(tool, dataDirectory)) {
    if (tablespaces === null && memberTablespaces.length > 0 && !tablespacesCache.has(backup.command)) {
      const [detailed] = await readBackups(tool, dataDirectory, `--set=${backup.name}`);
      tablespacesCache.set(backup.command, detailed?.tablespaces ?? []);
    }
    const backupTablespaces = tablespaces ?? tablespacesCache.get(backup.command) ?? [];
    backups.push(
      memberTablespaces.every((oid) => backupTablespaces.includes(oid))
        ? backup
        : { ...backup, lacksTablespace: true },
    );
  }
  return backups;
}

function tablespaceOidsOf(dataDirectory: string): readonly string[] {
  return tablespaceLinksOf(dataDirectory).map((link) => basename(link));
}

/** Returns the options with which pgBackRest connects to this host's server. */
function connectionOptionsOf({ paths, server }: BackupJob): readonly string[] {
  return [
    `--pg1-path=${paths.dataDirectory}`,
    `--pg1-socket-path=${server.socketDirectory}`,
    `--pg1-port=${server.port}`,
    "--pg1-user=postgres",
  ];
}

/**
 * Reads the repository before a backup.
 * @returns the number of the repository, and its backups.
 * @throws {Error} if the repository lacks the stanza or cannot be read.
 */
async function requireStanza(tool: PgBackRest, job: BackupJob) {
  try {
    const output = await infoOutput(tool, job.paths.dataDirectory, [], job.signal);
    const backups = backupsInInfo(tool, output).map(({ backup }) => backup);
    return { repository: repositoryIn(tool, output).key, backups };
  } catch (error) {
    if (!(error instanceof StanzaMissing)) throw error;
    // The stanza is not created automatically at this point. `StanzaLoop` creates only a stanza that has
    // never existed, because under an empty mount point `stanza-create` would start a second repository on
    // the wrong disk.
    const createCommand = pgbackrestCommand(
      { ...tool, repository: null },
      ...connectionOptionsOf(job),
      "stanza-create",
    );
    throw new Error(
      `${error.message}. For a new repository, run this on ${job.member}'s host as PostgreSQL's system user: ${shellCommand(createCommand)}`,
    );
  }
}

function backupCommand(tool: PgBackRest, job: BackupJob): readonly string[] {
  const annotations = [
    [ANNOTATION.member, job.member],
    [ANNOTATION.tablespaces, tablespaceOidsOf(job.paths.dataDirectory).join(",") || "none"],
    ...(job.operationId === undefined ? [] : [[ANNOTATION.operation, job.operationId]]),
    ...(job.state === undefined ? [] : [[ANNOTATION.stateKeys, job.state.keyIds.join(",")]]),
  ];
  return pgbackrestCommand(
    tool,
    ...connectionOptionsOf(job),
    `--type=${TYPE_OPTION[job.type]}`,
    ...annotations.map(([key, value]) => `--annotation=${key}=${value}`),
    // pgBackRest's retention knows nothing of delayed standbys and running restores.
    "--no-expire-auto",
    "--start-fast",
    // These options override pgBackRest's configuration file, so that a backup is complete only with its WAL,
    // and pages are verified if they have checksums.
    "--online",
    "--archive-check",
    "--reset-checksum-page",
    // When resuming, pgBackRest would reuse files of a failed backup based on their sizes and times, even if
    // another member took that backup.
    "--no-resume",
    // The backup is taken on the primary's host, whose file need not name any standby.
    "--reset-backup-standby",
    ...logOptions("detail"),
    "backup",
  );
}

async function createBackup(configuredTool: PgBackRest, job: BackupJob): Promise<string> {
  const { paths, clock, log } = job;
  const { repository, backups } = await requireStanza(configuredTool, job);
  const type = chooseBackupType(job, backups);
  const tool = { ...configuredTool, repository };
  job.onStarted(job.name);
  const fromMs = clock.wallMs();
  const parsedOutput: { label?: string; percent?: number; startMs?: number; directory?: string } = {};
  let uncopiedStateFile = job.state === undefined ? null : stateFileName(job.state.keyIds);
  const result = await runProgram({
    command: backupCommand(tool, { ...job, type }),
    environment: pgbackrestEnvironment(process.env, paths.dataDirectory),
    ...jobProgramOptions(paths.backupProgramFile, job.signal, log),
    onOutputLine: (line) => {
      // The repository also holds the WAL archive, so the backup must not fill its disk.
      const directory = localRepositoryIn(line, repository);
      if (directory !== null) {
        parsedOutput.directory = directory;
        job.guardFreeSpaceIn(directory);
      }
      if (/INFO: execute .*(backup.start|start.backup)/.test(line)) parsedOutput.startMs = clock.wallMs();
      if (
        uncopiedStateFile !== null &&
        line.includes("DETAIL: backup file") &&
        line.includes(uncopiedStateFile)
      )
        uncopiedStateFile = null;
      const { percent } = Object.assign(parsedOutput, parseBackupLine(line));
      job.onProgress({ doneBytes: null, totalBytes: null, ...(percent === undefined ? {} : { percent }) });
    },
  });
  if (!result.ok && result.error.exitCode === REMOTE_REPOSITORY_LIMITATION.exitCode)
    throw new Error(`${result.error.message}: ${REMOTE_REPOSITORY_LIMITATION.why}`);
  if (!result.ok && parsedOutput.label === undefined) {
    if (parsedOutput.directory !== undefined && parsedOutput.startMs !== undefined)
      await removeFailedBackup(
        join(parsedOutput.directory, "backup", tool.stanza),
        fromMs,
        parsedOutput.startMs,
      ).catch((error: unknown) => log.warn("supervisor.backup.not-removed", { problem: messageOf(error) }));
    // If the repository is not writable, pgBackRest reports only that WAL has not arrived. This check gives
    // the real reason.
    if (parsedOutput.directory !== undefined) await requireWritable(parsedOutput.directory);
    throw new Error(result.error.message);
  }
  if (uncopiedStateFile !== null && parsedOutput.label !== undefined)
    await removeStateAnnotation(tool, job, parsedOutput.label);
  const newBackup = (await readBackups(tool, paths.dataDirectory)).find(
    ({ backup }) => backup.name === parsedOutput.label,
  )?.backup;
  if (newBackup === undefined)
    throw new Error(
      result.ok ? "pgBackRest reported success, but does not list the backup" : result.error.message,
    );
  if (!result.ok && !result.error.wasCancelled)
    throw new Error(`${newBackup.name} is complete, but afterwards ${result.error.message}`);
  if (newBackup.hasDamagedPages === true) job.onRemark(await describeDamage(tool, job, newBackup.name));
  // `endedAtMs` is rounded up to a second. Waiting for it ensures that whoever learns of the complete backup
  // can restore to that moment.
  await clock.sleep(Math.min(SECOND_MS, Math.max(0, newBackup.endedAtMs - clock.wallMs())));
  return newBackup.name;
}

/**
 * Returns the type of backup to take. It is `full` if a restore test has failed on the newest backup set,
 * because pgBackRest builds on that set and would inherit its damaged files.
 */
function chooseBackupType(
  { type, unsound = [], onRemark }: BackupJob,
  backups: readonly Backup[],
): BackupType {
  const failed = backupSetsOf(backups)
    .at(-1)
    ?.find(({ name }) => unsound.includes(name));
  if (type === "full" || failed === undefined) return type;
  onRemark(`It is a full backup, because a restore test has failed on the files of ${failed.name}`);
  return "full";
}

async function describeDamage(tool: PgBackRest, { paths }: BackupJob, label: string): Promise<string> {
  const files = await readBackups(tool, paths.dataDirectory, `--set=${label}`).then(
    ([detailed]) => detailed?.damagedFiles ?? [],
    (error: unknown) => [`files that it does not name (${messageOf(error)})`],
  );
  return `But pgBackRest has found pages with wrong checksums in ${formatFirstNames(files, FILES_LISTED_MAX)}: the primary's data is damaged, and so is this backup`;
}

/**
 * Removes the files of the backup that has just failed from a repository on this host, where the archive may
 * need the space. pgBackRest leaves these files until the next backup, and has no public command that removes
 * them.
 *
 * pgBackRest prints the label only at the end, but derives it from the time just before it has PostgreSQL
 * start the backup. So the directory is found by a label between `fromMs` and `startMs`. A later label may
 * belong to a new primary's backup, and a directory with a manifest is a complete backup.
 */
async function removeFailedBackup(backupsDirectory: string, fromMs: number, startMs: number): Promise<void> {
  for (const label of await readdir(backupsDirectory)) {
    const atMs = startTimeOfLabel(label);
    if (atMs === null || atMs <= fromMs - SECOND_MS || atMs > startMs + SECOND_MS) continue;
    const backup = join(backupsDirectory, label);
    if (!(await readdir(backup)).includes("backup.manifest")) await rm(backup, { recursive: true });
  }
}

/**
 * Removes the annotation that lists a backup as containing the cluster state. This is needed if pgBackRest's
 * configuration has excluded the state file from the backup.
 */
async function removeStateAnnotation(
  tool: PgBackRest,
  { paths, log }: BackupJob,
  label: string,
): Promise<void> {
  log.error("backup.state-left-out", { why: `pgBackRest has not copied it into ${label}` });
  const options = [`--set=${label}`, `--annotation=${ANNOTATION.stateKeys}=`, ...logOptions("off")];
  await runPgbackrest(pgbackrestCommand(tool, ...options, "annotate"), paths.dataDirectory).catch(
    (error: unknown) => {
      throw new Error(`${label} lacks the cluster state, but is listed with it: ${messageOf(error)}`);
    },
  );
}
