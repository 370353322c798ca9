/** Backups in a repository of pgBackRest, which copies the primary. */
import { readdir, rm } from "node:fs/promises";
import { basename, join } from "node:path";
import { messageOf } from "../../base/message-of.ts";
import { type Backup, setsOf } from "../../cluster/backup/backup.ts";
import {
  type BackupType,
  type PgBackRest,
  placeOfStanza,
  type StanzaStep,
} from "../../cluster/backup/backup-tool.ts";
import { stateFileName } from "../../cluster/backup/state-keys.ts";
import {
  ANNOTATION,
  backupsInInfo,
  beginOfLabel,
  infoCommand,
  localRepositoryIn,
  logOptions,
  ON_OTHER_HOST,
  parseBackupLine,
  pgbackrestCommand,
  repositoryHostCommand,
  repositoryIn,
  StanzaMissing,
  shellCommand,
  stanzasInInfo,
  TYPE_OPTION,
  whyNoBackups,
  withoutHeaders,
} from "../../postgres/backup/pgbackrest.ts";
import { linksOf } from "../../postgres/tablespaces.ts";
import { runProgram, serverEnvironment } from "../../system/program.ts";
import { jobProgram } from "../process/left-program.ts";
import type { BackupDriver, BackupJob } from "./backup-driver.ts";
import { requireWritable } from "./backup-room.ts";

/** Longer than pgBackRest waits for one answer of its storage, so that its own reason is heard. */
const INFO_STILL_MS = 75_000;
const SECOND_MS = 1_000;
const FILES_TOLD_MAX = 3;

export function pgbackrestDriver(tool: PgBackRest): BackupDriver {
  const repository = tool.repository === null ? "" : ` in repository ${tool.repository}`;
  return {
    place: `${placeOfStanza(tool.stanza)}${repository}`,
    list: ({ dataDirectory }) => list(tool, dataDirectory),
    make: (job) => make(tool, job),
  };
}

/** @returns what the command prints. */
async function ask(command: readonly string[], dataDirectory: string, signal?: AbortSignal): Promise<string> {
  const environment = serverEnvironment(process.env, dataDirectory);
  const ran = await runProgram({
    command,
    environment,
    keepsAllOutput: true,
    signal,
    stillMs: INFO_STILL_MS,
  });
  if (ran.ok) return ran.value.stdout.trim();
  throw new Error(
    ran.error.hasTimedOut
      ? `pgBackRest's repository has not responded for ${INFO_STILL_MS / SECOND_MS} seconds`
      : ran.error.message,
  );
}

/** @throws {Error} if pgBackRest fails, or does not end. */
export function infoOutput(
  tool: PgBackRest,
  dataDirectory: string,
  options: readonly string[],
  signal?: AbortSignal,
): Promise<string> {
  return ask(infoCommand(tool, ...options), dataDirectory, signal);
}

/** As `whyNoBackups`. @throws {Error} if pgBackRest fails. */
export async function whyUnable(tool: PgBackRest, dataDirectory: string): Promise<string | null> {
  return whyNoBackups(tool, await ask(repositoryHostCommand(tool), dataDirectory));
}

/** What each repository has under the stanza's name. @throws {Error} if pgBackRest fails. */
export async function describeStanza(tool: PgBackRest, dataDirectory: string) {
  return stanzasInInfo(tool, await infoOutput({ ...tool, repository: null }, dataDirectory, []));
}

/** In every repository. Offline, pgBackRest reads only the control file, so a standby will do. @throws {Error} with pgBackRest's words. */
export async function changeStanza(tool: PgBackRest, step: StanzaStep, dataDirectory: string): Promise<void> {
  const options = [`--pg1-path=${dataDirectory}`, "--no-online", ...logOptions("off")];
  await ask(pgbackrestCommand({ ...tool, repository: null }, ...options, step), dataDirectory).catch(
    (error: unknown) => {
      throw new Error(`${step}: ${withoutHeaders(messageOf(error))}`);
    },
  );
}

async function info(tool: PgBackRest, dataDirectory: string, ...options: readonly string[]) {
  return backupsInInfo(tool, await infoOutput(tool, dataDirectory, options));
}

/** The tablespaces of backups that guacamole did not make, by the commands that restore these. A backup never changes. */
const tablespacesAsked = new Map<string | undefined, readonly string[]>();

