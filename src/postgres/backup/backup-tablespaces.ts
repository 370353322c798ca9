/**
 * Handles the tablespaces of a base backup. A backup that guacamole takes holds its tablespaces inside its
 * own directory, with relative links to them in `pg_tblspc`. So a copy of the backup shares no files with the
 * backup or with any server.
 */
import { existsSync, readFileSync, readlinkSync, rmSync, symlinkSync } from "node:fs";
import { chmod, readdir, rm, symlink, writeFile } from "node:fs/promises";
import { basename, isAbsolute, join } from "node:path";
import { removeDurably, syncDirectory, syncPath } from "../../disk/durable-file.ts";
import { originalLocationOf, tablespaceLinksOf } from "../tablespaces.ts";

/**
 * The directory in a backup that holds one subdirectory for each tablespace, named by its OID, and the list
 * of their original locations.
 */
export const TABLESPACES_DIRECTORY = "guacamole-tablespaces";

/**
 * The file from which PostgreSQL recreates the links in `pg_tblspc` when it starts. The links then point to
 * the tablespaces' original locations.
 */
export const TABLESPACE_MAP = "tablespace_map";

/**
 * The file with the tablespaces' original locations. It has the format of `tablespace_map`, but another name,
 * so that PostgreSQL does not use it.
 */
const LOCATIONS_FILE = join(TABLESPACES_DIRECTORY, "homes");

/**
 * A file in the format of `tablespace_map`, which is written into the data directory before a backup starts.
 * It is needed because pgBackRest restores no `tablespace_map`, and because the member's data does not show
 * the locations on a new host, or after `DROP TABLESPACE`.
 */
export const PRE_BACKUP_LOCATIONS_FILE = "guacamole-state.homes";

/** The directories of tablespaces, by their OIDs. */
export type TablespaceLocations = ReadonlyMap<string, string>;

/**
 * Returns the tablespaces' locations from the links in `pg_tblspc`. The server reports the same paths to
 * `pg_basebackup`.
 */
export function tablespaceLocationsOf(dataDirectory: string): TablespaceLocations {
  return new Map(tablespaceLinksOf(dataDirectory).map((link) => [basename(link), readlinkSync(link)]));
}

/** Returns why a server with these tablespaces cannot be copied, or null if it can. */
export function whyTablespacesCannotBeCopied(locations: TablespaceLocations): string | null {
  const [oid, location] = [...locations].find(([, each]) => !isAbsolute(each)) ?? [];
  if (oid === undefined) return null;
  return `pg_tblspc/${oid} is a relative link, to ${location}. Stop PostgreSQL with 'guacamole maintenance on NAME', move that tablespace to a directory outside the data, and link to it by its absolute path`;
}

/**
 * Makes a new backup independent of its own path, by making its tablespace links relative. It also records
 * the tablespaces' original locations.
 *
 * @param locations the server's tablespaces at the time when the backup started.
 * @throws {Error} if the backup has a tablespace that is not among them.
 */
export async function makeTablespaceLinksRelative(
  backup: string,
  locations: TablespaceLocations,
): Promise<void> {
  const linkDirectory = join(backup, "pg_tblspc");
  const lines: string[] = [];
  for (const entry of await readdir(linkDirectory, { withFileTypes: true })) {
    if (!entry.isSymbolicLink()) continue;
    const oid = entry.name;
    const location = locations.get(oid);
    if (location === undefined) throw new Error(`tablespace ${oid} was created while the backup began`);
    await rm(join(linkDirectory, oid));
    await symlink(join("..", TABLESPACES_DIRECTORY, oid), join(linkDirectory, oid));
    lines.push(formatLocationLine(oid, location));
  }
  if (lines.length === 0) return;
  await writeFile(join(backup, LOCATIONS_FILE), lines.join(""));
  await chmod(join(backup, LOCATIONS_FILE), 0o640);
  for (const path of [linkDirectory, join(backup, LOCATIONS_FILE), join(backup, TABLESPACES_DIRECTORY)])
    await syncPath(path);
}

/** Formats one line of a file in the format of `tablespace_map`. */
export function formatLocationLine(oid: string, location: string): string {
  return `${oid} ${originalLocationOf(location).replace(/[\\\r\n]/g, "\\$&")}\n`;
}

/**
 * Returns the tablespace locations that were recorded just before the backup started. A tablespace that was
 * created right after that is missing.
 */
export function preBackupLocations(backup: string): TablespaceLocations {
  return new Map(readTablespaceMap(join(backup, PRE_BACKUP_LOCATIONS_FILE)));
}

/**
 * Returns the original locations that a backup records for its tablespaces. A backup of another tool may
 * record none.
 */
export function recordedLocations(backup: string): TablespaceLocations {
  const lines = [LOCATIONS_FILE, TABLESPACE_MAP].flatMap((name) => readTablespaceMap(join(backup, name)));
  return new Map(lines.map(([oid, path]) => [oid, originalLocationOf(path)]));
}

/**
 * Creates the links that PostgreSQL would create from `tablespace_map`, and removes that file. The recovering
 * server is not permitted to create them itself.
 */
export function linkMappedTablespaces(backup: string): void {
  const [map, linkDirectory] = [join(backup, TABLESPACE_MAP), join(backup, "pg_tblspc")];
  if (!existsSync(map) || !existsSync(join(backup, "backup_label"))) return;
  for (const [oid, path] of readTablespaceMap(map)) {
    rmSync(join(linkDirectory, oid), { force: true });
    symlinkSync(path, join(linkDirectory, oid));
  }
  syncDirectory(linkDirectory);
  removeDurably(map);
}

function readTablespaceMap(file: string): readonly (readonly [oid: string, path: string])[] {
  const text = existsSync(file) ? readFileSync(file, "utf8") : "";
  const lines = [...text.matchAll(/^(\d+) ((?:\\.|[^\\\r\n])+)/gms)];
  return lines.map(([, oid = "", path = ""]) => [oid, path.replace(/\\(.)/gs, "$1")]);
}
