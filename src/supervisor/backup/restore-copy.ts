/** Copies a base backup into the directory next to the member's data in which it is recovered. */
import { chmodSync, existsSync, lstatSync, readdirSync } from "node:fs";
import { exists, rm } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import type { RestoreRequest } from "../../cluster/backup/restore.ts";
import { firstSpaceShortage, type SpaceNeed, usedBytesIn } from "../../disk/disk-space.ts";
import { hasMatchingManifest } from "../../postgres/backup/backup-manifest.ts";
import { TABLESPACES_DIRECTORY } from "../../postgres/backup/backup-tablespaces.ts";
import { pgbackrestEnvironment } from "../../postgres/backup/pgbackrest.ts";
import { replaySpoolOf } from "../../postgres/backup/replay-spool.ts";
import { substitutePathPlaceholder } from "../../postgres/backup/shell-path.ts";
import { verifyFiles } from "../../postgres/backup/verify-files.ts";
import { type ControlData, requireControlData } from "../../postgres/control-data.ts";
import { majorOfData } from "../../postgres/data-directory.ts";
import { createDataDirectory } from "../../postgres/data-files.ts";
import { removeFromAutoConf } from "../../postgres/parameters/auto-conf.ts";
import { isWithin } from "../../postgres/tablespaces.ts";
import { runProgram } from "../../system/program.ts";
import type { LocalData } from "../local-data.ts";
import { jobProgramOptions, killLeftoverProgram } from "../process/leftover-program.ts";
import type { SelectedInstallation } from "../programs.ts";
import { unavailable } from "../socket/refused.ts";
import type { StatePaths } from "../state-directory.ts";
import { DESCRIPTION_SUFFIX, recordedBackupBytes } from "./basebackup-driver.ts";
import {
  type BackupTablespace,
  createTablespaceDirectories,
  removeTablespaceDirectories,
  tablespacesIn,
} from "./restore-tablespaces.ts";

export interface CopyOptions {
  readonly paths: StatePaths;
  readonly installation: SelectedInstallation;
  readonly data: Pick<LocalData, "contents" | "readControl" | "recordOverwritten">;
  readonly log: Log;
  /**
   * The directory in which all tablespaces of the copy are created. If absent, each tablespace is created in
   * its usual location.
   */
  readonly tablespaceDirectory?: string;
  /** Whether the programs run at a lower priority than the member's PostgreSQL. */
  readonly isBackground?: boolean;
  /**
   * Returns the location for a tablespace, which takes precedence over the locations in the backup and in the
   * member's data.
   */
  readonly homeFor?: (oid: string) => string;
}

type Source = RestoreRequest["source"];

const MEGABYTE = 2 ** 20;
/**
 * Backup tools write these settings into `postgresql.auto.conf` for their own recovery. If they stayed there,
 * they would be reported as somebody's ALTER SYSTEM.
 */
const TOOL_RECOVERY_SETTINGS = new Set(["restore_command", "recovery_target_timeline"]);

/**
 * A failure of a restore, together with the output of the operator's command. The output may contain a secret
 * key, so it is not part of the message.
 */
export class CommandFailed extends Error {
  readonly output: string;

  constructor(message: string, output: string) {
    super(message);
    this.output = output;
  }
}

/**
 * Checks in advance that a backup in a directory belongs to this cluster and fits on the disks.
 * @throws {RequestRefused} if the restore cannot succeed.
 */
export async function requireRestorable(
  { paths, installation, data, homeFor }: CopyOptions,
  { source, systemIdentifier }: Pick<RestoreRequest, "source" | "systemIdentifier">,
): Promise<void> {
  if (source.kind === "command") return;
  const refuse = (why: string) => unavailable(`${source.value}: ${why}`);
  const major = majorOfData(source.value);
  if (major === null) throw refuse("there is no base backup of PostgreSQL in it");
  try {
    const backupControl = await requireControlData(installation.ofBackup(source.value), source.value);
    requireSameCluster(backupControl, systemIdentifier ?? (await data.readControl())?.systemIdentifier);
    await requireFreeSpace(paths, source.value, tablespacesIn(paths, source.value, major, null, homeFor));
  } catch (error) {
    throw refuse(messageOf(error));
  }
}

/**
 * Throws if the backup belongs to another cluster.
 * @param clusterIdentifier the cluster's system identifier, which a major upgrade changes. If it is
 * undefined, nothing is checked.
 */
export function requireSameCluster(
  { systemIdentifier }: ControlData,
  clusterIdentifier: string | undefined,
): void {
  if (clusterIdentifier !== undefined && clusterIdentifier !== systemIdentifier)
    throw new Error(
      "it is a backup of another cluster: its system identifier differs, as it does after a major upgrade",
    );
}

/** Checks the free space. @throws {Error} unless each disk has enough for its part of the backup. */
async function requireFreeSpace(
  paths: StatePaths,
  backup: string,
  tablespaces: readonly BackupTablespace[],
): Promise<void> {
  const needs: SpaceNeed[] = [];
  let remainingBytes = ((await recordedBackupBytes(backup)) ?? (await usedBytesIn(backup))) + 256 * MEGABYTE;
  for (const { contents, home } of tablespaces)
    for (const directory of contents) {
      const bytes = await usedBytesIn(directory);
      needs.push({ place: home, bytes });
      if (isWithin(directory, join(backup, TABLESPACES_DIRECTORY))) remainingBytes -= bytes;
    }
  const shortage = await firstSpaceShortage([
    ...needs,
    { place: dirname(paths.dataDirectory), bytes: remainingBytes },
  ]);
  if (shortage === null) return;
  throw new Error(
    `the backup needs ${Math.ceil(shortage.bytes / MEGABYTE)} MB in ${shortage.place}, and ${Math.floor(shortage.freeBytes / MEGABYTE)} MB are free`,
  );
}

