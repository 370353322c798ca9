/**
 * Creates files as root for another user, in directories where that user can create links. So that a link
 * cannot redirect root, a file or directory that is created or changed is opened with `O_NOFOLLOW`, and its
 * owner and mode are set on the open descriptor, never by path.
 */
import { closeSync, constants, fchmodSync, fchownSync, fstatSync, mkdirSync, openSync } from "node:fs";

export interface Owner {
  readonly uid: number;
  readonly gid: number;
}

/**
 * Opens a file for appending, and creates the file if it is missing.
 *
 * @param owner the user who gets the file. If null, the owner is not changed.
 * @throws {Error} if the path is a symbolic link, or the file has further hard links.
 */
export function openOwned(path: string, owner: Owner | null): number {
  const { O_APPEND, O_CREAT, O_NOFOLLOW, O_WRONLY } = constants;
  const file = openNoFollow(path, O_WRONLY | O_APPEND | O_CREAT | O_NOFOLLOW);
  const { nlink } = fstatSync(file);
  if (nlink !== 1) {
    closeSync(file);
    throw new Error(`${path} has other names, too: remove it`);
  }
  if (owner !== null) fchownSync(file, owner.uid, owner.gid);
  return file;
}

/** Creates a directory with an owner and a mode. Missing parents are created, too, but get neither. */
export function createOwnedDirectory(path: string, owner: Owner | null, mode: number): void {
  mkdirSync(path, { recursive: true });
  const directory = openNoFollow(path, constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW);
  try {
    fchmodSync(directory, mode);
    if (owner !== null) fchownSync(directory, owner.uid, owner.gid);
  } finally {
    closeSync(directory);
  }
}

export function ownerOf(directory: string): Owner {
  const opened = openSync(directory, constants.O_RDONLY | constants.O_DIRECTORY);
  try {
    const { uid, gid } = fstatSync(opened);
    return { uid, gid };
  } finally {
    closeSync(opened);
  }
}

function openNoFollow(path: string, flags: number): number {
  try {
    return openSync(path, flags, 0o600);
  } catch (error) {
    const code = error instanceof Error && "code" in error ? error.code : null;
    // `open` reports a symbolic link as `ELOOP`, or as `ENOTDIR` if a directory was expected.
    if (code !== "ELOOP" && code !== "ENOTDIR") throw error;
    throw new Error(`${path} is a symbolic link, and is not followed: remove it`, { cause: error });
  }
}
