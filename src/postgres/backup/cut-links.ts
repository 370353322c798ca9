/** Makes sure that the recovery of a copied backup cannot write outside the copy through symbolic links. */
import { readdirSync, realpathSync, renameSync, rmSync, statSync } from "node:fs";
import { copyFile, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { WAL_FILE } from "../../cluster/backup/archive.ts";
import { createDataDirectory } from "../data-files.ts";
import { isWithin, tablespacesOf } from "../tablespaces.ts";

/** The directories of a data directory into which PostgreSQL writes during recovery. */
const WRITTEN_DIRECTORY = /^(?:base|global|pg_[a-z_]+)$/;

/**
 * Replaces a `pg_wal` link in a copy of a backup with a real directory. The link points either to the
 * backup's WAL, which is then copied, or to the WAL of the member's data, which is not.
 *
 * @throws {Error} if another directory that PostgreSQL writes into is a link, or if a tablespace is shared
 * with the member's data or lies inside the copy.
 */
export async function isolateCopyFromSymlinks(copy: string, memberDataDirectory: string): Promise<void> {
  const links = readdirSync(copy, { withFileTypes: true }).filter(
    (each) => each.isSymbolicLink() && WRITTEN_DIRECTORY.test(each.name),
  );
  const forbiddenLink = links.find(({ name }) => name !== "pg_wal" && name !== "pg_log");
  if (forbiddenLink !== undefined)
    throw new Error(
      `${forbiddenLink.name} is a link in the backup, so recovery would write outside its copy`,
    );
  requireSeparateTablespaces(copy, memberDataDirectory);
  if (!links.some(({ name }) => name === "pg_wal")) return;
  const wal = join(copy, "pg_wal");
  const realPathOf = (path: string) =>
    statSync(path, { throwIfNoEntry: false }) === undefined ? null : realpathSync(path);
  const target = realPathOf(wal);
  // The link stays until all WAL files are copied, so an interrupted run can be repeated.
  const newWalDirectory = `${wal}.copy`;
  await rm(newWalDirectory, { recursive: true, force: true });
  createDataDirectory(newWalDirectory, dirname(wal));
  if (target !== null && target !== realPathOf(join(memberDataDirectory, "pg_wal")))
    for (const name of readdirSync(target).filter((each) => WAL_FILE.test(each)))
      await copyFile(join(target, name), join(newWalDirectory, name));
  rmSync(wal);
  renameSync(newWalDirectory, wal);
}

/**
 * Throws if a tablespace of the copy is shared with the member's data or lies inside the copy. A backup that
 * somebody restored by hand still has its original tablespace links.
 */
function requireSeparateTablespaces(copy: string, memberDataDirectory: string): void {
  const memberTablespaces = tablespacesOf(memberDataDirectory);
  for (const location of tablespacesOf(copy)) {
    if (memberTablespaces.includes(location))
      throw new Error(
        `the backup has a tablespace in ${location}, which it would share with the current data`,
      );
    if (isWithin(location, copy))
      throw new Error(
        `the tablespace in ${location} is inside the data directory. Move it to its own directory, and change its link in pg_tblspc`,
      );
  }
}
