/**
 * After a crash PostgreSQL syncs each file of its data, written or not, and so do `pg_rewind` and the start after it. With many files that
 * takes most of a former primary's return. One `syncfs` for each disk writes the same data, and visits no other file.
 *
 * @see SyncDataDirectory in fd.c, and https://www.postgresql.org/docs/current/syncfs.html
 */
import { readdir, realpath, statfs } from "node:fs/promises";
import { release } from "node:os";
import { join } from "node:path";
import { mountPointsUnder } from "../disk/mount-point.ts";
import { type JobProgram, type ProgramResult, runProgram } from "../system/program.ts";
import { linksOf } from "./tablespaces.ts";

/** Fewer are synced in about half a second, and `syncfs` may take longer: it also waits for what other programs have written to that disk. */
export const MANY_FILES = 5_000;
/** The magic numbers of ext4 and XFS. On some others, such as those behind FUSE, `syncfs` returns before the data is durable. */
const TRUSTED_FILE_SYSTEMS: ReadonlySet<number> = new Set([0xef53, 0x58465342]);

/** The directories for which PostgreSQL calls `syncfs`. */
function syncedPlaces(dataDirectory: string): readonly string[] {
  return [dataDirectory, join(dataDirectory, "pg_wal"), ...linksOf(dataDirectory)];
}

/** Whether `syncfs` is as safe for this data as a sync of each file, and faster. @throws errors of the file system. */
export async function suitsSyncfs(dataDirectory: string, kernel = release()): Promise<boolean> {
  // Before Linux 5.8 it does not report a write that has failed.
  if (kernel.localeCompare("5.8", "en", { numeric: true }) < 0) return false;
  const places = await Promise.all(syncedPlaces(dataDirectory).map((place) => realpath(place)));
  for (const place of places) {
    // PostgreSQL expects another file system only behind a link, and would leave out one that is mounted inside.
    if (mountPointsUnder(place).some((point) => point !== place)) return false;
    if (!TRUSTED_FILE_SYSTEMS.has((await statfs(place)).type)) return false;
  }
  return hasManyFiles(new Set(places));
}

/** Makes a data directory durable, with its WAL and its tablespaces. @param isSuited as `suitsSyncfs` says of its present state. */
export function syncData(
  { binDirectory, dataDirectory }: { readonly binDirectory: string; readonly dataDirectory: string },
  isSuited: boolean,
  program: JobProgram,
): Promise<ProgramResult> {
  const command =
    isSuited && Bun.which("sync") !== null
      ? ["sync", "-f", ...syncedPlaces(dataDirectory)]
      : [join(binDirectory, "initdb"), "--sync-only", "-D", dataDirectory];
  return runProgram({ command, ...program });
}

/** The directories that are found join the set, so each is read once. */
async function hasManyFiles(directories: Set<string>): Promise<boolean> {
  let files = 0;
  for (const directory of directories) {
    const entries = await readdir(directory, { withFileTypes: true });
    files += entries.length;
    if (files >= MANY_FILES) return true;
    for (const entry of entries)
      if (entry.isDirectory() && entry.name !== "lost+found") directories.add(join(directory, entry.name));
  }
  return false;
}
