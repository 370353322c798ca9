/** Files that exist completely or not at all, whatever happens during the write. */
import {
  closeSync,
  existsSync,
  fchmodSync,
  fchownSync,
  fsyncSync,
  ftruncateSync,
  openSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { open } from "node:fs/promises";
import { dirname } from "node:path";

/** The contents, or a function that writes them in pieces. */
export type Contents = string | ((write: (bytes: Uint8Array | string) => void) => void);

/**
 * Writes a temporary file, syncs it, renames it, and syncs the directory. After a crash the file has the old contents or the new ones.
 * On return the new contents survive a power failure. On an error the old file stays, and no temporary file is left.
 *
 * A file that root writes gets the owner of the directory. Otherwise a command with sudo could lock the member out of its own files.
 *
 * It is synchronous on purpose: nothing else of this process happens between a check and the write that depends on it.
 */
export function writeDurably(path: string, contents: Contents, mode = 0o600): void {
  const aside = `${path}.new`;
  rmSync(aside, { force: true });
  try {
    const file = openSync(aside, "wx", mode);
    try {
      giveToOwnerOf(dirname(path), file);
      // Whatever the umask is.
      if ((mode & 0o077) !== 0) fchmodSync(file, mode);
      let size = 0;
      const write = (bytes: Uint8Array | string) => {
        size += writeAll(file, bytes, size);
      };
      if (typeof contents === "string") write(contents);
      else contents(write);
      fsyncSync(file);
    } finally {
      closeSync(file);
    }
    renameSync(aside, path);
  } catch (error) {
    rmSync(aside, { force: true });
    throw error;
  }
  syncDirectory(dirname(path));
}

const BLOCK_BYTES = 4096;

/**
 * Like `writeDurably`, but into space that `reserveRoom` has reserved, so it works on a full disk. The old file's space is then
 * reserved for the next contents.
 */
export function writeReserved(path: string, contents: string, mode: number): void {
  const reserve = reserveOf(path);
  if (!existsSync(reserve)) {
    writeDurably(path, contents, mode);
    return;
  }
  const file = openSync(reserve, "r+");
  try {
    ftruncateSync(file, writeAll(file, contents, 0));
    fsyncSync(file);
  } finally {
    closeSync(file);
  }
  renameSync(reserve, path);
  syncDirectory(dirname(path));
}

/** Reserves space for the next contents of `path`, if there is any. It is not synced, because it holds nothing. */
export function reserveRoom(path: string, bytes: number, mode: number): void {
  const room = Buffer.alloc(Math.ceil((bytes + 1) / BLOCK_BYTES) * BLOCK_BYTES);
  const reserve = reserveOf(path);
  if ((statSync(reserve, { throwIfNoEntry: false })?.size ?? 0) >= room.length) return;
  try {
    writeFileSync(reserve, room, { mode });
  } catch (error) {
    // If there is no space now, the next write tries again. It still has the space of the old file.
    if (!(error instanceof Error && "code" in error && error.code === "ENOSPC")) throw error;
  }
}

function reserveOf(path: string): string {
  return `${path}.reserve`;
}

/**
 * Replaces a file atomically for its readers. It is not synced, so use it only for files that are written again after a crash of the
 * machine.
 */
export function writeWhole(path: string, contents: string, mode: number): void {
  writeFileSync(`${path}.new`, contents, { mode });
  renameSync(`${path}.new`, path);
}

/**
 * As `writeWhole`, and syncs beside the caller's next steps. A power failure before that leaves the old contents, the new ones, or a damaged file.
 *
 * @throws errors of the write. Those of the sync reject.
 */
export function writeThenSync(path: string, contents: string): Promise<void> {
  writeWhole(path, contents, 0o600);
  return syncPath(path).then(() => syncPath(dirname(path)));
}

/** Removes a file durably. It may be missing. */
export function removeDurably(path: string): void {
  rmSync(path, { force: true });
  syncDirectory(dirname(path));
}

/** Renames a file within one file system. On return the new name survives a power failure. */
export function renameDurably(from: string, to: string): void {
  renameSync(from, to);
  syncDirectory(dirname(to));
  if (dirname(from) !== dirname(to)) syncDirectory(dirname(from));
}

/** Makes a file or a directory survive a power failure, without holding up this process. */
export async function syncPath(path: string): Promise<void> {
  await using opened = await open(path, "r");
  await opened.sync();
}

/** Makes renamed, created and removed files of a directory survive a power failure. */
export function syncDirectory(path: string): void {
  const directory = openSync(path, "r");
  try {
    fsyncSync(directory);
  } finally {
    closeSync(directory);
  }
}

function giveToOwnerOf(directory: string, file: number): void {
  if (process.getuid?.() !== 0) return;
  const { uid, gid } = statSync(directory);
  fchownSync(file, uid, gid);
}

/** @returns the number of bytes that were written at `position`. */
function writeAll(file: number, contents: Uint8Array | string, position: number): number {
  const bytes = typeof contents === "string" ? Buffer.from(contents) : contents;
  let written = 0;
  while (written < bytes.byteLength)
    written += writeSync(file, bytes, written, bytes.byteLength - written, position + written);
  return written;
}
