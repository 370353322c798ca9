/**
 * The tablespaces of a base backup. A backup of guacamole's has them inside its own directory, and relative links to them in `pg_tblspc`:
 * so a copy of it shares nothing, neither with the backup nor with a server.
 */
import { existsSync, readFileSync, readlinkSync, rmSync, symlinkSync } from "node:fs";
import { chmod, readdir, rm, symlink, writeFile } from "node:fs/promises";
import { basename, isAbsolute, join } from "node:path";
import { removeDurably, syncDirectory, syncPath } from "../../disk/durable-file.ts";
import { homeOf, linksOf } from "../tablespaces.ts";

/** In a backup: a directory for each tablespace, named by its OID, and the list of their homes. */
export const TABLESPACES = "guacamole-tablespaces";

/** With this file PostgreSQL makes the links anew when it starts, to where the tablespaces were. */
export const TABLESPACE_MAP = "tablespace_map";

/** It has the form of `tablespace_map`, which PostgreSQL must not find. */
const HOMES = join(TABLESPACES, "homes");

/** In the same form: pgBackRest restores no `tablespace_map`, and no data says it on a new host, or after `DROP TABLESPACE`. */
export const NOTED_HOMES = "guacamole-state.homes";

/** Directories of tablespaces, by their OIDs. */
export type Locations = ReadonlyMap<string, string>;

/** As the links say, which is how the server names them to `pg_basebackup`. */
export function locationsOf(dataDirectory: string): Locations {
  return new Map(linksOf(dataDirectory).map((link) => [basename(link), readlinkSync(link)]));
}

/** Why a server with these tablespaces cannot be copied. Null: it can. */
export function whyNotMappable(locations: Locations): string | null {
  const [oid, location] = [...locations].find(([, each]) => !isAbsolute(each)) ?? [];
  if (oid === undefined) return null;
  return `pg_tblspc/${oid} is a relative link, to ${location}. Move that tablespace to a directory outside the data, and link to it by its absolute path`;
}

/**
 * Makes a new backup independent of the place where it lies, and records where its tablespaces belong.
 *
 * @param locations of the server, when the backup began.
 * @throws {Error} if the backup has another tablespace.
 */
export async function encloseTablespaces(backup: string, locations: Locations): Promise<void> {
  const links = join(backup, "pg_tblspc");
  const lines: string[] = [];
  for (const entry of await readdir(links, { withFileTypes: true })) {
    if (!entry.isSymbolicLink()) continue;
    const oid = entry.name;
    const location = locations.get(oid);
    if (location === undefined) throw new Error(`tablespace ${oid} was created while the backup began`);
    await rm(join(links, oid));
    await symlink(join("..", TABLESPACES, oid), join(links, oid));
    lines.push(homeLine(oid, location));
  }
  if (lines.length === 0) return;
  await writeFile(join(backup, HOMES), lines.join(""));
  await chmod(join(backup, HOMES), 0o640);
  for (const path of [links, join(backup, HOMES), join(backup, TABLESPACES)]) await syncPath(path);
}

/** One line of such a file. */
export function homeLine(oid: string, location: string): string {
  return `${oid} ${homeOf(location).replace(/[\\\r\n]/g, "\\$&")}\n`;
}

/** As they were just before the backup began, so it may lack one of them. */
export function notedHomes(backup: string): Locations {
  return new Map(readMap(join(backup, NOTED_HOMES)));
}

/** Where a backup says that its tablespaces belong. One of another tool may say nothing. */
export function recordedHomes(backup: string): Locations {
  const lines = [HOMES, TABLESPACE_MAP].flatMap((name) => readMap(join(backup, name)));
  return new Map(lines.map(([oid, path]) => [oid, homeOf(path)]));
}

/** Makes the links that PostgreSQL would make of `tablespace_map`, which a recovering server may not. */
export function linkMapped(backup: string): void {
  const [map, links] = [join(backup, TABLESPACE_MAP), join(backup, "pg_tblspc")];
  if (!existsSync(map) || !existsSync(join(backup, "backup_label"))) return;
  for (const [oid, path] of readMap(map)) {
    rmSync(join(links, oid), { force: true });
    symlinkSync(path, join(links, oid));
  }
  syncDirectory(links);
  removeDurably(map);
}

function readMap(file: string): readonly (readonly [oid: string, path: string])[] {
  const text = existsSync(file) ? readFileSync(file, "utf8") : "";
  const lines = [...text.matchAll(/^(\d+) ((?:\\.|[^\\\r\n])+)/gms)];
  return lines.map(([, oid = "", path = ""]) => [oid, path.replace(/\\(.)/gs, "$1")]);
}
