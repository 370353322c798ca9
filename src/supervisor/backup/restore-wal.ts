/**
 * Moves the WAL of a recovered backup to the member's separate WAL disk, if it has one. During the recovery
 * the WAL is inside the copy.
 */
import { existsSync, statSync, symlinkSync } from "node:fs";
import { readdir, rm } from "node:fs/promises";
import { dirname, extname, join } from "node:path";
import { messageOf } from "../../base/message-of.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { freeBytesIn, usedBytesIn } from "../../disk/disk-space.ts";
import { syncPath } from "../../disk/durable-file.ts";
import { runProgram, runShortProgram } from "../../system/program.ts";
import type { SupervisorComponents } from "../components.ts";
import { jobProgramOptions } from "../process/leftover-program.ts";
import { separateWalOf } from "../replication/separate-wal.ts";
import { chooseWalDirectory } from "../replication/wal-disk.ts";

const MEGABYTE = 2 ** 20;

/**
 * Moves the copy's `pg_wal` to the WAL disk, and links to it.
 * @returns the `walDirectory` for `swapData`, or null if the member has no WAL disk. An error gives the
 * reason why the WAL stays inside the copy, which does not fail the restore.
 */
export async function moveWalToWalDisk(
  parts: SupervisorComponents,
  walDisk: string | undefined,
  signal: AbortSignal,
): Promise<Result<string | null, string>> {
  const { restoreDirectory, restoreProgramFile } = parts.paths;
  const separateWal = chooseWalDirectory(parts.paths, walDisk);
  if (!separateWal.ok || separateWal.value === null) return separateWal;
  const walDirectory = separateWal.value;
  const [walInCopy, walOnWalDisk] = [
    join(restoreDirectory, "pg_wal"),
    walDirectory + extname(restoreDirectory),
  ];
  await rm(walOnWalDisk, { recursive: true, force: true });
  try {
    // The old WAL stays on that disk until `restore forget`, and the new primary's WAL grows to its usual
    // size next to it.
    const neededBytes = (await usedBytesIn(walInCopy)) + (await usualWalBytes(parts));
    if ((await freeBytesIn(dirname(walOnWalDisk))) < neededBytes)
      throw new Error(`${dirname(walOnWalDisk)} has less than ${Math.ceil(neededBytes / MEGABYTE)} MB free`);
    const copied = await runProgram({
      command: ["cp", "-a", "--", walInCopy, walOnWalDisk],
      ...jobProgramOptions(restoreProgramFile, signal, parts.log),
    });
    if (!copied.ok) throw new Error(copied.error.message);
    for (const name of [...(await readdir(walOnWalDisk, { recursive: true })), ".", ".."])
      await syncPath(join(walOnWalDisk, name));
  } catch (error) {
    await rm(walOnWalDisk, { recursive: true, force: true });
    signal.throwIfAborted();
    return err(messageOf(error));
  }
  await rm(walInCopy, { recursive: true });
  symlinkSync(walOnWalDisk, walInCopy);
  await syncPath(restoreDirectory);
  return ok(walDirectory);
}

/**
 * Returns the current size of the member's WAL, or the size that its settings let PostgreSQL retain,
 * whichever is larger.
 */
async function usualWalBytes({ paths, installation, configuration }: SupervisorComponents): Promise<number> {
  // A host without data has no WAL, and no settings for PostgreSQL to read.
  if (!existsSync(join(paths.dataDirectory, "pg_wal"))) return 0;
  let megabytes = 0;
  // `wal_keep_size` is ignored while it is raised for other members, because that value does not apply to the
  // restored data.
  const isWalKeepSizeRaised = (statSync(paths.keptWalFile, { throwIfNoEntry: false })?.size ?? 0) > 0;
  for (const name of isWalKeepSizeRaised ? ["max_wal_size"] : ["wal_keep_size", "max_wal_size"]) {
    const result = await runShortProgram([
      join(installation.binDirectory, "postgres"),
      ...configuration.commandLine(),
      "-C",
      name,
    ]);
    if (!result.ok) throw new Error(result.error.message);
    megabytes += Number(result.value.stdout);
  }
  return Math.max(megabytes * MEGABYTE, await usedBytesIn(join(paths.dataDirectory, "pg_wal")));
}

/**
 * Returns the directory on the WAL disk that has the same suffix as `directory`, and so holds its WAL.
 * Returns null if there is none.
 */
export function siblingWalDirectoryOf(dataDirectory: string, directory: string): string | null {
  const wal = separateWalOf(dataDirectory);
  const sibling = wal.ok && wal.value !== null ? wal.value + extname(directory) : null;
  return sibling !== null && existsSync(sibling) ? sibling : null;
}