async function list(tool: PgBackRest, dataDirectory: string): Promise<readonly Backup[]> {
  const ours = tablespacesOf(dataDirectory);
  const backups: Backup[] = [];
  for (const { backup, tablespaces } of await info(tool, dataDirectory)) {
    if (tablespaces === null && ours.length > 0 && !tablespacesAsked.has(backup.command)) {
      const [detailed] = await info(tool, dataDirectory, `--set=${backup.name}`);
      tablespacesAsked.set(backup.command, detailed?.tablespaces ?? []);
    }
    const theirs = tablespaces ?? tablespacesAsked.get(backup.command) ?? [];
    backups.push(ours.every((oid) => theirs.includes(oid)) ? backup : { ...backup, lacksTablespace: true });
  }
  return backups;
}

function tablespacesOf(dataDirectory: string): readonly string[] {
  return linksOf(dataDirectory).map((link) => basename(link));
}

/** The options with which pgBackRest reaches this host's server. */
function connectionOf({ paths, server }: BackupJob): readonly string[] {
  return [
    `--pg1-path=${paths.dataDirectory}`,
    `--pg1-socket-path=${server.socketDirectory}`,
    `--pg1-port=${server.port}`,
    "--pg1-user=postgres",
  ];
}

/** @returns the number of the repository, and its backups. @throws {Error} unless it has the stanza. */
async function requireStanza(tool: PgBackRest, job: BackupJob) {
  try {
    const output = await infoOutput(tool, job.paths.dataDirectory, [], job.signal);
    const backups = backupsInInfo(tool, output).map(({ backup }) => backup);
    return { repository: repositoryIn(tool, output).key, backups };
  } catch (error) {
    if (!(error instanceof StanzaMissing)) throw error;
    // `StanzaLoop` creates only one that has never existed: under an empty mount point it would begin a second repository on the wrong disk.
    const create = pgbackrestCommand({ ...tool, repository: null }, ...connectionOf(job), "stanza-create");
    throw new Error(
      `${error.message}. For a new repository, run this on ${job.member}'s host as PostgreSQL's system user: ${shellCommand(create)}`,
    );
  }
}

function backupCommand(tool: PgBackRest, job: BackupJob): readonly string[] {
  const annotations = [
    [ANNOTATION.member, job.member],
    [ANNOTATION.tablespaces, tablespacesOf(job.paths.dataDirectory).join(",") || "none"],
    ...(job.operationId === undefined ? [] : [[ANNOTATION.operation, job.operationId]]),
    ...(job.state === undefined ? [] : [[ANNOTATION.stateKeys, job.state.keyIds.join(",")]]),
  ];
  return pgbackrestCommand(
    tool,
    ...connectionOf(job),
    `--type=${TYPE_OPTION[job.type]}`,
    ...annotations.map(([key, value]) => `--annotation=${key}=${value}`),
    // Its own retention knows no delayed standby, and no restore that runs.
    "--no-expire-auto",
    "--start-fast",
    // Whatever the host's file says: a backup is complete only with its WAL, and pages are checked if they have checksums.
    "--online",
    "--archive-check",
    "--reset-checksum-page",
    // It would keep files of a broken backup by their sizes and times, also if another member has made that.
    "--no-resume",
    ...logOptions("detail"),
    "backup",
  );
}

