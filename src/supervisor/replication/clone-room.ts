import { realpathSync } from "node:fs";
import { lstat, readdir, rm, stat, statfs } from "node:fs/promises";
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { within } from "../../base/within.ts";
import type { Upstream } from "../../cluster/managed-settings.ts";
import { MARKER } from "../../postgres/data-conventions.ts";
import { removeTablespaces, tablespacesOf } from "../../postgres/tablespaces.ts";
import { removeSeparateWal } from "./separate-wal.ts";

/** A copy is a little larger than the original, because it includes WAL. */
const WAL_BYTES = 128 * 1024 * 1024;
const MEGABYTE = 1024 * 1024;
const CONNECT_MS_MAX = 3_000;
/** The files that identify the directory as guacamole's. */
const KEPT: ReadonlySet<string> = new Set(["PG_VERSION", MARKER]);

/**
 * Whether there is space for a second copy of a data directory beside it, judged by its present size: on each disk with a part of it.
 *
 * @returns null if there is, otherwise a sentence with both sizes.
 */
export async function whyNoRoomBeside(dataDirectory: string): Promise<string | null> {
  const wal = join(dataDirectory, "pg_wal");
  const isSeparate = (await lstat(wal)).isSymbolicLink();
  const walPlace = realpathSync(isSeparate ? wal : dataDirectory);
  const disks = new Map<number, { readonly place: string; readonly bytes: number }>();
  for (const place of new Set([realpathSync(dataDirectory), walPlace, ...tablespacesOf(dataDirectory)])) {
    const { dev } = await stat(place);
    const known = disks.get(dev) ?? { place, bytes: 0 };
    const bytes = (await bytesIn(place)) + (place === walPlace ? WAL_BYTES : 0);
    disks.set(dev, { ...known, bytes: known.bytes + bytes });
  }
  for (const { place, bytes } of disks.values()) {
    const { bavail, bsize } = await statfs(place);
    if (bavail * bsize >= bytes) continue;
    const megabytes = (count: number) => `${Math.ceil(count / MEGABYTE)} MB`;
    return `a second copy beside ${place} takes some ${megabytes(bytes)}, and ${megabytes(bavail * bsize)} are free`;
  }
  return null;
}

/** Whether a server can be copied: nothing is removed for a clone that cannot even start. */
export async function isReachable({ host, port }: Upstream, clock: Clock): Promise<boolean> {
  const connecting = Bun.connect({
    hostname: host,
    port,
    socket: { open: (socket) => void socket.end(), data() {} },
  });
  try {
    await within(connecting, CONNECT_MS_MAX, { clock, what: `${host}:${port}` });
    return true;
  } catch {
    // Whatever the reason, there is nothing to copy from now.
    return false;
  }
}

/**
 * Removes the data on all its disks, but not the files that identify the directory.
 *
 * @param other the other data directory of this member. Its WAL and tablespaces stay, even if both directories have links to them.
 */
export async function removeData(dataDirectory: string, other: string): Promise<void> {
  // The links to these are removed last, so that an interrupted removal can continue.
  await removeTablespaces(dataDirectory, [other]);
  await removeSeparateWal(dataDirectory, other);
  const names = (await readdir(dataDirectory)).filter((name) => !KEPT.has(name));
  for (const name of names) await rm(join(dataDirectory, name), { recursive: true, force: true });
}

/** What the files in a directory take on their disk. */
export async function bytesIn(directory: string): Promise<number> {
  let bytes = 0;
  for (const entry of await readdir(directory, { withFileTypes: true })) {
    const path = join(directory, entry.name);
    try {
      bytes += entry.isDirectory() ? await bytesIn(path) : (await lstat(path)).blocks * 512;
    } catch (error) {
      // A server that runs removes files meanwhile.
      if (!(error instanceof Error && "code" in error && error.code === "ENOENT")) throw error;
    }
  }
  return bytes;
}
