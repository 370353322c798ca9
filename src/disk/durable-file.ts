/** Writes, renames and removes files atomically, and in most functions also durably. */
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

/** A file's contents, or a function that writes the contents in pieces. */
export type Contents = string | ((write: (bytes: Uint8Array | string) => void) => void);

/**
 * Writes a temporary file, syncs it, renames it, and syncs the directory. After a crash the file has the old
 * contents or the new ones. On return the new contents survive a power failure. If writing or renaming fails,
 * the old file stays, and no temporary file remains.
 *
 * A file that root writes gets the owner of the directory. Otherwise a command with sudo could lock the
 * member out of its files.
 *
 * The function is synchronous on purpose: no other code of this thread runs between a check and the write
 * that depends on the check.
 */
export function writeDurably(path: string, contents: Contents, mode = 0o600): void {
  const temporaryPath = `${path}.new`;
  rmSync(temporaryPath, { force: true });
  try {
    const file = openSync(temporaryPath, "wx", mode);
    try {
      chownToOwnerOf(dirname(path), file);
      // The umask may have cleared the permissions of group and others, so the mode is set explicitly.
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
    renameSync(temporaryPath, path);
  } catch (error) {
    rmSync(temporaryPath, { force: true });
    throw error;
  }
  syncDirectory(dirname(path));
}

const BLOCK_BYTES = 4096;

/**
 * Like `writeDurably`, but writes into the space that `reserveSpace` has reserved, so it works on a full
 * disk. The old file's space is freed, and the caller can reserve it for the next write.
 */
export function writeIntoReservedSpace(path: string, contents: string, mode: number): void {
  const reservePath = reservePathOf(path);
  if (!existsSync(reservePath)) {
    writeDurably(path, contents, mode);
    return;
  }
  const file = openSync(reservePath, "r+");
  try {
    ftruncateSync(file, writeAll(file, contents, 0));
    fsyncSync(file);
  } finally {
    closeSync(file);
  }
  renameSync(reservePath, path);
  syncDirectory(dirname(path));
}

/**
 * Reserves disk space for the next `writeIntoReservedSpace` of `path`, unless the disk is full. The reserve file is
 * not synced, because it holds no data.
 */
export function reserveSpace(path: string, bytes: number, mode: number): void {
  const zeros = Buffer.alloc(Math.ceil((bytes + 1) / BLOCK_BYTES) * BLOCK_BYTES);
  const reservePath = reservePathOf(path);
  if ((statSync(reservePath, { throwIfNoEntry: false })?.size ?? 0) >= zeros.length) return;
  try {
    writeFileSync(reservePath, zeros, { mode });
  } catch (error) {
    // A full disk is no error here. The caller tries again after its next write, which frees the space of the
    // old file.
    if (!(error instanceof Error && "code" in error && error.code === "ENOSPC")) throw error;
  }
}

function reservePathOf(path: string): string {
  return `${path}.reserve`;
}

/**
 * Replaces a file atomically for its readers. The file is not synced, so use this only for files that are
 * written again after a crash of the machine.
 */
export function writeAtomically(path: string, contents: string, mode: number): void {
  writeFileSync(`${path}.new`, contents, { mode });
  renameSync(`${path}.new`, path);
}

/**
 * Like `writeAtomically`, and then syncs the file in the background while the caller continues. A power
 * failure before the sync leaves the old contents, the new ones, or a damaged file.
 *
 * @throws errors of the write, synchronously. Errors of the sync reject the returned promise.
 */
export function writeThenSync(path: string, contents: string): Promise<void> {
  writeAtomically(path, contents, 0o600);
  return syncPath(path).then(() => syncPath(dirname(path)));
}

/** Removes a file durably. A missing file is no error. */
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

/** Syncs a file or a directory so that it survives a power failure, without blocking this thread. */
export async function syncPath(path: string): Promise<void> {
  await using opened = await open(path, "r");
  await opened.sync();
}

/** Syncs a directory, so that the creation, renaming and removal of its files survive a power failure. */
export function syncDirectory(path: string): void {
  const directory = openSync(path, "r");
  try {
    fsyncSync(directory);
  } finally {
    closeSync(directory);
  }
}

function chownToOwnerOf(directory: string, file: number): void {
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
