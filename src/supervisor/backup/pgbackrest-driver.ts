/** Backups in a repository of pgBackRest, which copies the primary. */
import { basename } from "node:path";
import type { Backup } from "../../cluster/backup/backup.ts";
import type { PgBackRest } from "../../cluster/backup/backup-tool.ts";
import {
  ANNOTATION,
  backupsInInfo,
  type ListedBackup,
  parseBackupLine,
  pgbackrestCommand,
  StanzaMissing,
  shellCommand,
  TYPE_OPTION,
} from "../../postgres/backup/pgbackrest.ts";
import { runProgram, serverEnvironment } from "../../postgres/program.ts";
import { linksOf } from "../../postgres/tablespaces.ts";
import { noteProgram } from "../process/left-program.ts";
import type { BackupDriver, BackupJob } from "./backup-driver.ts";

/** Whatever the host's file says: errors go to standard error, and nothing else does. Releases differ in that. */
export const ERRORS = ["--log-level-stderr=error", "--no-log-timestamp"];
/** Longer than pgBackRest waits for a storage that does not answer, so that its own reason is heard. */
const INFO_MS_MAX = 150_000;
const SECOND_MS = 1_000;

export function pgbackrestDriver(tool: PgBackRest): BackupDriver {
  const repository = tool.repository === null ? "" : ` in repository ${tool.repository}`;
  return {
    place: `pgBackRest's stanza ${tool.stanza}${repository}`,
    list: (dataDirectory) => list(tool, dataDirectory),
    make: (job) => make(tool, job),
  };
}

async function info(
  tool: PgBackRest,
  dataDirectory: string,
  options: readonly string[] = [],
  signal?: AbortSignal,
): Promise<readonly ListedBackup[]> {
  return backupsInInfo(tool, await infoOutput(tool, dataDirectory, options, signal));
}

/** @throws {Error} if pgBackRest fails, or does not end. */
export async function infoOutput(
  tool: PgBackRest,
  dataDirectory: string,
  options: readonly string[],
  signal?: AbortSignal,
): Promise<string> {
  const lines: string[] = [];
  const patience = AbortSignal.timeout(INFO_MS_MAX);
  const ran = await runProgram({
    command: pgbackrestCommand(
      tool,
      ...options,
      ...ERRORS,
      "--log-level-console=off",
      "--output=json",
      "info",
    ),
    environment: serverEnvironment(process.env, dataDirectory),
    signal: signal === undefined ? patience : AbortSignal.any([signal, patience]),
    onOutputLine: (line) => lines.push(line),
  });
  if (ran.ok) return lines.join("\n");
  throw new Error(
    patience.aborted
      ? `pgBackRest's repository has not answered for ${INFO_MS_MAX / SECOND_MS} seconds`
      : ran.error.message,
  );
}

/** The tablespaces of backups that guacamole did not make, by the commands that restore these. A backup never changes. */
const tablespacesAsked = new Map<string | undefined, readonly string[]>();

async function list(tool: PgBackRest, dataDirectory: string): Promise<readonly Backup[]> {
  const ours = tablespacesOf(dataDirectory);
  const backups: Backup[] = [];
  for (const { backup, tablespaces } of await info(tool, dataDirectory)) {
    if (tablespaces === null && ours.length > 0 && !tablespacesAsked.has(backup.command)) {
      const [detailed] = await info(tool, dataDirectory, [`--set=${backup.name}`]);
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

async function make(tool: PgBackRest, job: BackupJob): Promise<string> {
  const { paths, server, signal, clock } = job;
  const connection = [
    `--pg1-path=${paths.dataDirectory}`,
    `--pg1-socket-path=${server.socketDirectory}`,
    `--pg1-port=${server.port}`,
    "--pg1-user=postgres",
  ];
  try {
    await info(tool, paths.dataDirectory, [], signal);
  } catch (error) {
    if (!(error instanceof StanzaMissing)) throw error;
    // Not done for the operator: under a mount point that is empty, it would begin a second repository on the wrong disk.
    const create = pgbackrestCommand({ ...tool, repository: null }, ...connection, "stanza-create");
    throw new Error(
      `${error.message}. For a new repository, run this on ${job.member}'s host as PostgreSQL's system user: ${shellCommand(create)}`,
    );
  }
  job.onBegun(job.name);
  const annotations = [
    [ANNOTATION.member, job.member],
    [ANNOTATION.tablespaces, tablespacesOf(paths.dataDirectory).join(",") || "none"],
    ...(job.operationId === undefined ? [] : [[ANNOTATION.operation, job.operationId]]),
  ];
  let label: string | undefined;
  const ran = await runProgram({
    command: pgbackrestCommand(
      tool,
      ...connection,
      `--type=${TYPE_OPTION[job.type]}`,
      ...annotations.map(([key, value]) => `--annotation=${key}=${value}`),
      ...(job.keepsOld ? ["--no-expire-auto"] : []),
      "--start-fast",
      // It would keep files of a broken backup by their sizes and times, also if another member has made that.
      "--no-resume",
      ...ERRORS,
      "--log-level-console=detail",
      "backup",
    ),
    directory: paths.stateDirectory,
    environment: serverEnvironment(process.env, paths.dataDirectory),
    signal,
    onStarted: (pid) => noteProgram(paths.backupProgramFile, pid),
    onOutputLine: (line) => {
      const said = parseBackupLine(line);
      label ??= said.label;
      if (said.percent !== undefined)
        job.onProgress({ doneBytes: null, totalBytes: null, percent: said.percent });
    },
  });
  if (!ran.ok) throw new Error(ran.error.message);
  const made = (await info(tool, paths.dataDirectory)).find(({ backup }) => backup.name === label)?.backup;
  if (made === undefined) throw new Error("pgBackRest has ended well, but does not list the backup");
  // Whoever learns that the backup is complete can restore to that moment.
  await clock.sleep(Math.min(SECOND_MS, Math.max(0, made.endedAtMs - clock.wallMs())));
  return made.name;
}
