/**
 * Detects that the disk of the backup directory is not mounted. A mount point without its disk looks like any
 * other directory, so each host records the mount point on which it has seen its backups.
 */
import { realpath } from "node:fs/promises";
import { isSameJson } from "../../base/json-hash.ts";
import type { BackupLocation } from "../../cluster/backup/expiry.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { mountPointOf } from "../../disk/mount-point.ts";
import { readJson } from "../json-file.ts";

/** Returns the directory's real path and its mount point. @throws {Error} if the directory is missing. */
export async function backupLocationOf(path: string): Promise<BackupLocation> {
  const directory = await realpath(path);
  return { directory, mountPoint: mountPointOf(directory) };
}

/**
 * Compares the directory's mount point with the one recorded in `file`, and updates the record.
 * @throws {Error} if the directory was on a disk that is not mounted now, or if the record cannot be read.
 */
export async function requireMounted(file: string, directory: string): Promise<void> {
  const current = await backupLocationOf(directory);
  const read = readJson(file);
  if (!read.ok) throw new Error(`${read.error}. Remove it if ${directory} is on the right disk`);
  const recorded = read.value as BackupLocation | null;
  if (recorded?.directory === current.directory && current.mountPoint.length < recorded.mountPoint.length)
    throw new Error(
      `${recorded.mountPoint} is not mounted, and the backups were there. Mount it, or remove ${file} to store backups on the underlying disk`,
    );
  if (!isSameJson(recorded, current)) writeDurably(file, `${JSON.stringify(current)}\n`);
}
