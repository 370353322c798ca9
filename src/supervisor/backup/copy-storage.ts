/** Checks and creates the directories in which a copy of a cluster stores its own backups and WAL. */
import { access, constants, mkdir, realpath, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { messageOf } from "../../base/message-of.ts";
import { unlessMissing } from "../../disk/missing.ts";
import { createArchiveMarker, INCOMING_DIRECTORY } from "../../postgres/backup/directory-archive.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";
import { unavailable } from "../socket/refused.ts";

/** @throws {RequestRefused} if `parent` is not writable, or lies in the storage of another cluster. */
export async function prepareCopyStorage({
  parent,
  originals,
  creates,
}: SupervisorRequest<"prepare-copy-storage">): Promise<void> {
  await access(`${parent}/`, constants.W_OK | constants.X_OK).catch((error: unknown) => {
    throw unavailable(
      `PostgreSQL's system user cannot write to ${parent} (${messageOf(error)}). Make that directory, or mount its disk`,
    );
  });
  const occupied = await enclosingStorageOf(parent, originals);
  if (occupied !== null)
    throw unavailable(
      `The copy's backups cannot go into ${parent}, because ${occupied} holds the backups or the WAL archive of another cluster. Name a directory outside it`,
    );
  if (creates?.kind !== "pg_basebackup" || creates.walDirectory === null) return;
  for (const directory of [dirname(creates.directory), creates.directory, creates.walDirectory])
    await mkdir(directory, { mode: 0o750 });
  createArchiveMarker(creates.walDirectory);
}

/**
 * Returns `path` or the directory above it that is one of `originals`, or is any WAL archive. Directories are
 * compared by device and inode, because links and mounts give them several names.
 */
async function enclosingStorageOf(path: string, originals: readonly string[]): Promise<string | null> {
  const originalIds = await Promise.all(originals.map(fileIdOf));
  for (let directory = await realpath(path); ; directory = dirname(directory)) {
    const isArchive = (await fileIdOf(join(directory, INCOMING_DIRECTORY))) !== null;
    if (isArchive || originalIds.includes(await fileIdOf(directory))) return directory;
    if (directory === "/") return null;
  }
}

/** Returns null if the file does not exist. */
async function fileIdOf(path: string): Promise<string | null> {
  const stats = await unlessMissing(stat(path, { bigint: true }));
  return stats == null ? null : `${stats.dev}:${stats.ino}`;
}
