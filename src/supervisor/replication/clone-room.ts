import { realpathSync } from "node:fs";
import { lstat, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { within } from "../../base/within.ts";
import type { Upstream } from "../../cluster/managed-settings.ts";
import { bytesIn, firstLack, type Need } from "../../disk/room.ts";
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
  const needs: Need[] = [];
  for (const place of new Set([realpathSync(dataDirectory), walPlace, ...tablespacesOf(dataDirectory)]))
    needs.push({ place, bytes: (await bytesIn(place)) + (place === walPlace ? WAL_BYTES : 0) });
  const lack = await firstLack(needs);
  if (lack === null) return null;
  const megabytes = (count: number) => `${Math.ceil(count / MEGABYTE)} MB`;
  return `a new clone next to ${lack.place} needs about ${megabytes(lack.bytes)}, but only ${megabytes(lack.freeBytes)} are free`;
}

/** Whether a server can be copied: nothing is removed for a clone that cannot even start. */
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