async function make(named: PgBackRest, job: BackupJob): Promise<string> {
  const { paths, clock, log } = job;
  const { repository, backups } = await requireStanza(named, job);
  const type = soundType(job, backups);
  const tool = { ...named, repository };
  job.onBegun(job.name);
  const fromMs = clock.wallMs();
  const said: { label?: string; percent?: number; startMs?: number; directory?: string } = {};
  let uncopied = job.state === undefined ? null : stateFileName(job.state.keyIds);
  const ran = await runProgram({
    command: backupCommand(tool, { ...job, type }),
    environment: serverEnvironment(process.env, paths.dataDirectory),
    ...jobProgram(paths.backupProgramFile, job.signal, log),
    onOutputLine: (line) => {
      // The archive is in the repository, too.
      const directory = localRepositoryIn(line, repository);
      if (directory !== null) {
        said.directory = directory;
        job.keepRoomIn(directory);
      }
      if (/INFO: execute .*(backup.start|start.backup)/.test(line)) said.startMs = clock.wallMs();
      if (uncopied !== null && line.includes("DETAIL: backup file") && line.includes(uncopied))
        uncopied = null;
      const { percent } = Object.assign(said, parseBackupLine(line));
      job.onProgress({ doneBytes: null, totalBytes: null, ...(percent === undefined ? {} : { percent }) });
    },
  });
  if (!ran.ok && ran.error.exitCode === ON_OTHER_HOST.exitCode)
    throw new Error(`${ran.error.message}: ${ON_OTHER_HOST.why}`);
  if (!ran.ok && said.label === undefined) {
    if (said.directory !== undefined && said.startMs !== undefined)
      await removeBroken(join(said.directory, "backup", tool.stanza), fromMs, said.startMs).catch(
        (error: unknown) => log.warn("supervisor.backup.not-removed", { problem: messageOf(error) }),
      );
    // pgBackRest says only that WAL has not arrived there.
    if (said.directory !== undefined) await requireWritable(said.directory);
    throw new Error(ran.error.message);
  }
  if (uncopied !== null && said.label !== undefined) await disownState(tool, job, said.label);
  const made = (await info(tool, paths.dataDirectory)).find(
    ({ backup }) => backup.name === said.label,
  )?.backup;
  if (made === undefined)
    throw new Error(ran.ok ? "pgBackRest reported success, but does not list the backup" : ran.error.message);
  if (!ran.ok && !ran.error.wasCancelled)
    throw new Error(`${made.name} is complete, but afterwards ${ran.error.message}`);
  if (made.hasDamagedPages === true) job.onRemark(await describeDamage(tool, job, made.name));
  // Whoever learns that the backup is complete can restore to that moment.
  await clock.sleep(Math.min(SECOND_MS, Math.max(0, made.endedAtMs - clock.wallMs())));
  return made.name;
}

/** pgBackRest builds on its newest set, and would take over a damaged file of it. */
function soundType({ type, unsound = [], onRemark }: BackupJob, backups: readonly Backup[]): BackupType {
  const failed = setsOf(backups)
    .at(-1)
    ?.find(({ name }) => unsound.includes(name));
  if (type === "full" || failed === undefined) return type;
  onRemark(`It is a full backup, because a restore test has failed on the files of ${failed.name}`);
  return "full";
}

async function describeDamage(tool: PgBackRest, { paths }: BackupJob, label: string): Promise<string> {
  const files = await info(tool, paths.dataDirectory, `--set=${label}`).then(
    ([detailed]) => detailed?.damagedFiles ?? [],
    (error: unknown) => [`files that it does not name (${messageOf(error)})`],
  );
  const more = files.length > FILES_TOLD_MAX ? ` and ${files.length - FILES_TOLD_MAX} more` : "";
  return `But pgBackRest has found pages with wrong checksums in ${files.slice(0, FILES_TOLD_MAX).join(", ")}${more}: the primary's data is damaged, and so is this backup`;
}

/**
 * pgBackRest leaves the files of a broken backup until the next one, and has no public command that removes them. On a disk of this host the
 * archive may need their room. pgBackRest tells the label only at the end, but makes it of the time just before it has PostgreSQL start the
 * backup. A later one may be a new primary's, and one with a manifest is whole.
 */
async function removeBroken(backups: string, fromMs: number, startMs: number): Promise<void> {
  for (const label of await readdir(backups)) {
    const atMs = beginOfLabel(label);
    if (atMs === null || atMs <= fromMs - SECOND_MS || atMs > startMs + SECOND_MS) continue;
    const backup = join(backups, label);
    if (!(await readdir(backup)).includes("backup.manifest")) await rm(backup, { recursive: true });
  }
}

/** pgBackRest's own file may exclude the cluster state. The backup must not be listed with it then. */
async function disownState(tool: PgBackRest, { paths, log }: BackupJob, label: string): Promise<void> {
  log.error("backup.state-left-out", { why: `pgBackRest has not copied it into ${label}` });
  const options = [`--set=${label}`, `--annotation=${ANNOTATION.stateKeys}=`, ...logOptions("off")];
  await ask(pgbackrestCommand(tool, ...options, "annotate"), paths.dataDirectory).catch((error: unknown) => {
    throw new Error(`${label} lacks the cluster state, but is listed with it: ${messageOf(error)}`);
  });
}
