/**
 * Checks whether there is disk space for a clone beside the present data, and removes data to free that
 * space.
 */
import { realpathSync } from "node:fs";
import { lstat, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { within } from "../../base/within.ts";
import type { Upstream } from "../../cluster/managed-settings.ts";
import { firstSpaceShortage, type SpaceNeed, usedBytesIn } from "../../disk/disk-space.ts";
import { DATA_MARKER_FILE } from "../../postgres/data-conventions.ts";
import { removeTablespaces, tablespacesOf } from "../../postgres/tablespaces.ts";
import { removeSeparateWal } from "./separate-wal.ts";

/**
 * The extra space for the WAL that a copy includes, which makes the copy a little larger than the original.
 */
export const EXTRA_WAL_BYTES = 128 * 1024 * 1024;
const MEGABYTE = 1024 * 1024;
const CONNECT_MS_MAX = 3_000;
/** The files that identify a data directory as guacamole's. `removeData` does not remove them. */
const IDENTITY_FILES: ReadonlySet<string> = new Set(["PG_VERSION", DATA_MARKER_FILE]);

/**
 * Checks whether a second copy of a data directory fits beside it, judged by its present size. Each disk that
 * holds a part of the data is checked.
 *
 * @returns null if the copy fits, and otherwise a sentence with the needed and the free space.
 */
export async function whyNoSpaceForCopy(dataDirectory: string): Promise<string | null> {
  const wal = join(dataDirectory, "pg_wal");
  const isSeparate = (await lstat(wal)).isSymbolicLink();
  const walLocation = realpathSync(isSeparate ? wal : dataDirectory);
  const needs: SpaceNeed[] = [];
  for (const place of new Set([realpathSync(dataDirectory), walLocation, ...tablespacesOf(dataDirectory)]))
    needs.push({ place, bytes: (await usedBytesIn(place)) + (place === walLocation ? EXTRA_WAL_BYTES : 0) });
  const shortage = await firstSpaceShortage(needs);
  if (shortage === null) return null;
  const megabytes = (count: number) => `${Math.ceil(count / MEGABYTE)} MB`;
  return `a new clone next to ${shortage.place} needs about ${megabytes(shortage.bytes)}, but only ${megabytes(shortage.freeBytes)} are free`;
}

/**
 * Checks whether a server accepts TCP connections, so that no data is removed for a clone that cannot even
 * start.
 */
export async function isReachable(
  { host, port, addresses = [host] }: Upstream,
  clock: Clock,
): Promise<boolean> {
  const socket = { open: (opened: Bun.Socket) => void opened.end(), data() {} };
  const connecting = Promise.any(addresses.map((hostname) => Bun.connect({ hostname, port, socket })));
  try {
    await within(connecting, CONNECT_MS_MAX, { clock, what: `${host}:${port}` });
    return true;
  } catch {
    // Whatever the reason for the failure, the server cannot be copied at present.
    return false;
  }
}

/**
 * Removes a data directory's contents on all its disks, except the files that identify the directory.
 *
 * @param otherDataDirectory the other data directory of this member. Its WAL and tablespaces stay, even if both
 * directories have links to them.
 */
export async function removeData(dataDirectory: string, otherDataDirectory: string): Promise<void> {
  // The tablespaces and the separate WAL are removed before the links to them, so that an interrupted removal
  // can continue.
  await removeTablespaces(dataDirectory, [otherDataDirectory]);
  await removeSeparateWal(dataDirectory, otherDataDirectory);
  const names = (await readdir(dataDirectory)).filter((name) => !IDENTITY_FILES.has(name));
  for (const name of names) await rm(join(dataDirectory, name), { recursive: true, force: true });
}
