/** A backup never takes the last room of a disk that the cluster needs: that of its data, its WAL or its archive. */

import { access, constants, lstat, stat, statfs } from "node:fs/promises";
import { join } from "node:path";
import { renderBytes } from "../../base/byte-size.ts";
import { messageOf } from "../../base/message-of.ts";
import { bytesIn } from "../../disk/room.ts";
import { tablespacesOf } from "../../postgres/tablespaces.ts";

const MEGABYTE = 2 ** 20;
const [RESERVE_SHARE, RESERVE_MIN, RESERVE_MAX] = [0.05, 64 * MEGABYTE, 4_096 * MEGABYTE];

/** Why the disk of this directory cannot take so many bytes more, and keep its reserve. Null: it can. */
export async function whyNoRoom(directory: string, bytes: number): Promise<string | null> {
  const { bavail, blocks, bsize } = await statfs(directory);
  // Some storage on the network says nothing of its size.
  if (blocks === 0) return null;
  const reserve = Math.min(RESERVE_MAX, Math.max(RESERVE_MIN, RESERVE_SHARE * blocks * bsize));
  if (bavail * bsize >= bytes + reserve) return null;
  const needed = bytes === 0 ? "" : `the backup takes ${renderBytes(bytes)}, `;
  return `there is not enough free space in ${directory}: ${needed}${renderBytes(bavail * bsize)} are free, and ${renderBytes(reserve)} must stay free for the cluster. Remove old backups, or make that disk larger`;
}

/** @param walDirectory the archive. Null: it may be anywhere. */
export async function mayShareDisk(
  directory: string,
  dataDirectory: string,
  walDirectory: string | null,
): Promise<boolean> {
  if (walDirectory === null) return true;
  const { dev } = await stat(directory);
  const places = [
    dataDirectory,
    join(dataDirectory, "pg_wal"),
    ...tablespacesOf(dataDirectory),
    walDirectory,
  ];
  // One that is not there now may be on any disk.
  for (const place of places) if ((await stat(place).catch(() => ({ dev }))).dev === dev) return true;
  return false;
}

/** What a base backup copies: the data with its tablespaces, and without its WAL. */
export async function bytesToCopy(dataDirectory: string): Promise<number> {
  const wal = join(dataDirectory, "pg_wal");
  let bytes = (await lstat(wal)).isSymbolicLink() ? 0 : -(await bytesIn(wal));
  for (const place of [dataDirectory, ...tablespacesOf(dataDirectory)]) bytes += await bytesIn(place);
  return Math.max(0, bytes);
}

/** @throws {Error} with the reason. */
export async function requireWritable(directory: string): Promise<void> {
  try {
    await access(directory, constants.W_OK | constants.X_OK);
  } catch (error) {
    throw new Error(`PostgreSQL's system user cannot write to ${directory}: ${messageOf(error)}`);
  }
}
