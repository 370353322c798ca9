/**
 * Distinguishes the entries of a data directory that an upgrade replaces from those that it carries over: the
 * configuration, logs, and anything else that users have put there. The carried-over entries are moved, not
 * copied, when the new data replaces the old. So their latest contents are preserved, and their size does not
 * matter.
 */
import { accessSync, constants, lstatSync, readdirSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { syncDirectory } from "../../disk/durable-file.ts";
import { DATA_MARKER_FILE } from "../data-conventions.ts";

const POSTGRES_DATA_ENTRIES =
  /^(?:PG_VERSION|base|global|pg_(?:commit_ts|dynshmem|logical|multixact|notify|replslot|serial|snapshots|stat|stat_tmp|subtrans|tblspc|twophase|wal|xact))$/;
/** The entries that belong to one run of a server or of a tool. They are not carried over. */
const TRANSIENT_ENTRIES =
  /^(?:(?:postmaster\.(?:pid|opts)|backup_(?:label|manifest)|tablespace_map)(?:\.old)?|(?:standby|recovery)\.signal|promote|current_logfiles|pg_upgrade_output\.d)$/;

/** Checks whether an entry is part of PostgreSQL's data, which `pg_upgrade` creates anew. */
export function isPostgresDataEntry(name: string): boolean {
  return POSTGRES_DATA_ENTRIES.test(name);
}

function carriedOverEntriesOf(dataDirectory: string): readonly string[] {
  return readdirSync(dataDirectory).filter(
    (name) => !isPostgresDataEntry(name) && !TRANSIENT_ENTRIES.test(name) && name !== DATA_MARKER_FILE,
  );
}

/**
 * Checks that every carried-over entry can be moved. Linux moves a directory to another parent only if the
 * directory is writable.
 * @throws {Error} with a message for the operator.
 */
export function requireMovable(dataDirectory: string): void {
  for (const path of carriedOverEntriesOf(dataDirectory).map((name) => join(dataDirectory, name))) {
    try {
      if (lstatSync(path).isDirectory()) accessSync(path, constants.W_OK);
    } catch (cause) {
      throw new Error(
        `${path} cannot be moved into the new data. Let PostgreSQL's user write it, or move it out`,
        { cause },
      );
    }
  }
}

/**
 * Creates symbolic links to the carried-over entries in the new data directory, for the servers that
 * `pg_upgrade` starts on the new data.
 */
export function linkCarriedOverEntries(oldDirectory: string, newDirectory: string): void {
  for (const name of carriedOverEntriesOf(oldDirectory)) {
    rmSync(join(newDirectory, name), { force: true });
    symlinkSync(join(oldDirectory, name), join(newDirectory, name));
  }
}

/**
 * Removes the links that `linkCarriedOverEntries` has created. Call it before the new directory replaces the old,
 * because each link would then point to itself.
 */
export function removeCarriedOverLinks(newDirectory: string): void {
  for (const entry of readdirSync(newDirectory, { withFileTypes: true }))
    if (entry.isSymbolicLink() && !isPostgresDataEntry(entry.name)) rmSync(join(newDirectory, entry.name));
  syncDirectory(newDirectory);
}

/** Moves the carried-over entries into the new data directory. The move can be repeated after a crash. */
export function moveCarriedOverEntries(oldDirectory: string, newDirectory: string): void {
  for (const name of carriedOverEntriesOf(oldDirectory))
    renameSync(join(oldDirectory, name), join(newDirectory, name));
  for (const directory of [newDirectory, oldDirectory]) syncDirectory(directory);
}
