/** Removes expired `pg_basebackup` backups from the backup directory, and expired WAL from `wal-dir`. */
import { readdir, rename, rm, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { PgBasebackup } from "../../cluster/backup/backup-tool.ts";
import { syncPath } from "../../disk/durable-file.ts";
import { WalDirectory } from "../../postgres/backup/wal-directory.ts";
import { readJson } from "../json-file.ts";
import { backupLocationOf } from "./backup-mount.ts";
import type { Expirer, ExpirerOptions } from "./expirer.ts";

/**
 * A marker file that distinguishes a directory whose last backup has expired from a mount point whose disk is
 * not mounted.
 */
const EMPTIED_MARKER_FILE = ".guacamole-emptied";

export function basebackupExpirer(
  { directory, walDirectory }: PgBasebackup,
  { paths, systemIdentifier, signal, onProgress }: Omit<ExpirerOptions, "log">,
): Expirer {
  // The suffix of a backup that is being removed includes the system identifier, because other clusters may
  // share the directory.
  const expiredSuffix = `.expired-${systemIdentifier}`;
  const wal = walDirectory === null ? null : new WalDirectory(walDirectory, systemIdentifier, onProgress);
  const hasWrittenHere = () => {
    const lastStartedPath = readJson(paths.begunBackupFile);
    return (
      !lastStartedPath.ok ||
      (typeof lastStartedPath.value === "string" &&
        join(dirname(lastStartedPath.value), "x") === join(directory, "x"))
    );
  };
  return {
    async describe(listed) {
      const names = new Set(await readdir(directory));
      // A backup whose directory somebody has renamed is left to that person, and does not expire.
      const backups = listed.filter(({ name }) => names.has(name));
      const hasBackupOfCluster = backups.some((each) => each.systemIdentifier === systemIdentifier);
      if (!hasBackupOfCluster && !names.has(EMPTIED_MARKER_FILE) && hasWrittenHere())
        throw new Error(
          `${directory} has no backup although this host has written there, so it may not be mounted; if it is, make a backup on this host`,
        );
      const hasLeftovers = [...names].some((name) => name.endsWith(expiredSuffix));
      return {
        tool: "pg_basebackup",
        backups,
        place: await backupLocationOf(directory),
        removesWal: wal !== null,
        hasLeftovers,
      };
    },
    async removeBackups(backups) {
      // A single rename removes each backup from the list and from the reach of restores, before its files
      // are deleted.
      for (const { name } of backups)
        await rename(join(directory, name), join(directory, `${name}${expiredSuffix}`));
      await syncPath(directory);
      const leftovers = (await readdir(directory)).filter((name) => name.endsWith(expiredSuffix));
      for (const name of leftovers) {
        signal.throwIfAborted();
        await rm(join(directory, `${name.slice(0, -expiredSuffix.length)}.json`), { force: true });
        await writeFile(join(directory, EMPTIED_MARKER_FILE), "");
        await rm(join(directory, name), { recursive: true, force: true });
      }
    },
    hasOldWal: async (cut) => (await wal?.hasOldWal(cut, signal)) ?? false,
    removeOldWal: async (cut) => wal?.removeOldWal(cut, signal),
  };
}
