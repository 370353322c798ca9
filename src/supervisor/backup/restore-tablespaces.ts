/**
 * The tablespaces of a backup that is recovered beside the member's data. Each gets a new directory inside its home, as in a clone.
 *
 * Such a directory is the copy's only if a file here records it *and* the copy links to it. The links alone may still be the backup's, and
 * the record alone is also there when the copy has become the member's data.
 */
import { existsSync, lstatSync, readdirSync, realpathSync, rmdirSync, rmSync, symlinkSync } from "node:fs";
import { rm } from "node:fs/promises";
import { isAbsolute, join } from "node:path";
import type { Log } from "../../base/log.ts";
import { syncDirectory, writeDurably } from "../../disk/durable-file.ts";
import {
  locationsOf,
  notedHomes,
  recordedHomes,
  TABLESPACE_MAP,
} from "../../postgres/backup/backup-tablespaces.ts";
import { makeDataDirectory } from "../../postgres/data-files.ts";
import {
  homeOf,
  isWithin,
  placesForCopies,
  tablespacesOf,
  versionDirectoriesOf,
} from "../../postgres/tablespaces.ts";
import { readJsonOrWarn } from "../json-file.ts";
import type { StatePaths } from "../state-directory.ts";

/** A tablespace of a backup. */
export interface BackupTablespace {
  readonly oid: string;
  /** Where its link leads. */
  readonly source: string;
  /** The directories in there that PostgreSQL uses. */
  readonly contents: readonly string[];
  /** The directory on this host in which its copy is made. */
  readonly home: string;
}

/** Data of this member, which no restore changes. */
function inUse({ dataDirectory, asideDirectory, beforeRestoreDirectory, cloneWorkDirectory }: StatePaths) {
  return [dataDirectory, asideDirectory, beforeRestoreDirectory, cloneWorkDirectory].filter((each) =>
    existsSync(each),
  );
}

/**
 * The tablespaces that a backup links to. One inside `pg_tblspc` (`allow_in_place_tablespaces`) is copied with the rest.
 *
 * @param brought the directories that a command has filled. Null: the backup is only read, so its tablespaces may lie anywhere.
 * @throws {Error} if one is missing, is not the backup's own, or has no place on this host.
 */
export function tablespacesIn(
  paths: StatePaths,
  backup: string,
  major: number,
  brought: readonly string[] | null,
  homeFor?: (oid: string) => string,
): readonly BackupTablespace[] {
  const links = join(backup, "pg_tblspc");
  if (lstatSync(links).isSymbolicLink())
    throw new Error("pg_tblspc is a link in the backup, so recovery would write outside its copy");
  const [locations, recorded, present] = [
    locationsOf(backup),
    recordedHomes(backup),
    locationsOf(paths.dataDirectory),
  ];
  const used = new Set(inUse(paths).flatMap(tablespacesOf));
  const advice =
    brought === null
      ? "Make the backup with 'guacamole backup create', or with pg_basebackup --tablespace-mapping"
      : "The command must restore tablespaces into %p.tablespaces, and link to them: with pgBackRest, add --tablespace-map-all=%p.tablespaces";
  return [...new Set([...locations.keys(), ...recorded.keys()])].map((oid) => {
    const refuse = (why: string) => new Error(`tablespace ${oid} of the backup ${why}. ${advice}`);
    if (!locations.has(oid)) throw refuse("has no link in pg_tblspc");
    if (!existsSync(join(links, oid))) throw refuse(`is missing in ${locations.get(oid)}`);
    const source = realpathSync(join(links, oid));
    if (used.has(source) || inUse(paths).some((data) => isWithin(source, data)))
      throw refuse(`is a link to ${source}, which this member's current data uses`);
    if (
      brought !== null &&
      !brought.some((each) => isWithin(source, each) && !lstatSync(each).isSymbolicLink())
    )
      throw refuse(`is a link to ${source}. Whatever the command wrote there stays`);
    const contents = versionDirectoriesOf(source, major);
    if (contents.length === 0 && !isWithin(source, backup)) throw refuse(`is missing in ${source}`);
    if (contents.some(hasLinks)) throw refuse("has links in it, so recovery would write outside its copy");
    const named = homeFor === undefined ? recorded.get(oid) : homeFor(oid);
    const known = present.get(oid) ?? notedHomes(backup).get(oid);
    return { oid, source, contents, home: chooseHome(oid, named, known) };
  });
}

