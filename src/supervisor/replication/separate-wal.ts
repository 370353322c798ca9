/**
 * Handles a separate WAL directory (`initdb --waldir`). `pg_wal` is then a symbolic link to that directory,
 * which is usually on another disk. `swap-data.ts` keeps the WAL on that disk when the data is replaced.
 */
import { existsSync, lstatSync, readdirSync, realpathSync } from "node:fs";
import { rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { messageOf } from "../../base/message-of.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { isWritable } from "../../disk/may-access.ts";
import { isMountPoint } from "../../disk/mount-point.ts";
import { MOVED_SPARE_PREFIX } from "../../postgres/wal/spare-segments.ts";
import { PROBE_FILE } from "../status/disk-probe.ts";

/** Matches the name of a WAL directory that belongs to replaced data. */
const REPLACED_WAL_DIRECTORY = /\.(?:aside|before-restore)$/;

/**
 * Returns the WAL directory for a clone, or null if the present WAL is inside the data directory. The clone's
 * WAL directory replaces the present one if that can be renamed. If the present one is a mount point, or its
 * parent is not writable, the clone uses a subdirectory of it.
 */
export function separateWalOf(dataDirectory: string): Result<string | null, string> {
  const link = join(dataDirectory, "pg_wal");
  if (!hasWalLink(dataDirectory)) return ok(null);
  try {
    const directory = realpathSync(link);
    return ok(mayBeRenamed(directory) ? directory : join(directory, "wal"));
  } catch (error) {
    return err(messageOf(error));
  }
}

export function mayBeRenamed(directory: string): boolean {
  return !isMountPoint(directory) && isWritable(dirname(directory));
}

/** Returns the WAL directory of an incomplete clone. */
export function walWorkDirectory(walDirectory: string): string {
  return `${walDirectory}.clone-tmp`;
}

/** Matches PostgreSQL's files in a WAL directory. The directory may contain other files too. */
const WAL_FILE =
  /^([0-9A-F]{24}(\.partial|\.[0-9A-F]{8}\.backup)?|[0-9A-F]{8}\.history|archive_status|summaries|xlogtemp\.\d+)$/;

/**
 * Removes the separate WAL of a data directory, unless the data directory `other` has its WAL in the same
 * directory.
 */
export async function removeSeparateWal(dataDirectory: string, other: string): Promise<void> {
  const link = join(dataDirectory, "pg_wal");
  if (!hasWalLink(dataDirectory) || !existsSync(link)) return;
  const directory = realpathSync(link);
  const otherLink = join(other, "pg_wal");
  if (existsSync(otherLink) && realpathSync(otherLink) === directory) return;
  for (const name of readdirSync(directory))
    if (WAL_FILE.test(name) || name.startsWith(MOVED_SPARE_PREFIX) || name === PROBE_FILE)
      await rm(join(directory, name), { recursive: true, force: true });
  if (REPLACED_WAL_DIRECTORY.test(directory)) await rm(directory, { recursive: true, force: true });
}

/** Checks whether `pg_wal` is a symbolic link, even a dangling one. */
export function hasWalLink(dataDirectory: string): boolean {
  return lstatSync(join(dataDirectory, "pg_wal"), { throwIfNoEntry: false })?.isSymbolicLink() === true;
}

/** Returns what to do about a `pg_wal` link that leads nowhere, or null if there is no such link. */
export function adviceForBrokenWalLink(dataDirectory: string): string | null {
  if (existsSync(join(dataDirectory, "pg_wal")) || !hasWalLink(dataDirectory)) return null;
  return `Mount its disk. If that is lost, and another member is the primary, move ${dataDirectory} away and run 'guacamole member reinit NAME'.`;
}
