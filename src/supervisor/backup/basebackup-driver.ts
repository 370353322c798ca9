/**
 * Takes and lists full backups with `pg_basebackup`, in a directory that the host's administrator has
 * configured. Each backup is a subdirectory, with a JSON description file next to it.
 */
import {
  chmod,
  constants,
  exists,
  mkdir,
  readdir,
  readFile,
  rename,
  rm,
  rmdir,
  stat,
  writeFile,
} from "node:fs/promises";
import { join, resolve } from "node:path";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { parseJson } from "../../base/nesting.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { Backup, DamagedEntry } from "../../cluster/backup/backup.ts";
import type { PgBasebackup } from "../../cluster/backup/backup-tool.ts";
import { stateKeysAmong } from "../../cluster/backup/state-keys.ts";
import { usedBytesIn } from "../../disk/disk-space.ts";
import { syncPath, writeDurably } from "../../disk/durable-file.ts";
import { unlessMissing } from "../../disk/missing.ts";
import { readHead } from "../../disk/read-part.ts";
import { readBackupEnd } from "../../postgres/backup/backup-manifest.ts";
import {
  tablespaceLocationsOf,
  whyTablespacesCannotBeCopied,
} from "../../postgres/backup/backup-tablespaces.ts";
import { takeBasebackup } from "../../postgres/backup/make-backup.ts";
import { readJson } from "../json-file.ts";
import { jobProgramOptions } from "../process/leftover-program.ts";
import type { StatePaths } from "../state-directory.ts";
import type { BackupDriver, BackupJob } from "./backup-driver.ts";
import { bytesToCopy, mayShareDisk, requireWritable, whyNoFreeSpace } from "./backup-free-space.ts";
import { requireMounted } from "./backup-mount.ts";

const INCOMPLETE_SUFFIX = ".incomplete";

export function basebackupDriver(tool: PgBasebackup): BackupDriver {
  const { directory } = tool;
  return {
    place: directory,
    list: (paths, onDamaged) => listBackups(directory, paths, onDamaged),
    create: (job) => createBackup(tool, job),
  };
}

/**
 * Removes the backup at `path`, or else the last one that this host recorded as started, if it is unfinished.
 * Nothing else is removed, because other hosts write to the same directory. Never rejects.
 */
export async function removeLastIfUnfinished(paths: StatePaths, log: Log, path?: string): Promise<void> {
  try {
    const startedPath = path === undefined ? readJson(paths.begunBackupFile) : ok(path);
    if (!startedPath.ok) throw new Error(startedPath.error);
    if (typeof startedPath.value === "string") await removeUnfinished(startedPath.value);
  } catch (error) {
    log.warn("supervisor.backup.not-removed", { problem: messageOf(error) });
  }
}

async function createBackup({ directory, walDirectory }: PgBasebackup, job: BackupJob): Promise<string> {
  const { member, startedAtMs, paths, installation, clock, log } = job;
  const tablespaces = tablespaceLocationsOf(paths.dataDirectory);
  const obstacle = whyTablespacesCannotBeCopied(tablespaces);
  if (obstacle !== null) throw new Error(obstacle);
  await requireWritable(directory);
  await requireMounted(paths.backupMountFile, directory);
  // The removal is repeated, because the storage may not have been mounted when this supervisor started.
  await removeLastIfUnfinished(paths, log);
  // Free space is not checked on a disk that only holds backups. That disk may compress data, and reports by
  // itself when it is full.
  if (await mayShareDisk(directory, paths.dataDirectory, walDirectory)) {
    const spaceProblem = await whyNoFreeSpace(directory, await bytesToCopy(paths.dataDirectory));
    if (spaceProblem !== null) throw new Error(spaceProblem);
    job.guardFreeSpaceIn(directory);
  }
  const name = await reserveName(directory, job.name, paths.dataDirectory);
  const path = join(directory, name);
  const target = `${path}${INCOMPLETE_SUFFIX}`;
  try {
    writeDurably(paths.begunBackupFile, `${JSON.stringify(path)}\n`);
    job.onStarted(name);
    const result = await takeBasebackup({
      binDirectory: installation.binDirectory,
      socketDirectory: job.server.socketDirectory,
      port: job.server.port,
      tablespaces,
      target,
      program: jobProgramOptions(paths.backupProgramFile, job.signal, log),
      onProgress: job.onProgress,
    });
    if (!result.ok) throw new Error(result.error);
    const bytes = await usedBytesIn(target);
    const systemIdentifier = await systemIdentifierOf(target);
    const system = systemIdentifier === null ? {} : { systemIdentifier };
    const backup: Backup = {
      name,
      member,
      startedAtMs,
      ...result.value,
      ...system,
      bytes,
      endedAtMs: clock.wallMs(),
    };
    // The description is written before the rename, because a backup without a description would never be
    // listed.
    await writeFile(`${path}${DESCRIPTION_SUFFIX}`, `${JSON.stringify(backup)}\n`, { mode: 0o600 });
    for (const each of [`${path}${DESCRIPTION_SUFFIX}`, directory]) await syncPath(each);
    job.signal.throwIfAborted();
    await rename(target, path);
    await syncPath(directory);
    return name;
  } finally {
    // This call never throws, so it cannot hide the reason why the backup failed.
    await removeLastIfUnfinished(paths, log, path);
  }
}

/**
 * Creates the `.incomplete` directory of a new backup.
 * @returns the backup's name, which has a number appended if another backup already has the requested name.
 */
