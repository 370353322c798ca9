/** A mount point without its disk looks like any directory. So each host notes the mount on which it has made its last backup. */
import { realpath } from "node:fs/promises";
import { writeDurably } from "../../disk/durable-file.ts";
import { mountPointOf } from "../../disk/mount-point.ts";
import { readJson } from "../json-file.ts";

interface Noted {
  readonly directory: string;
  readonly mountPoint: string;
}

/** @throws {Error} if the directory was on a disk that is not mounted now. */
export async function requireMounted(file: string, directory: string): Promise<void> {
  const place = await realpath(directory);
  const now: Noted = { directory: place, mountPoint: mountPointOf(place) };
  const read = readJson(file);
  if (!read.ok) throw new Error(`${read.error}. Remove it if ${directory} is on the right disk`);
  const before = read.value as Noted | null;
  if (before?.directory === place && now.mountPoint.length < before.mountPoint.length)
    throw new Error(
      `${before.mountPoint} is not mounted, and the last backup went there. Mount it, or remove ${file} if backups are to go to the disk below`,
    );
  writeDurably(file, `${JSON.stringify(now)}\n`);
}
