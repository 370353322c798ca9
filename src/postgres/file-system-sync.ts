/**
 * Decides whether a data directory can be synced with `syncfs`, and syncs it.
 *
 * After a crash PostgreSQL syncs every file of its data, whether or not it was written. So do `pg_rewind` and
 * the start after a rewind. With many files these syncs take most of the time that a former primary needs to
 * rejoin. One `syncfs` for each file system writes the same data, without visiting the unchanged files.
 *
 * @see SyncDataDirectory in fd.c, and https://www.postgresql.org/docs/current/syncfs.html
 */
import { readdir, realpath, statfs } from "node:fs/promises";
import { release } from "node:os";
import { join } from "node:path";
import { mountPointsUnder } from "../disk/mount-point.ts";
import { type JobProgramOptions, type ProgramResult, runProgram } from "../system/program.ts";
import { tablespaceLinksOf } from "./tablespaces.ts";

/**
 * The number of files from which on `syncfs` is used. Fewer files are synced one by one in about half a
 * second. `syncfs` may take longer than that, because it also waits for what other programs have written to
 * the file system.
 */
export const SYNCFS_FILES_MIN = 5_000;
/**
 * The magic numbers of ext4 and XFS. On some other file systems, such as those behind FUSE, `syncfs` returns
 * before the data is durable.
 */
const SYNCFS_SAFE_FILE_SYSTEMS: ReadonlySet<number> = new Set([0xef53, 0x58465342]);

/** Returns the directories for which PostgreSQL calls `syncfs`. */
function syncfsDirectories(dataDirectory: string): readonly string[] {
  return [dataDirectory, join(dataDirectory, "pg_wal"), ...tablespaceLinksOf(dataDirectory)];
}

/**
 * Checks whether `syncfs` is as safe for this data as a sync of each file, and faster.
 * @throws errors of the file system.
 */
export async function shouldUseSyncfs(dataDirectory: string, kernel = release()): Promise<boolean> {
  // Before Linux 5.8, `syncfs` does not report failed writes.
  if (kernel.localeCompare("5.8", "en", { numeric: true }) < 0) return false;
  const directories = await Promise.all(
    syncfsDirectories(dataDirectory).map((directory) => realpath(directory)),
  );
  for (const directory of directories) {
    // PostgreSQL expects another file system only behind a symbolic link, so it would not sync one that is
    // mounted inside these directories.
    if (mountPointsUnder(directory).some((mountPoint) => mountPoint !== directory)) return false;
    if (!SYNCFS_SAFE_FILE_SYSTEMS.has((await statfs(directory)).type)) return false;
  }
  return hasManyFiles(new Set(directories));
}

/**
 * Makes a data directory durable, with its WAL and its tablespaces.
 * @param canUseSyncfs the result of `shouldUseSyncfs` for the directory's current state.
 */
export function syncData(
  { binDirectory, dataDirectory }: { readonly binDirectory: string; readonly dataDirectory: string },
  canUseSyncfs: boolean,
  program: JobProgramOptions,
): Promise<ProgramResult> {
  const command =
    canUseSyncfs && Bun.which("sync") !== null
      ? ["sync", "-f", ...syncfsDirectories(dataDirectory)]
      : [join(binDirectory, "initdb"), "--sync-only", "-D", dataDirectory];
  return runProgram({ command, ...program });
}

/**
 * Checks whether the directories and their subdirectories have at least `SYNCFS_FILES_MIN` entries.
 * Subdirectories are added to the set while it is iterated, so each is read once.
 */
async function hasManyFiles(directories: Set<string>): Promise<boolean> {
  let fileCount = 0;
  for (const directory of directories) {
    const entries = await readdir(directory, { withFileTypes: true });
    fileCount += entries.length;
    if (fileCount >= SYNCFS_FILES_MIN) return true;
    for (const entry of entries)
      if (entry.isDirectory() && entry.name !== "lost+found") directories.add(join(directory, entry.name));
  }
  return false;
}
