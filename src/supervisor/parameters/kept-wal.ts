/**
 * The file that raises `wal_keep_size` for other members, and the room that there is for their WAL. The file is no part of the settings and
 * their hash, so no step of a failover depends on it. Everything here is asynchronous: a pledge must not wait for it.
 */
import { open, readdir, rename, stat, statfs, truncate } from "node:fs/promises";
import { join } from "node:path";
import type { WalRoom } from "../../cluster/replication/kept-wal.ts";
import type { Parts } from "../parts.ts";

const SEGMENT = /^[0-9A-F]{24}$/;

/** One listing, and no look at each file: there may be tens of thousands. */
export async function walRoomOf(dataDirectory: string): Promise<WalRoom> {
  const directory = join(dataDirectory, "pg_wal");
  const segments = (await readdir(directory)).filter((name) => SEGMENT.test(name)).sort();
  // The oldest may be removed at any moment.
  const newest = segments.at(-1);
  const segmentBytes = newest === undefined ? 0 : (await stat(join(directory, newest))).size;
  const { bsize, blocks, bfree, bavail } = await statfs(directory, { bigint: true });
  return {
    freeBytes: Number(bavail * bsize),
    usedBytes: Number((blocks - bfree) * bsize),
    walBytes: segments.length * segmentBytes,
    isShared: (await stat(directory)).dev === (await stat(dataDirectory)).dev,
  };
}

/** @param megabytes null: as configured. That needs no room on the disk. */
export async function keepWal({ paths, postmaster }: Parts, megabytes: number | null): Promise<void> {
  const file = paths.keptWalFile;
  if (megabytes === null) await truncate(file);
  else {
    const comment = "# Written by guacamole while another member needs more WAL than is configured.";
    await using next = await open(`${file}.next`, "w", 0o600);
    await next.writeFile(`${comment}\nwal_keep_size = '${megabytes}MB'\n`);
    // With half a line after a power cut PostgreSQL would not start.
    await next.sync();
    await rename(`${file}.next`, file);
  }
  postmaster.reload();
}
