/**
 * Supports a separate WAL directory (`initdb --waldir`): `pg_wal` is a link to it, usually on another disk. A clone is a new data
 * directory. Its WAL directory is created beside the old one, on the same disk, and both are swapped together with the data.
 */

import {
  accessSync,
  constants,
  existsSync,
  lstatSync,
  readdirSync,
  readlinkSync,
  realpathSync,
  renameSync,
  rmSync,
  symlinkSync,
} from "node:fs";
import { rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { messageOf } from "../../base/message-of.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { renameDurably, syncDirectory } from "../../disk/durable-file.ts";
import { isMountPoint } from "../../disk/mount-point.ts";
import { PROBE_FILE } from "../status/disk-probe.ts";

const ASIDE = ".aside";

/**
 * The WAL directory for a clone, if the present one is outside the data directory. Null: it is inside. The clone's replaces the present
 * one if that can be renamed. If it is a mount point, or its parent is not writable, the clone's is a directory inside it.
 */
export function separateWalOf(dataDirectory: string): Result<string | null, string> {
  const link = join(dataDirectory, "pg_wal");
  if (!isLink(link)) return ok(null);
  try {
    const directory = realpathSync(link);
    const mayBeRenamed = !isMountPoint(directory) && isWritable(dirname(directory));
    return ok(mayBeRenamed ? directory : join(directory, "wal"));
  } catch (error) {
    return err(messageOf(error));
  }
}

function isWritable(directory: string): boolean {
  try {
    accessSync(directory, constants.W_OK | constants.X_OK);
    return true;
  } catch {
    // Nothing can be renamed there, whatever the reason.
    return false;
  }
}

/** The WAL directory of an incomplete clone. */
export function walWorkDirectory(walDirectory: string): string {
  return `${walDirectory}.clone-tmp`;
}

/** Removes what an interrupted clone has left beside the WAL directory. */
export function removeWalWork(dataDirectory: string): void {
  const wal = separateWalOf(dataDirectory);
  if (wal.ok && wal.value !== null) rmSync(walWorkDirectory(wal.value), { recursive: true, force: true });
}

/**
 * After the data directories were swapped, the new WAL directory gets the old one's path. After a crash it continues where it stopped.
 */
export function putWalInPlace(
  walDirectory: string,
  dataDirectory: string,
  asideDirectory: string,
  work = walWorkDirectory(walDirectory),
): void {
  const aside = `${walDirectory}${ASIDE}`;
  if (existsSync(work)) {
    if (existsSync(walDirectory)) {
      rmSync(aside, { recursive: true, force: true });
      renameDurably(walDirectory, aside);
    }
    renameDurably(work, walDirectory);
  }
  linkWal(dataDirectory, walDirectory);
  if (!existsSync(aside)) return;
  if (isLink(join(asideDirectory, "pg_wal"))) linkWal(asideDirectory, aside);
  // What was in it had to make room.
  else if (readdirSync(aside).length === 0) rmSync(aside, { recursive: true });
}

/** PostgreSQL's files in a WAL directory, which may have others. */
const WAL_FILE =
  /^([0-9A-F]{24}(\.partial|\.[0-9A-F]{8}\.backup)?|[0-9A-F]{8}\.history|archive_status|summaries|xlogtemp\.\d+)$/;

/** Removes the WAL of a data directory if it is outside, unless the data directory `other` has its WAL there. */
export async function removeSeparateWal(dataDirectory: string, other: string): Promise<void> {
  const link = join(dataDirectory, "pg_wal");
  if (!isLink(link) || !existsSync(link)) return;
  const directory = realpathSync(link);
  const otherLink = join(other, "pg_wal");
  if (existsSync(otherLink) && realpathSync(otherLink) === directory) return;
  for (const name of readdirSync(directory))
    if (WAL_FILE.test(name) || name === PROBE_FILE)
      await rm(join(directory, name), { recursive: true, force: true });
  if (directory.endsWith(ASIDE)) await rm(directory, { recursive: true, force: true });
}

function linkWal(dataDirectory: string, walDirectory: string): void {
  const link = join(dataDirectory, "pg_wal");
  if (readlinkSync(link) === walDirectory) return;
  rmSync(`${link}.new`, { force: true });
  symlinkSync(walDirectory, `${link}.new`);
  renameSync(`${link}.new`, link);
  syncDirectory(dataDirectory);
}

function isLink(path: string): boolean {
  return lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() === true;
}
