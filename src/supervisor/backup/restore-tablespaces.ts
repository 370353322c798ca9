/**
 * Manages the tablespaces of a backup that is recovered next to the member's data. As in a clone, each
 * tablespace is copied into a new subdirectory of its location.
 *
 * A subdirectory belongs to the copy only if `restorePlacesFile` records it *and* the copy links to it. A
 * link alone is not enough, because it may still point to the backup's tablespace. The record alone is not
 * enough, because it still exists after the copy has become the member's data.
 */
import { existsSync, lstatSync, readdirSync, realpathSync, rmdirSync, rmSync, symlinkSync } from "node:fs";
import { rm } from "node:fs/promises";
import { isAbsolute, join } from "node:path";
import type { Log } from "../../base/log.ts";
import { syncDirectory, writeDurably } from "../../disk/durable-file.ts";
import {
  preBackupLocations,
  recordedLocations,
  TABLESPACE_MAP,
  tablespaceLocationsOf,
} from "../../postgres/backup/backup-tablespaces.ts";
import { createDataDirectory } from "../../postgres/data-files.ts";
import {
  chooseTablespaceCopyPaths,
  isWithin,
  originalLocationOf,
  tablespacesOf,
  versionDirectoriesOf,
} from "../../postgres/tablespaces.ts";
import { readJsonOrWarn } from "../json-file.ts";
import type { StatePaths } from "../state-directory.ts";

/** A tablespace of a backup. */
export interface BackupTablespace {
  readonly oid: string;
  /** The real path to which the backup's link in `pg_tblspc` points. */
  readonly source: string;
  /** The subdirectories of `source` that PostgreSQL uses. */
  readonly contents: readonly string[];
  /** The tablespace's location on this host, inside which the copy is created. */
  readonly home: string;
}

/** Returns this member's existing data directories, which a restore must not change. */
function dataDirectoriesInUse({
  dataDirectory,
  asideDirectory,
  beforeRestoreDirectory,
  cloneWorkDirectory,
}: StatePaths) {
  return [dataDirectory, asideDirectory, beforeRestoreDirectory, cloneWorkDirectory].filter((each) =>
    existsSync(each),
  );
}

/**
 * Returns the tablespaces that a backup links to. An in-place tablespace inside `pg_tblspc`
 * (`allow_in_place_tablespaces`) is not listed, because it is copied with the rest of the backup.
 *
 * @param restoredDirectories the directories that a restore command has filled, in which the tablespaces must
 * lie. Null if the backup is only read, so that its tablespaces may lie anywhere.
 * @throws {Error} if a tablespace is missing, does not belong to the backup alone, or has no location on this
 * host.
 */
export function tablespacesIn(
  paths: StatePaths,
  backup: string,
  major: number,
  restoredDirectories: readonly string[] | null,
  homeFor?: (oid: string) => string,
): readonly BackupTablespace[] {
  const links = join(backup, "pg_tblspc");
  if (lstatSync(links).isSymbolicLink())
    throw new Error("pg_tblspc is a link in the backup, so recovery would write outside its copy");
  const [locations, recorded, currentLocations] = [
    tablespaceLocationsOf(backup),
    recordedLocations(backup),
    tablespaceLocationsOf(paths.dataDirectory),
  ];
  const usedTablespaces = new Set(dataDirectoriesInUse(paths).flatMap(tablespacesOf));
  const advice =
    restoredDirectories === null
      ? "Make the backup with 'guacamole backup create', or with pg_basebackup --tablespace-mapping"
      : "The command must restore tablespaces into %p.tablespaces, and link to them: with pgBackRest, add --tablespace-map-all=%p.tablespaces";
  return [...new Set([...locations.keys(), ...recorded.keys()])].map((oid) => {
    const refuse = (why: string) => new Error(`tablespace ${oid} of the backup ${why}. ${advice}`);
    if (!locations.has(oid)) throw refuse("has no link in pg_tblspc");
    if (!existsSync(join(links, oid))) throw refuse(`is missing in ${locations.get(oid)}`);
    const source = realpathSync(join(links, oid));
    if (usedTablespaces.has(source) || dataDirectoriesInUse(paths).some((data) => isWithin(source, data)))
      throw refuse(`is a link to ${source}, which this member's current data uses`);
    if (
      restoredDirectories !== null &&
      !restoredDirectories.some((each) => isWithin(source, each) && !lstatSync(each).isSymbolicLink())
    )
      throw refuse(`is a link to ${source}. Whatever the command wrote there stays`);
    const contents = versionDirectoriesOf(source, major);
    if (contents.length === 0 && !isWithin(source, backup)) throw refuse(`is missing in ${source}`);
    if (contents.some(hasLinks)) throw refuse("has links in it, so recovery would write outside its copy");
    const preferredLocation = homeFor === undefined ? recorded.get(oid) : homeFor(oid);
    const fallbackLocation = currentLocations.get(oid) ?? preBackupLocations(backup).get(oid);
    return { oid, source, contents, home: chooseLocation(oid, preferredLocation, fallbackLocation) };
  });
}

