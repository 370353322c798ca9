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

function linksOf(dataDirectory: string): readonly string[] {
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
 */
export function placesForCopies(
  locations: readonly string[],
  inUse: readonly string[],
): readonly (readonly [location: string, place: string])[] {
  const isLinked = linkedBy(inUse);
  return locations.map((location) => {
    let number = 1;
    const place = () => join(homeOf(location), `guacamole-${number}`);
    while (existsSync(place()) || isLinked(place())) number += 1;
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
  const kept = new Set(others.flatMap(tablespacesOf));
  const major = majorOfData(dataDirectory);
  for (const place of tablespacesOf(dataDirectory)) {
    if (kept.has(place)) continue;
    // PostgreSQL keeps all in one directory, named after its version and the form of its catalog.
    const own = readdirSync(place).filter((name) => name.startsWith(`PG_${major}_`));
    for (const name of own) await rm(join(place, name), { recursive: true, force: true });
    if (isCopy(place)) await rm(place, { recursive: true, force: true });
  }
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
