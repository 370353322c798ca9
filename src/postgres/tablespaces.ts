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

const COPY_DIRECTORY_NAME = /^guacamole-\d+$/;

/**
 * Returns the real path of each tablespace. A tablespace whose link leads nowhere, as when its disk is not
 * mounted, is omitted.
 */
export function tablespacesOf(dataDirectory: string): readonly string[] {
  return tablespaceLinksOf(dataDirectory)
    .filter((link) => existsSync(link))
    .map((link) => realpathSync(link));
}

/** Returns the symbolic links in `pg_tblspc`, each of which is named after the OID of its tablespace. */
export function tablespaceLinksOf(dataDirectory: string): readonly string[] {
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
 * @param reservedPaths the directories that another copy is about to create.
 */
export function chooseTablespaceCopyPaths(
  locations: readonly string[],
  inUse: readonly string[],
  reservedPaths: readonly string[] = [],
): readonly (readonly [location: string, place: string])[] {
  const isLinked = tablespacePathMatcher(inUse);
  const takenPaths = new Set(reservedPaths);
  return locations.map((location) => {
    let number = 1;
    const path = () => join(originalLocationOf(location), `guacamole-${number}`);
    while (existsSync(path()) || isLinked(path()) || takenPaths.has(path())) number += 1;
    takenPaths.add(path());
    return [location, path()];
  });
}

/**
 * Removes the directories that an interrupted copy had chosen, except those that a data directory in `inUse`
 * links to.
 */
export function removeTablespaceCopies(paths: readonly string[], inUse: readonly string[]): void {
  const isLinked = tablespacePathMatcher(inUse);
  for (const path of paths)
    if (isTablespaceCopyDirectory(path) && !isLinked(path)) rmSync(path, { recursive: true, force: true });
}

/** Returns a function that checks whether any of the data directories has a tablespace at a path. */
function tablespacePathMatcher(dataDirectories: readonly string[]): (path: string) => boolean {
  const linkTargets = dataDirectories
    .flatMap(tablespaceLinksOf)
    .map((link) => resolve(dirname(link), readlinkSync(link)));
  const takenPaths = new Set([...linkTargets, ...dataDirectories.flatMap(tablespacesOf)]);
  return (path) => takenPaths.has(path) || (existsSync(path) && takenPaths.has(realpathSync(path)));
}

/**
 * Removes the tablespaces of a data directory, except those that the data directories in `others` use too.
 * Any other files on the tablespaces' disks stay.
 */
export async function removeTablespaces(dataDirectory: string, others: readonly string[]): Promise<void> {
  const major = majorOfData(dataDirectory);
  const usedByOthers = new Set(others.flatMap(tablespacesOf));
  // After a major upgrade two versions share a tablespace location, and each has its own subdirectory there.
  const usedBySameMajor = new Set(
    others.filter((other) => (majorOfData(other) ?? major) === major).flatMap(tablespacesOf),
  );
  for (const location of tablespacesOf(dataDirectory)) {
    if (usedBySameMajor.has(location)) continue;
    for (const versionDirectory of versionDirectoriesOf(location, major))
      await rm(versionDirectory, { recursive: true, force: true });
    if (!usedByOthers.has(location) && isTablespaceCopyDirectory(location))
      await rm(location, { recursive: true, force: true });
  }
}

/**
 * Returns the subdirectories of a tablespace location that belong to one major version. PostgreSQL stores a
 * tablespace's files in a subdirectory that is named after the major version and the catalog version.
 */
export function versionDirectoriesOf(location: string, major: number | null): readonly string[] {
  return readdirSync(location)
    .filter((name) => name.startsWith(`PG_${major}_`))
    .map((name) => join(location, name));
}

/** Checks whether `path`, which must contain no symbolic links, is the directory or lies below it. */
export function isWithin(path: string, directory: string): boolean {
  return existsSync(directory) && `${path}/`.startsWith(`${realpathSync(directory)}/`);
}

/** Returns the option with which `pg_basebackup` writes a tablespace to another directory. */
export function tablespaceMappingOption(location: string, copyPath: string): string {
  return `--tablespace-mapping=${[location, copyPath].map((path) => path.replaceAll("=", "\\=")).join("=")}`;
}

/**
 * Returns the tablespace location that the user named, without guacamole's subdirectory for a copy. The
 * source of a copy may itself be a copy.
 */
export function originalLocationOf(location: string): string {
  return COPY_DIRECTORY_NAME.test(basename(location)) ? dirname(location) : location;
}

/**
 * Checks whether guacamole has created the directory for a copy, and nothing but PostgreSQL's subdirectories
 * was put there.
 */
function isTablespaceCopyDirectory(path: string): boolean {
  return (
    COPY_DIRECTORY_NAME.test(basename(path)) &&
    existsSync(path) &&
    readdirSync(path).every((name) => name.startsWith("PG_"))
  );
}