/** Checks whether the directory, or a database's directory in it, is a symbolic link. */
function hasLinks(directory: string): boolean {
  return (
    lstatSync(directory).isSymbolicLink() ||
    readdirSync(directory, { withFileTypes: true }).some((each) => each.isSymbolicLink())
  );
}

/**
 * Chooses the location for a tablespace. The backup's record is preferred, because after an earlier restore
 * the current data may have another tablespace with the same OID.
 */
function chooseLocation(oid: string, recorded: string | undefined, fallback: string | undefined): string {
  const candidates = [recorded, fallback].flatMap((each) =>
    each !== undefined && isAbsolute(each) ? [originalLocationOf(each)] : [],
  );
  const location = candidates.find((each) => existsSync(each));
  if (location !== undefined) return location;
  throw new Error(
    candidates.length > 0
      ? `tablespace ${oid} of the backup belongs in ${candidates[0]}. Make that directory on each host, for PostgreSQL's system user`
      : `neither the backup nor the current data says where tablespace ${oid} belongs. Add the line '${oid} /its/directory' to the file ${TABLESPACE_MAP} of the backup, or have --command add it to %p/${TABLESPACE_MAP}`,
  );
}

/**
 * Creates an empty directory for each tablespace, and points the copy's links to these directories. The
 * function is synchronous, so that no clone can choose the same directories in between.
 */
export function createTablespaceDirectories(
  paths: StatePaths,
  tablespaces: readonly BackupTablespace[],
  log: Log,
): readonly (readonly [tablespace: BackupTablespace, place: string])[] {
  const { restoreDirectory, restorePlacesFile, clonePlacesFile } = paths;
  rmSync(join(restoreDirectory, TABLESPACE_MAP), { force: true });
  if (tablespaces.length === 0) return [];
  const locations = tablespaces.map(({ home }) => home);
  const directories = chooseTablespaceCopyPaths(
    locations,
    dataDirectoriesInUse(paths),
    readRecordedDirectories(clonePlacesFile, log),
  ).map(([, copyDirectory]) => copyDirectory);
  writeDurably(restorePlacesFile, `${JSON.stringify(directories)}\n`);
  const links = join(restoreDirectory, "pg_tblspc");
  const assignments = tablespaces.map((tablespace, at) => [tablespace, directories[at] ?? ""] as const);
  for (const [{ oid }, copyDirectory] of assignments) {
    rmSync(join(links, oid));
    symlinkSync(copyDirectory, join(links, oid));
  }
  syncDirectory(links);
  for (const copyDirectory of directories) createDataDirectory(copyDirectory, restoreDirectory);
  return assignments;
}

function readRecordedDirectories(file: string, log: Log): readonly string[] {
  return readJsonOrWarn<readonly string[]>(file, log, "copies of tablespaces stay") ?? [];
}

/** Returns the OID and the directory of each tablespace that was created for the current copy. */
function tablespaceDirectoriesOfCopy(
  paths: StatePaths,
  log: Log,
): readonly (readonly [oid: string, place: string])[] {
  const recorded = readRecordedDirectories(paths.restorePlacesFile, log);
  const usedTablespaces = new Set(dataDirectoriesInUse(paths).flatMap(tablespacesOf));
  return [...tablespaceLocationsOf(paths.restoreDirectory)].filter(
    ([, copyDirectory]) =>
      recorded.includes(copyDirectory) &&
      existsSync(copyDirectory) &&
      !usedTablespaces.has(realpathSync(copyDirectory)),
  );
}

/**
 * Removes the tablespace directories of the copy. The copy's links stay, so that an interrupted removal can
 * be repeated.
 */
export async function removeTablespaceDirectories(paths: StatePaths, log: Log): Promise<void> {
  for (const [, copyDirectory] of tablespaceDirectoriesOfCopy(paths, log))
    await rm(copyDirectory, { recursive: true, force: true });
  rmSync(paths.restorePlacesFile, { force: true });
}

/**
 * Removes the remains of dropped tablespaces after the recovery. `pg_tblspc` is read-only during recovery, so
 * the replay of `DROP TABLESPACE` leaves an entry that points to an empty directory. `pg_basebackup` would
 * treat that entry as a tablespace, for which no clone has a location.
 */
export function removeDroppedTablespaces({
  paths,
  log,
}: {
  readonly paths: StatePaths;
  readonly log: Log;
}): void {
  const links = join(paths.restoreDirectory, "pg_tblspc");
  const isEmpty = (directory: string) => readdirSync(directory).length === 0;
  for (const [oid, copyDirectory] of tablespaceDirectoriesOfCopy(paths, log)) {
    if (!isEmpty(copyDirectory)) continue;
    rmdirSync(copyDirectory);
    rmSync(join(links, oid));
  }
  for (const entry of readdirSync(links, { withFileTypes: true }))
    if (entry.isDirectory() && isEmpty(join(links, entry.name))) rmdirSync(join(links, entry.name));
  syncDirectory(links);
}