/**
 * Returns `%p.tablespaces`, the directory into which a restore command puts tablespaces. They are moved to
 * their locations from there.
 */
function tablespaceStagingOf({ restoreDirectory }: StatePaths): string {
  return `${restoreDirectory}.tablespaces`;
}

/**
 * Copies the backup into the restore directory, replacing the copy of an earlier restore.
 * @throws {Error} with the reason.
 */
export async function copyBackup(options: CopyOptions, source: Source, signal: AbortSignal): Promise<void> {
  const { paths, installation, log, tablespaceDirectory: tablespaceHome, isBackground = false } = options;
  const { restoreDirectory, dataDirectory, restoreProgramFile } = paths;
  await removeCopy(options);
  signal.throwIfAborted();
  const run = (...command: readonly string[]) =>
    runProgram({
      command,
      environment: {
        ...pgbackrestEnvironment(process.env, dataDirectory),
        // pgBackRest's `restore` empties the spool, so it must not find that of the live server.
        PGBACKREST_SPOOL_PATH: replaySpoolOf(restoreDirectory),
      },
      isBackground,
      ...jobProgramOptions(restoreProgramFile, signal, log),
    });
  const transfer = async (copyCommand: readonly string[], from: readonly string[], into: string) => {
    const done = from.length === 0 ? null : await run(...copyCommand, "--", ...from, into);
    if (done?.ok === false) throw new Error(done.error.message);
  };
  const transferTablespaces = async (
    copyCommand: readonly string[],
    tablespaces: readonly BackupTablespace[],
  ) => {
    signal.throwIfAborted();
    const relocated = tablespaces.map((each) => ({ ...each, home: tablespaceHome ?? each.home }));
    for (const [{ contents }, into] of createTablespaceDirectories(paths, relocated, log))
      await transfer(copyCommand, contents, into);
  };
  const { kind, value } = source;
  if (kind === "directory") {
    const major = majorOfData(value) ?? installation.major;
    const tablespaces = tablespacesIn(paths, value, major, null, options.homeFor);
    const otherEntries = readdirSync(value).filter((name) => name !== TABLESPACES_DIRECTORY);
    createDataDirectory(restoreDirectory, value);
    await transfer(
      ["cp", "-a"],
      otherEntries.map((name) => join(value, name)),
      restoreDirectory,
    );
    return transferTablespaces(["cp", "-a"], tablespaces);
  }
  const commandResult = await run("/bin/sh", "-c", substitutePathPlaceholder(value, restoreDirectory));
  if (!commandResult.ok)
    throw new CommandFailed("the command that fetches the backup failed", commandResult.error.message);
  const major = majorOfData(restoreDirectory);
  if (major === null) throw new Error("the command did not produce a base backup");
  removeFromAutoConf(restoreDirectory, TOOL_RECOVERY_SETTINGS);
  await transferTablespaces(
    ["mv"],
    tablespacesIn(
      paths,
      restoreDirectory,
      major,
      [restoreDirectory, tablespaceStagingOf(paths)],
      options.homeFor,
    ),
  );
  for (const emptied of [join(restoreDirectory, TABLESPACES_DIRECTORY), tablespaceStagingOf(paths)])
    await rm(emptied, { recursive: true, force: true });
}

/**
 * Verifies the copy against its manifest, before the recovery. Another tool's backup without a manifest
 * passes, and pgBackRest verifies its files while it restores them.
 * @throws {Error} if data is damaged.
 */
export async function verifyCopy(
  { paths, installation, log }: CopyOptions,
  { kind, value }: Source,
  signal: AbortSignal,
): Promise<void> {
  const copy = paths.restoreDirectory;
  // A backup that guacamole took is always verified, so that a missing or damaged manifest or a damaged label
  // is an error.
  const isGuacamoleBackup = kind === "directory" && (await exists(`${resolve(value)}${DESCRIPTION_SUFFIX}`));
  if (!isGuacamoleBackup && !(existsSync(join(copy, "backup_manifest")) && (await hasMatchingManifest(copy))))
    return;
  const { binDirectory } = installation.ofBackup(copy);
  if (!existsSync(join(binDirectory, "pg_verifybackup")))
    return log.warn("supervisor.restore.not-verified", { why: "pg_verifybackup is not installed" });
  // The WAL is not parsed, because recovery checks it, and it may also come from the archive.
  const options = ["--quiet", "--no-parse-wal"];
  const damage = await verifyFiles({ binDirectory, copy, options, isDataOnly: true, signal });
  if (damage !== null)
    throw new Error(
      `the backup's files do not match its manifest: ${damage}. Name another backup, or add --skip-verify to use this one despite the damage`,
    );
}

/**
 * Removes a copy that has not replaced the member's data. Nothing that the member's data uses is removed with
 * it.
 */
export async function removeCopy({ paths, log }: CopyOptions): Promise<void> {
  killLeftoverProgram(paths.restoreProgramFile, log);
  // A recovery that was killed has left `pg_tblspc` read-only.
  const links = join(paths.restoreDirectory, "pg_tblspc");
  if (existsSync(links) && lstatSync(links).isDirectory()) chmodSync(links, 0o700);
  await removeTablespaceDirectories(paths, log);
  for (const directory of [tablespaceStagingOf(paths), paths.restoreDirectory])
    await rm(directory, { recursive: true, force: true });
}
