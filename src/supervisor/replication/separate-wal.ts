/** A separate WAL directory (`initdb --waldir`): `pg_wal` is a link to it, usually on another disk. `swap-data.ts` keeps it there. */
import { accessSync, constants, existsSync, lstatSync, readdirSync, realpathSync } from "node:fs";
import { rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { isMountPoint } from "../../disk/mount-point.ts";
import { ASIDE } from "../../postgres/wal/spare-segments.ts";
import { PROBE_FILE } from "../status/disk-probe.ts";

/** The WAL directory of replaced data. */
const REPLACED = /\.(?:aside|before-restore)$/;

/**
 * The WAL directory for a clone, if the present one is outside the data directory. Null: it is inside. The clone's replaces the present
 * one if that can be renamed. If it is a mount point, or its parent is not writable, the clone's is a directory inside it.
 */
export function separateWalOf(dataDirectory: string): Result<string | null, string> {
  const link = join(dataDirectory, "pg_wal");
  if (!hasWalLink(dataDirectory)) return ok(null);
  try {
    const directory = realpathSync(link);
    const mayBeRenamed = !isMountPoint(directory) && isWritable(dirname(directory));
    return ok(mayBeRenamed ? directory : join(directory, "wal"));
  } catch (error) {
    return err(messageOf(error));
  }
}

/** As `separateWalOf`. Null also if that disk is not there: then the new data has its WAL inside. */
export function keptWalOf(dataDirectory: string, log: Log): string | null {
  const wal = separateWalOf(dataDirectory);
  if (wal.ok) return wal.value;
  log.warn("supervisor.wal-directory.not-kept", { message: wal.error });
  return null;
}

/** Whether entries can be made and renamed in it. */
export function isWritable(directory: string): boolean {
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

/** PostgreSQL's files in a WAL directory, which may have others. */
const WAL_FILE =
  /^([0-9A-F]{24}(\.partial|\.[0-9A-F]{8}\.backup)?|[0-9A-F]{8}\.history|archive_status|summaries|xlogtemp\.\d+)$/;

/** Removes the WAL of a data directory if it is outside, unless the data directory `other` has its WAL there. */
export async function removeSeparateWal(dataDirectory: string, other: string): Promise<void> {
  const link = join(dataDirectory, "pg_wal");
  if (!hasWalLink(dataDirectory) || !existsSync(link)) return;
  const directory = realpathSync(link);
  const otherLink = join(other, "pg_wal");
  if (existsSync(otherLink) && realpathSync(otherLink) === directory) return;
  for (const name of readdirSync(directory))
    if (WAL_FILE.test(name) || name.startsWith(ASIDE) || name === PROBE_FILE)
      await rm(join(directory, name), { recursive: true, force: true });
  if (REPLACED.test(directory)) await rm(directory, { recursive: true, force: true });
}

/** Also if the link leads nowhere. */
export function hasWalLink(dataDirectory: string): boolean {
  return lstatSync(join(dataDirectory, "pg_wal"), { throwIfNoEntry: false })?.isSymbolicLink() === true;
}
