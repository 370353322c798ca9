/**
 * Finds the tablespaces of a data directory, and chooses and removes the directories for their copies.
 * `pg_tblspc` has a symbolic link to each tablespace, which is usually on another disk.
 *
 * A copy of the data must not write into the tablespace directories of the data that it replaces. It may not
 * be allowed to write beside them either, because they are often mount points. So each copy gets a new
 * subdirectory *inside* the tablespace's location, and its links point there. Nothing has to be swapped, and
 * an interrupted copy leaves the current data as it was.
 */
import { existsSync, readdirSync, readlinkSync, realpathSync, rmSync } from "node:fs";
import { rm } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import { majorOfData } from "./data-directory.ts";

const COPY = /^guacamole-\d+$/;

/**
 * Returns the real path of each tablespace. A tablespace whose link leads nowhere, as when its disk is not
 * mounted, is omitted.
 */
export function tablespacesOf(dataDirectory: string): readonly string[] {
  return linksOf(dataDirectory)
    .filter((link) => existsSync(link))
    .map((link) => realpathSync(link));
}

/** Returns the symbolic links in `pg_tblspc`, each of which is named after the OID of its tablespace. */
export function linksOf(dataDirectory: string): readonly string[] {
  const links = join(dataDirectory, "pg_tblspc");
  if (!existsSync(links)) return [];
  return readdirSync(links, { withFileTypes: true })
    .filter((entry) => entry.isSymbolicLink())
    .map((entry) => join(links, entry.name));
}

/**
 * Chooses a directory for the copy of each tablespace location of the source. It never chooses an existing
 * directory, because that may belong to data that an operator has retained under another name.
 *
 * @param inUse the data directories whose tablespaces must not be touched, including tablespaces whose disk
 * is not mounted now.
 * @param chosen the directories that another copy is about to create.
 */
export function placesForCopies(
  locations: readonly string[],
  inUse: readonly string[],
  chosen: readonly string[] = [],
): readonly (readonly [location: string, place: string])[] {
  const isLinked = linkedBy(inUse);
  const taken = new Set(chosen);
  return locations.map((location) => {
    let number = 1;
    const place = () => join(homeOf(location), `guacamole-${number}`);
    while (existsSync(place()) || isLinked(place()) || taken.has(place())) number += 1;
    taken.add(place());
    return [location, place()];
  });
}

/**
 * Removes the directories that an interrupted copy had chosen, except those that a data directory in `inUse`
 * links to.
 */
export function removeCopies(places: readonly string[], inUse: readonly string[]): void {
  const isLinked = linkedBy(inUse);
  for (const place of places)
    if (isCopy(place) && !isLinked(place)) rmSync(place, { recursive: true, force: true });
}

/** Returns a function that checks whether any of the data directories has a tablespace at a path. */
function linkedBy(dataDirectories: readonly string[]): (place: string) => boolean {
  const named = dataDirectories.flatMap(linksOf).map((link) => resolve(dirname(link), readlinkSync(link)));
  const taken = new Set([...named, ...dataDirectories.flatMap(tablespacesOf)]);
  return (place) => taken.has(place) || (existsSync(place) && taken.has(realpathSync(place)));
}

/**
 * Removes the tablespaces of a data directory, except those that the data directories in `others` use too.
 * Any other files on the tablespaces' disks stay.
 */
export async function removeTablespaces(dataDirectory: string, others: readonly string[]): Promise<void> {
  const major = majorOfData(dataDirectory);
  const kept = new Set(others.flatMap(tablespacesOf));
  // After a major upgrade two versions share a tablespace location, and each has its own subdirectory there.
  const shared = new Set(
    others.filter((other) => (majorOfData(other) ?? major) === major).flatMap(tablespacesOf),
  );
  for (const place of tablespacesOf(dataDirectory)) {
    if (shared.has(place)) continue;
    for (const own of versionDirectoriesOf(place, major)) await rm(own, { recursive: true, force: true });
    if (!kept.has(place) && isCopy(place)) await rm(place, { recursive: true, force: true });
  }
}

/**
 * Returns the subdirectories of a tablespace location that belong to one major version. PostgreSQL stores a
 * tablespace's files in a subdirectory that is named after the major version and the catalog version.
 */
export function versionDirectoriesOf(place: string, major: number | null): readonly string[] {
  return readdirSync(place)
    .filter((name) => name.startsWith(`PG_${major}_`))
    .map((name) => join(place, name));
}

/** Checks whether `path`, which must contain no symbolic links, is the directory or lies below it. */
export function isWithin(path: string, directory: string): boolean {
  return existsSync(directory) && `${path}/`.startsWith(`${realpathSync(directory)}/`);
}

/** Returns the option with which `pg_basebackup` writes a tablespace to another directory. */
export function mappingOption(location: string, place: string): string {
  return `--tablespace-mapping=${[location, place].map((path) => path.replaceAll("=", "\\=")).join("=")}`;
}

/**
 * Returns the tablespace location that the user named, without guacamole's subdirectory for a copy. The
 * source of a copy may itself be a copy.
 */
export function homeOf(location: string): string {
  return COPY.test(basename(location)) ? dirname(location) : location;
}

/**
 * Checks whether guacamole has created the directory for a copy, and nothing but PostgreSQL's subdirectories
 * was put there.
 */
function isCopy(place: string): boolean {
  return (
    COPY.test(basename(place)) &&
    existsSync(place) &&
    readdirSync(place).every((name) => name.startsWith("PG_"))
  );
}
