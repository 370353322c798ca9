/** Copies a base backup into the directory next to the member's data in which it is recovered. */
import { chmodSync, existsSync, lstatSync, readdirSync } from "node:fs";
import { exists, rm } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import type { RestoreRequest } from "../../cluster/backup/restore.ts";
import { bytesIn, firstLack, type Need } from "../../disk/room.ts";
import { hasOwnManifest } from "../../postgres/backup/backup-manifest.ts";
import { TABLESPACES } from "../../postgres/backup/backup-tablespaces.ts";
import { withPath } from "../../postgres/backup/shell-path.ts";
import { verifyFiles } from "../../postgres/backup/verify-files.ts";
import { type ControlData, controlOf } from "../../postgres/control-data.ts";
import { majorOfData } from "../../postgres/data-directory.ts";
import { makeDataDirectory } from "../../postgres/data-files.ts";
import { cleanAutoConf } from "../../postgres/parameters/auto-conf.ts";
import { isWithin } from "../../postgres/tablespaces.ts";
import { runProgram, serverEnvironment } from "../../system/program.ts";
import type { LocalData } from "../local-data.ts";
import { endLeftProgram, jobProgram } from "../process/left-program.ts";
import type { Programs } from "../programs.ts";
import { unavailable } from "../socket/refused.ts";
import type { StatePaths } from "../state-directory.ts";
import { DESCRIPTION, describedBytes } from "./basebackup-driver.ts";
import { type BackupTablespace, makePlaces, removePlaces, tablespacesIn } from "./restore-tablespaces.ts";

export interface CopyOptions {
  readonly paths: StatePaths;
  readonly installation: Programs;
  readonly data: Pick<LocalData, "contents" | "readControl" | "noteOverwritten">;
  readonly log: Log;
  /**
   * The directory in which all tablespaces of the copy are created. If absent, each tablespace is created in
   * its usual location.
   */
  readonly tablespaceHome?: string;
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
const TOOLS_RECOVERY = new Set(["restore_command", "recovery_target_timeline"]);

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
export async function requireFit(
  { paths, installation, data, homeFor }: CopyOptions,
  { source, systemIdentifier }: Pick<RestoreRequest, "source" | "systemIdentifier">,
): Promise<void> {
  if (source.kind === "command") return;
  const refuse = (why: string) => unavailable(`${source.value}: ${why}`);
  const major = majorOfData(source.value);
  if (major === null) throw refuse("there is no base backup of PostgreSQL in it");
  try {
    const theirs = await controlOf(installation.ofBackup(source.value), source.value);
    requireOfCluster(theirs, systemIdentifier ?? (await data.readControl())?.systemIdentifier);
    await requireRoom(paths, source.value, tablespacesIn(paths, source.value, major, null, homeFor));
  } catch (error) {
    throw refuse(messageOf(error));
  }
}

/**
 * Throws if the backup belongs to another cluster.
 * @param wanted the cluster's system identifier, which a major upgrade changes. If it is undefined, nothing
 * is checked.
 */
export function requireOfCluster({ systemIdentifier }: ControlData, wanted: string | undefined): void {
  if (wanted !== undefined && wanted !== systemIdentifier)
    throw new Error(
      "it is a backup of another cluster: its system identifier differs, as it does after a major upgrade",
    );
}

/** Checks the free space. @throws {Error} unless each disk has enough for its part of the backup. */
async function requireRoom(
  paths: StatePaths,
  backup: string,
  tablespaces: readonly BackupTablespace[],
): Promise<void> {
  const needs: Need[] = [];
  let rest = ((await describedBytes(backup)) ?? (await bytesIn(backup))) + 256 * MEGABYTE;
  for (const { contents, home } of tablespaces)
    for (const directory of contents) {
      const bytes = await bytesIn(directory);
      needs.push({ place: home, bytes });
      if (isWithin(directory, join(backup, TABLESPACES))) rest -= bytes;
    }
  const lack = await firstLack([...needs, { place: dirname(paths.dataDirectory), bytes: rest }]);
  if (lack === null) return;
  throw new Error(
    `the backup needs ${Math.ceil(lack.bytes / MEGABYTE)} MB in ${lack.place}, and ${Math.floor(lack.freeBytes / MEGABYTE)} MB are free`,
  );
}

/**
 * Returns `%p.tablespaces`, the directory into which a restore command puts tablespaces. They are moved to
 * their locations from there.
 */
function broughtTablespaces({ restoreDirectory }: StatePaths): string {
  return `${restoreDirectory}.tablespaces`;
}

/**
 * Copies the backup into the restore directory, replacing the copy of an earlier restore.
 * @throws {Error} with the reason.
 */
export async function copyBackup(options: CopyOptions, source: Source, signal: AbortSignal): Promise<void> {
  const { paths, installation, log, tablespaceHome, isBackground = false } = options;
  const { restoreDirectory, dataDirectory, restoreProgramFile } = paths;
  await removeCopy(options);
  signal.throwIfAborted();
  const run = (...command: readonly string[]) =>
    runProgram({
      command,
      environment: serverEnvironment(process.env, dataDirectory),
      isBackground,
      ...jobProgram(restoreProgramFile, signal, log),
    });
  const bring = async (how: readonly string[], from: readonly string[], into: string) => {
    const done = from.length === 0 ? null : await run(...how, "--", ...from, into);
    if (done?.ok === false) throw new Error(done.error.message);
  };
  const place = async (how: readonly string[], tablespaces: readonly BackupTablespace[]) => {
    signal.throwIfAborted();
    const housed = tablespaces.map((each) => ({ ...each, home: tablespaceHome ?? each.home }));
    for (const [{ contents }, into] of makePlaces(paths, housed, log)) await bring(how, contents, into);
  };
  const { kind, value } = source;
  if (kind === "directory") {
    const major = majorOfData(value) ?? installation.major;
    const tablespaces = tablespacesIn(paths, value, major, null, options.homeFor);
    const rest = readdirSync(value).filter((name) => name !== TABLESPACES);
    makeDataDirectory(restoreDirectory, value);
    await bring(
      ["cp", "-a"],
      rest.map((name) => join(value, name)),
      restoreDirectory,
    );
    return place(["cp", "-a"], tablespaces);
  }
  const brought = await run("/bin/sh", "-c", withPath(value, restoreDirectory));
  if (!brought.ok)
    throw new CommandFailed("the command that fetches the backup failed", brought.error.message);
  const major = majorOfData(restoreDirectory);
  if (major === null) throw new Error("the command did not produce a base backup");
  cleanAutoConf(restoreDirectory, TOOLS_RECOVERY);
  await place(
    ["mv"],
    tablespacesIn(
      paths,
      restoreDirectory,
      major,
      [restoreDirectory, broughtTablespaces(paths)],
      options.homeFor,
    ),
  );
  for (const emptied of [join(restoreDirectory, TABLESPACES), broughtTablespaces(paths)])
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
  const isOwn = kind === "directory" && (await exists(`${resolve(value)}${DESCRIPTION}`));
  if (!isOwn && !(existsSync(join(copy, "backup_manifest")) && (await hasOwnManifest(copy)))) return;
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
  endLeftProgram(paths.restoreProgramFile, log);
  // A recovery that was killed has left `pg_tblspc` read-only.
  const links = join(paths.restoreDirectory, "pg_tblspc");
  if (existsSync(links) && lstatSync(links).isDirectory()) chmodSync(links, 0o700);
  await removePlaces(paths, log);
  for (const directory of [broughtTablespaces(paths), paths.restoreDirectory])
    await rm(directory, { recursive: true, force: true });
}
