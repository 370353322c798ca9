/** What files take on their disks, and what is free there. */
import { lstat, readdir, stat, statfs } from "node:fs/promises";
import { join } from "node:path";
import { isMissing } from "./missing.ts";

/** So many bytes are to be written in this directory. */
export interface Need {
  readonly place: string;
  readonly bytes: number;
}

/** What the files in a directory take on their disk. */
export async function bytesIn(directory: string): Promise<number> {
  let bytes = 0;
  for (const entry of await readdir(directory, { withFileTypes: true })) {
    // At the top of a file system, and only root may read it.
    if (entry.name === "lost+found") continue;
    const path = join(directory, entry.name);
    try {
      bytes += entry.isDirectory() ? await bytesIn(path) : (await lstat(path)).blocks * 512;
    } catch (error) {
      // A server that runs removes files meanwhile.
      if (!isMissing(error)) throw error;
    }
  }
  return bytes;
}

/** For a user other than root. */
export async function freeBytesIn(directory: string): Promise<number> {
  const { bavail, bsize } = await statfs(directory);
  return bavail * bsize;
}

/** The first disk without room for the sum of its needs, named by the first of their places. Null: each has room. */
export async function firstLack(
  needs: readonly Need[],
): Promise<(Need & { readonly freeBytes: number }) | null> {
  const disks = new Map<number, Need>();
  for (const { place, bytes } of needs) {
    const { dev } = await stat(place);
    const known = disks.get(dev) ?? { place, bytes: 0 };
    disks.set(dev, { ...known, bytes: known.bytes + bytes });
  }
  for (const need of disks.values()) {
    const freeBytes = await freeBytesIn(need.place);
    if (freeBytes < need.bytes) return { ...need, freeBytes };
  }
  return null;
}
