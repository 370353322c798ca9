/** Measures the disk space that files use, and the free space of their disks. */
import { lstat, readdir, stat, statfs } from "node:fs/promises";
import { join } from "node:path";
import { isMissingFileError } from "./missing.ts";

/** The number of bytes that will be written in the directory `place`. */
export interface SpaceNeed {
  readonly place: string;
  readonly bytes: number;
}

/** Returns the disk space that the files in a directory and its subdirectories use. */
export async function usedBytesIn(directory: string): Promise<number> {
  let bytes = 0;
  for (const entry of await readdir(directory, { withFileTypes: true })) {
    // `lost+found` is at the root of a file system, and only root may read it.
    if (entry.name === "lost+found") continue;
    const path = join(directory, entry.name);
    try {
      bytes += entry.isDirectory() ? await usedBytesIn(path) : (await lstat(path)).blocks * 512;
    } catch (error) {
      // A running server may remove files during the scan.
      if (!isMissingFileError(error)) throw error;
    }
  }
  return bytes;
}

/** Returns the free space that is available to a user other than root. */
export async function freeBytesIn(directory: string): Promise<number> {
  const { bavail, bsize } = await statfs(directory);
  return bavail * bsize;
}

/**
 * Sums up the needs for each disk, and returns the first disk with too little free space, identified by the
 * first of its directories in `needs`. Returns null if every disk has enough free space.
 */
export async function firstSpaceShortage(
  needs: readonly SpaceNeed[],
): Promise<(SpaceNeed & { readonly freeBytes: number }) | null> {
  const disks = new Map<number, SpaceNeed>();
  for (const { place: directory, bytes } of needs) {
    const { dev } = await stat(directory);
    const needSoFar = disks.get(dev) ?? { place: directory, bytes: 0 };
    disks.set(dev, { ...needSoFar, bytes: needSoFar.bytes + bytes });
  }
  for (const need of disks.values()) {
    const freeBytes = await freeBytesIn(need.place);
    if (freeBytes < need.bytes) return { ...need, freeBytes };
  }
  return null;
}
