/**
 * Which entries of a data directory an upgrade replaces, and which it takes along: the configuration, logs, and all else that people have
 * put there. Those are moved when the data changes places, so their last state counts, and their size does not.
 */
import { accessSync, constants, lstatSync, readdirSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { syncDirectory } from "../../disk/durable-file.ts";
import { MARKER } from "../data-conventions.ts";

const OF_POSTGRES =
  /^(?:PG_VERSION|base|global|pg_(?:commit_ts|dynshmem|logical|multixact|notify|replslot|serial|snapshots|stat|stat_tmp|subtrans|tblspc|twophase|wal|xact))$/;
const OF_ONE_RUN =
  /^(?:(?:postmaster\.(?:pid|opts)|backup_(?:label|manifest)|tablespace_map)(?:\.old)?|(?:standby|recovery)\.signal|promote|current_logfiles|pg_upgrade_output\.d)$/;

/** Whether it is PostgreSQL's data, which `pg_upgrade` makes anew. */
export function isPostgresOwn(name: string): boolean {
  return OF_POSTGRES.test(name);
}

function takenAlong(dataDirectory: string): readonly string[] {
  return readdirSync(dataDirectory).filter(
    (name) => !isPostgresOwn(name) && !OF_ONE_RUN.test(name) && name !== MARKER,
  );
}

/** Linux gives a directory another parent only if it may be written. @throws {Error} for people. */
export function requireMovable(dataDirectory: string): void {
  for (const path of takenAlong(dataDirectory).map((name) => join(dataDirectory, name))) {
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

/** By symbolic links, for the servers that `pg_upgrade` starts on the new data. */
export function lendEntries(oldDirectory: string, newDirectory: string): void {
  for (const name of takenAlong(oldDirectory)) {
    rmSync(join(newDirectory, name), { force: true });
    symlinkSync(join(oldDirectory, name), join(newDirectory, name));
  }
}

/** Before the directories change places: then each of those links would lead to itself. */
export function removeLent(newDirectory: string): void {
  for (const entry of readdirSync(newDirectory, { withFileTypes: true }))
    if (entry.isSymbolicLink() && !isPostgresOwn(entry.name)) rmSync(join(newDirectory, entry.name));
  syncDirectory(newDirectory);
}

/** It can be repeated after a crash. */
export function moveEntries(oldDirectory: string, newDirectory: string): void {
  for (const name of takenAlong(oldDirectory)) renameSync(join(oldDirectory, name), join(newDirectory, name));
  for (const directory of [newDirectory, oldDirectory]) syncDirectory(directory);
}