async function reserveName(directory: string, requestedName: string, dataDirectory: string): Promise<string> {
  const isGroupReadable = ((await stat(dataDirectory)).mode & constants.S_IRGRP) !== 0;
  for (let number = 1; ; number += 1) {
    const name = number === 1 ? requestedName : `${requestedName}-${number}`;
    const path = join(directory, name);
    const target = `${path}${INCOMPLETE_SUFFIX}`;
    try {
      await mkdir(target, { mode: 0o700 });
    } catch (error) {
      if (error instanceof Error && "code" in error && error.code === "EEXIST") continue;
      throw error;
    }
    if (isGroupReadable) await chmod(target, ((await stat(target)).mode & 0o7000) | 0o750);
    // This check must follow the `mkdir`, because until then another backup could still get this name.
    if (!(await exists(path))) return name;
    await rmdir(target);
  }
}

/**
 * Removes an unfinished backup and its description. A complete backup has no `.incomplete` directory, and is
 * not touched.
 */
async function removeUnfinished(path: string): Promise<void> {
  if (!(await exists(`${path}${INCOMPLETE_SUFFIX}`))) return;
  if (!(await exists(path))) await rm(`${path}${DESCRIPTION_SUFFIX}`, { force: true });
  await rm(`${path}${INCOMPLETE_SUFFIX}`, { recursive: true, force: true });
}

/**
 * Lists the complete backups in a directory, oldest first. A description file without its backup is ignored.
 */
async function listBackups(
  directory: string,
  paths: StatePaths,
  onDamaged?: (entry: DamagedEntry) => void,
): Promise<readonly Backup[]> {
  const names = new Set(
    await readdir(directory).catch((error: unknown) => throwUnreadable(directory, error)),
  );
  await requireMounted(paths.backupMountFile, directory);
  const descriptionFiles = [...names].filter(
    (name) => name.endsWith(DESCRIPTION_SUFFIX) && names.has(name.slice(0, -DESCRIPTION_SUFFIX.length)),
  );
  const backups: Backup[] = [];
  // The backups are read one at a time, because hanging storage blocks a thread for each pending read, and
  // this process has few threads.
  for (const name of descriptionFiles.map((each) => each.slice(0, -DESCRIPTION_SUFFIX.length))) {
    const read = await readBackup(join(directory, name), paths.dataDirectory);
    if (read.ok) backups.push(read.value);
    // The directory may also contain unrelated files, so only entries named like guacamole's backups are
    // reported as damaged.
    else if (GUACAMOLE_BACKUP_NAME.test(name)) onDamaged?.({ name, why: read.error });
  }
  return backups.sort((one, other) => one.endedAtMs - other.endedAtMs);
}

export const DESCRIPTION_SUFFIX = ".json";
const GUACAMOLE_BACKUP_NAME = /^\d{4}-\d\d-\d\dT\d{6}Z-/;

function throwUnreadable(directory: string, error: unknown): never {
  throw new Error(`${directory} cannot be read, and may not be mounted: ${messageOf(error)}`);
}

/** Lists a directory. Returns an empty list if the directory is missing. */
async function namesIn(directory: string): Promise<readonly string[]> {
  return (await unlessMissing(readdir(directory))) ?? [];
}

/**
 * Reads a backup's description, and adds facts from the backup's files. The error gives the reason why the
 * directory is not a valid backup.
 */
async function readBackup(directory: string, memberDataDirectory: string): Promise<Result<Backup, string>> {
  const file = `${directory}${DESCRIPTION_SUFFIX}`;
  const invalidDescription = err(`${file} does not describe a backup`);
  try {
    const value = parseJson(await readFile(file, "utf8"));
    if (!isBackup(value)) return invalidDescription;
    const [end, systemIdentifier] = [await readBackupEnd(directory), await systemIdentifierOf(directory)];
    // Without this check, a backup with a damaged control file would be mistaken for another cluster's
    // backup.
    if (systemIdentifier !== null && (value.systemIdentifier ?? systemIdentifier) !== systemIdentifier)
      return err(`its global/pg_control and ${file} name different system identifiers`);
    const [backupTablespaces, memberTablespaces] = [
      await namesIn(join(directory, "pg_tblspc")),
      await namesIn(join(memberDataDirectory, "pg_tblspc")),
    ];
    return ok({
      ...value,
      ...stateKeysAmong(await namesIn(directory)),
      ...(end === null ? {} : { end }),
      ...(systemIdentifier === null ? {} : { systemIdentifier }),
      ...(memberTablespaces.every((oid) => backupTablespaces.includes(oid)) ? {} : { lacksTablespace: true }),
    });
  } catch (error) {
    if (error instanceof SyntaxError) return invalidDescription;
    throw error;
  }
}

/**
 * Returns the size that the backup's description records, or null if there is no valid description. Measuring
 * a backup with many files on a network share would take minutes.
 */
export async function recordedBackupBytes(directory: string): Promise<number | null> {
  const text = await unlessMissing(readFile(`${resolve(directory)}${DESCRIPTION_SUFFIX}`, "utf8"));
  try {
    const value = text === null ? null : parseJson(text);
    return isBackup(value) && typeof value.bytes === "number" ? value.bytes : null;
  } catch (error) {
    if (error instanceof SyntaxError) return null;
    throw error;
  }
}

/** Reads the system identifier, which is the first field of the control file. */
async function systemIdentifierOf(dataDirectory: string): Promise<string | null> {
  const first = await readHead(join(dataDirectory, "global", "pg_control"), 8);
  return first?.length === 8 ? String(first.readBigUInt64LE()) : null;
}

function isBackup(value: unknown): value is Backup {
  return (
    typeof value === "object" &&
    value !== null &&
    "name" in value &&
    "startWal" in value &&
    "endedAtMs" in value &&
    typeof value.endedAtMs === "number"
  );
}
