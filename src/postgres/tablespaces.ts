/**
 * Where the tablespaces of a data directory lie: `pg_tblspc` has a link to each, mostly to another disk.
 *
 * A copy of the data cannot write into the directories of what it replaces, and beside those nobody may have the right to write (they
 * are often mount points). So each copy gets a directory of its own *inside*, and its links lead there: nothing has to change places,
 * and whatever is cut short leaves the present data as it was.
 */
import { existsSync, readdirSync, readlinkSync, realpathSync, rmSync } from "node:fs";
import { rm } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import { majorOfData } from "./data-directory.ts";

const COPY = /^guacamole-\d+$/;

/** Where each tablespace lies, links followed; one whose disk is not there is left out. */
export function tablespacesOf(dataDirectory: string): readonly string[] {
  return linksOf(dataDirectory)
    .filter((link) => existsSync(link))
    .map((link) => realpathSync(link));
}

/** The links in `pg_tblspc`, each named by the OID of its tablespace. */
export function linksOf(dataDirectory: string): readonly string[] {
  const links = join(dataDirectory, "pg_tblspc");
  if (!existsSync(links)) return [];
  return readdirSync(links, { withFileTypes: true })
    .filter((entry) => entry.isSymbolicLink())
    .map((entry) => join(links, entry.name));
}

/**
 * A place for a copy of a tablespace, for each location at the source. None of them exists yet: one that does may belong to data that
 * an operator keeps under another name.
 *
 * @param inUse data directories whose tablespaces stay as they are, also those whose disk is not there now.
 * @param chosen places that another copy is about to make.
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

/** Removes the places that a copy which was cut short had chosen, but none that a data directory of `inUse` has. */
export function removeCopies(places: readonly string[], inUse: readonly string[]): void {
  const isLinked = linkedBy(inUse);
  for (const place of places)
    if (isCopy(place) && !isLinked(place)) rmSync(place, { recursive: true, force: true });
}

function linkedBy(dataDirectories: readonly string[]): (place: string) => boolean {
  const named = dataDirectories.flatMap(linksOf).map((link) => resolve(dirname(link), readlinkSync(link)));
  const taken = new Set([...named, ...dataDirectories.flatMap(tablespacesOf)]);
  return (place) => taken.has(place) || (existsSync(place) && taken.has(realpathSync(place)));
}

/** Removes the tablespaces of a data directory, but none that `others` have too. What else lies on their disks stays. */
export async function removeTablespaces(dataDirectory: string, others: readonly string[]): Promise<void> {
  const major = majorOfData(dataDirectory);
  const kept = new Set(others.flatMap(tablespacesOf));
  // After an upgrade two majors share a place, and each has a directory of its own there.
  const shared = new Set(
    others.filter((other) => (majorOfData(other) ?? major) === major).flatMap(tablespacesOf),
  );
  for (const place of tablespacesOf(dataDirectory)) {
    if (shared.has(place)) continue;
    for (const own of versionDirectoriesOf(place, major)) await rm(own, { recursive: true, force: true });
    if (!kept.has(place) && isCopy(place)) await rm(place, { recursive: true, force: true });
  }
}

/** PostgreSQL keeps all of a tablespace in one directory, named after its version and the form of its catalog. */
export function versionDirectoriesOf(place: string, major: number | null): readonly string[] {
  return readdirSync(place)
    .filter((name) => name.startsWith(`PG_${major}_`))
    .map((name) => join(place, name));
}

/** Whether a path without links is this directory, or lies below it. */
export function isWithin(path: string, directory: string): boolean {
  return existsSync(directory) && `${path}/`.startsWith(`${realpathSync(directory)}/`);
}

/** The option with which `pg_basebackup` writes a tablespace to another place. */
export function mappingOption(location: string, place: string): string {
  return `--tablespace-mapping=${[location, place].map((path) => path.replaceAll("=", "\\=")).join("=")}`;
}

/** The directory that people named: a copy may have been copied again. */
export function homeOf(location: string): string {
  return COPY.test(basename(location)) ? dirname(location) : location;
}

/** Made by us, and nothing else was put there. */
function isCopy(place: string): boolean {
  return (
    COPY.test(basename(place)) &&
    existsSync(place) &&
    readdirSync(place).every((name) => name.startsWith("PG_"))
  );
}
