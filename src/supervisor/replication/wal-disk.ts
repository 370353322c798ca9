/**
 * Chooses where new data keeps its WAL. Data that is not on the host's WAL disk yet gets a directory there
 * whose name was never used. So no WAL on that disk is overwritten or renamed, whoever it belongs to, and no
 * link of other data leads to the new WAL.
 */
import { randomUUID } from "node:crypto";
import { existsSync, lstatSync, readdirSync, readlinkSync, realpathSync, statfsSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { removeDurably, writeDurably } from "../../disk/durable-file.ts";
import { isWritable } from "../../disk/may-access.ts";
import { liesIn, whyNotMounted } from "../../disk/mount-point.ts";
import { readJson } from "../json-file.ts";
import type { StatePaths } from "../state-directory.ts";
import { EXTRA_WAL_BYTES } from "./clone-space.ts";
import { hasWalLink, mayBeRenamed, separateWalOf } from "./separate-wal.ts";

/** Matches the path of a WAL directory that `chooseWalDirectory` has named. */
export const CHOSEN_WAL_DIRECTORY = /\/wal-[0-9a-f]{8}$/;

/**
 * Returns the `walDirectory` for `swapData`, or null if the WAL belongs inside the data directory.
 * @param configuredDisk the setting `[postgres] wal-disk`. Without it, the WAL stays on the disk on which it
 * is, or on which it was before the data directory was emptied.
 */
export function chooseWalDirectory(
  { dataDirectory, walDiskFile }: StatePaths,
  configuredDisk: string | undefined,
): Result<string | null, string> {
  if (configuredDisk !== undefined)
    return hasWalOn(configuredDisk, dataDirectory)
      ? separateWalOf(dataDirectory)
      : newWalDirectoryOn(configuredDisk, dataDirectory);
  if (hasWalEntry(dataDirectory)) return separateWalOf(dataDirectory);
  const formerWal = readJson(walDiskFile);
  if (!formerWal.ok) return formerWal;
  if (typeof formerWal.value !== "string") return ok(null);
  // The former WAL stays, and a data directory is often emptied because that WAL has filled its disk.
  return newWalDirectoryOn(dirname(formerWal.value), dataDirectory, bytesOfFilesIn(formerWal.value));
}

/** @param walBytes how much WAL the disk must have room for, besides what a copy brings. */
function newWalDirectoryOn(disk: string, dataDirectory: string, walBytes = 0): Result<string, string> {
  const problem = whyWalDiskUnusable(disk, dataDirectory) ?? whyNoRoomOn(disk, walBytes + EXTRA_WAL_BYTES);
  if (problem !== null) return err(`the WAL disk cannot be used: ${problem}`);
  return ok(join(realpathSync(disk), `wal-${randomUUID().slice(0, 8)}`));
}

function whyNoRoomOn(disk: string, neededBytes: number): string | null {
  const { bavail, bsize } = statfsSync(disk);
  const [free, needed] = [bavail * bsize, neededBytes].map((bytes) => Math.floor(bytes / 2 ** 20));
  return bavail * bsize < neededBytes ? `${disk} has ${free} MB free, and needs ${needed} MB` : null;
}

function bytesOfFilesIn(directory: string): number {
  const names = isWritable(directory) ? readdirSync(directory) : [];
  return names.reduce((bytes, name) => bytes + lstatSync(join(directory, name)).size, 0);
}

export function whyWalDiskUnusable(disk: string, dataDirectory: string): string | null {
  if (!existsSync(disk)) return `${disk} does not exist, or cannot be reached`;
  const realDisk = realpathSync(disk);
  if (existsSync(dataDirectory) && liesIn(realDisk, realpathSync(dataDirectory)))
    return `${disk} is inside the data directory`;
  // The owner of that WAL would take this member's WAL along when it replaces its directory.
  if (existsSync(join(disk, "archive_status")) && mayBeRenamed(realDisk))
    return `${disk} is itself a WAL directory, so name the directory above it`;
  return whyNotMounted([disk, realDisk]) ?? (isWritable(disk) ? null : `${disk} is not writable`);
}

export function hasWalOn(disk: string, dataDirectory: string): boolean {
  const link = join(dataDirectory, "pg_wal");
  if (!hasWalLink(dataDirectory) || !existsSync(link) || !existsSync(disk)) return false;
  return liesIn(realpathSync(link), realpathSync(disk));
}

function hasWalEntry(dataDirectory: string): boolean {
  return lstatSync(join(dataDirectory, "pg_wal"), { throwIfNoEntry: false }) !== undefined;
}

/**
 * Records the directory to which `pg_wal` links, because the link is lost if the data directory is emptied. An
 * error is only logged, because a full disk must not keep PostgreSQL from starting.
 */
export function recordWalDisk({ dataDirectory, walDiskFile }: StatePaths, log: Log): void {
  try {
    const [wal, recorded] = [separateWalOf(dataDirectory), readJson(walDiskFile)];
    if (!wal.ok || !hasWalEntry(dataDirectory)) return;
    if (recorded.ok && recorded.value === wal.value) return;
    if (wal.value === null) removeDurably(walDiskFile);
    else writeDurably(walDiskFile, `${JSON.stringify(wal.value)}\n`);
  } catch (error) {
    log.warn("supervisor.wal-disk.not-noted", { why: messageOf(error) });
  }
}

/**
 * Returns the directory on the WAL disk that was made for the unfinished data in `workDirectory`, or null.
 * Only the link still knows its name.
 * @param suffix what the work appends to the chosen name.
 */
export function unfinishedWalOf(workDirectory: string, suffix: string): string | null {
  const target = hasWalLink(workDirectory) ? readlinkSync(join(workDirectory, "pg_wal")) : "";
  const chosen = target.slice(0, target.length - suffix.length);
  return target.endsWith(suffix) && CHOSEN_WAL_DIRECTORY.test(chosen) ? target : null;
}
