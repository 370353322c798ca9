/**
 * Free space checks for backups. A backup must never fill a disk that the cluster needs for its data, its WAL
 * or its archive.
 */

import { access, constants, lstat, stat, statfs } from "node:fs/promises";
import { join } from "node:path";
import { renderBytes } from "../../base/byte-size.ts";
import { messageOf } from "../../base/message-of.ts";
import { usedBytesIn } from "../../disk/disk-space.ts";
import { tablespacesOf } from "../../postgres/tablespaces.ts";

const MEGABYTE = 2 ** 20;
const [RESERVE_FRACTION, RESERVE_BYTES_MIN, RESERVE_BYTES_MAX] = [0.05, 64 * MEGABYTE, 4_096 * MEGABYTE];

/**
 * Returns why the disk of `directory` cannot take `bytes` more and still keep its reserve, or null if it can.
 */
export async function whyNoFreeSpace(directory: string, bytes: number): Promise<string | null> {
  const { bavail, blocks, bsize } = await statfs(directory);
  // Some network storage does not report its size.
  if (blocks === 0) return null;
  const reserve = Math.min(RESERVE_BYTES_MAX, Math.max(RESERVE_BYTES_MIN, RESERVE_FRACTION * blocks * bsize));
  if (bavail * bsize >= bytes + reserve) return null;
  const neededClause = bytes === 0 ? "" : `the backup takes ${renderBytes(bytes)}, `;
  return `there is not enough free space in ${directory}: ${neededClause}${renderBytes(bavail * bsize)} are free, and ${renderBytes(reserve)} must stay free for the cluster. Remove old backups, or make that disk larger`;
}

/**
 * Checks whether `directory` may be on the same disk as the data, the WAL, a tablespace or the archive.
 * @param walDirectory the archive directory, or null if the archive's location is unknown.
 */
export async function mayShareDisk(
  directory: string,
  dataDirectory: string,
  walDirectory: string | null,
): Promise<boolean> {
  if (walDirectory === null) return true;
  const { dev } = await stat(directory);
  const clusterDirectories = [
    dataDirectory,
    join(dataDirectory, "pg_wal"),
    ...tablespacesOf(dataDirectory),
    walDirectory,
  ];
  // A directory that cannot be examined now may be on any disk, so it is assumed to share this one.
  for (const path of clusterDirectories)
    if ((await stat(path).catch(() => ({ dev }))).dev === dev) return true;
  return false;
}

/** Returns the size of what a base backup copies: the data directory and its tablespaces, without the WAL. */
export async function bytesToCopy(dataDirectory: string): Promise<number> {
  const wal = join(dataDirectory, "pg_wal");
  let bytes = (await lstat(wal)).isSymbolicLink() ? 0 : -(await usedBytesIn(wal));
  for (const path of [dataDirectory, ...tablespacesOf(dataDirectory)]) bytes += await usedBytesIn(path);
  return Math.max(0, bytes);
}

/** Checks that PostgreSQL's system user can write to the directory. @throws {Error} with the reason. */
export async function requireWritable(directory: string): Promise<void> {
  try {
    await access(directory, constants.W_OK | constants.X_OK);
  } catch (error) {
    throw new Error(`PostgreSQL's system user cannot write to ${directory}: ${messageOf(error)}`);
  }
}
