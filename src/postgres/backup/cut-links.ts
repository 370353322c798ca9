import { readdirSync, realpathSync, renameSync, rmSync, statSync } from "node:fs";
import { copyFile, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { WAL_FILE } from "../../cluster/backup/archive.ts";
import { makeDataDirectory } from "../data-files.ts";
import { isWithin, tablespacesOf } from "../tablespaces.ts";

/** PostgreSQL writes in these during a recovery. */
const WRITTEN = /^(?:base|global|pg_[a-z_]+)$/;

/**
 * Makes a copy of a backup independent of its links, which lead to the backup's own WAL, or to that of the member's data.
 *
 * @throws {Error} if another directory that PostgreSQL writes in is a link, or if a tablespace has no place of its own.
 */
export async function cutLinks(copy: string, memberData: string): Promise<void> {
  const links = readdirSync(copy, { withFileTypes: true }).filter(
    (each) => each.isSymbolicLink() && WRITTEN.test(each.name),
  );
  const other = links.find(({ name }) => name !== "pg_wal" && name !== "pg_log");
  if (other !== undefined)
    throw new Error(`${other.name} is a link in the backup, so recovery would write outside its copy`);
  requireOwnTablespaces(copy, memberData);
  if (!links.some(({ name }) => name === "pg_wal")) return;
  const wal = join(copy, "pg_wal");
  const placeOf = (path: string) =>
    statSync(path, { throwIfNoEntry: false }) === undefined ? null : realpathSync(path);
  const target = placeOf(wal);
  // The link stays until the copy is whole, so this can be repeated.
  const made = `${wal}.copy`;
  await rm(made, { recursive: true, force: true });
  makeDataDirectory(made, dirname(wal));
  if (target !== null && target !== placeOf(join(memberData, "pg_wal")))
    for (const name of readdirSync(target).filter((each) => WAL_FILE.test(each)))
      await copyFile(join(target, name), join(made, name));
  rmSync(wal);
  renameSync(made, wal);
}

/** A backup that somebody has put here by hand has the links that it came with. */
function requireOwnTablespaces(copy: string, memberData: string): void {
  const members = tablespacesOf(memberData);
  for (const place of tablespacesOf(copy)) {
    if (members.includes(place))
      throw new Error(`the backup has a tablespace in ${place}, which it would share with the current data`);
    if (isWithin(place, copy))
      throw new Error(
        `the tablespace in ${place} is inside the data directory. Move it to its own directory, and change its link in pg_tblspc`,
      );
  }
}