/** Whether it is a link, or the directory of a database in it is. */
function hasLinks(directory: string): boolean {
  return (
    lstatSync(directory).isSymbolicLink() ||
    readdirSync(directory, { withFileTypes: true }).some((each) => each.isSymbolicLink())
  );
}

/** The record comes first: after an earlier restore, the present data may have another tablespace under the same OID. */
function chooseHome(oid: string, recorded: string | undefined, present: string | undefined): string {
  const homes = [recorded, present].flatMap((each) =>
    each !== undefined && isAbsolute(each) ? [homeOf(each)] : [],
  );
  const home = homes.find((each) => existsSync(each));
  if (home !== undefined) return home;
  throw new Error(
    homes.length > 0
      ? `tablespace ${oid} of the backup belongs in ${homes[0]}. Make that directory on each host, for PostgreSQL's system user`
      : `neither the backup nor the current data says where tablespace ${oid} belongs. Add the line '${oid} /its/directory' to the file ${TABLESPACE_MAP} of the backup, or have --command add it to %p/${TABLESPACE_MAP}`,
  );
}

/** Makes an empty directory for each tablespace, and has the copy link to it. In one step, so that no clone chooses the same. */
export function makePlaces(
  paths: StatePaths,
  tablespaces: readonly BackupTablespace[],
  log: Log,
): readonly (readonly [tablespace: BackupTablespace, place: string])[] {
  const { restoreDirectory, restorePlacesFile, clonePlacesFile } = paths;
  rmSync(join(restoreDirectory, TABLESPACE_MAP), { force: true });
  if (tablespaces.length === 0) return [];
  const homes = tablespaces.map(({ home }) => home);
  const places = placesForCopies(homes, inUse(paths), placesIn(clonePlacesFile, log)).map(
    ([, place]) => place,
  );
  writeDurably(restorePlacesFile, `${JSON.stringify(places)}\n`);
  const links = join(restoreDirectory, "pg_tblspc");
  const placed = tablespaces.map((tablespace, at) => [tablespace, places[at] ?? ""] as const);
  for (const [{ oid }, place] of placed) {
    rmSync(join(links, oid));
    symlinkSync(place, join(links, oid));
  }
  syncDirectory(links);
  for (const place of places) makeDataDirectory(place, restoreDirectory);
  return placed;
}

function placesIn(file: string, log: Log): readonly string[] {
  return readJsonOrWarn<readonly string[]>(file, log, "copies of tablespaces stay") ?? [];
}

/** The directories that were made for the present copy, by OID. */
function ownPlaces(paths: StatePaths, log: Log): readonly (readonly [oid: string, place: string])[] {
  const recorded = placesIn(paths.restorePlacesFile, log);
  const used = new Set(inUse(paths).flatMap(tablespacesOf));
  return [...locationsOf(paths.restoreDirectory)].filter(
    ([, place]) => recorded.includes(place) && existsSync(place) && !used.has(realpathSync(place)),
  );
}

/** Removes the tablespaces of the copy. Its links stay, so that this can be repeated. */
export async function removePlaces(paths: StatePaths, log: Log): Promise<void> {
  for (const [, place] of ownPlaces(paths, log)) await rm(place, { recursive: true, force: true });
  rmSync(paths.restorePlacesFile, { force: true });
}

/**
 * After the recovery. That may not change `pg_tblspc`, so `DROP TABLESPACE` leaves an entry there that leads to an empty directory.
 * `pg_basebackup` would take it for a tablespace, which no clone has a place for.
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
  for (const [oid, place] of ownPlaces(paths, log)) {
    if (!isEmpty(place)) continue;
    rmdirSync(place);
    rmSync(join(links, oid));
  }
  for (const entry of readdirSync(links, { withFileTypes: true }))
    if (entry.isDirectory() && isEmpty(join(links, entry.name))) rmdirSync(join(links, entry.name));
  syncDirectory(links);
}
