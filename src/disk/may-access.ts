import { accessSync, constants } from "node:fs";

/**
 * Checks whether this user may access a path in a mode such as `constants.W_OK`. The answer is false
 * whatever denies the access: a missing path, its permissions or a read-only mount.
 */
export function mayAccess(path: string, mode: number): boolean {
  try {
    accessSync(path, mode);
    return true;
  } catch {
    return false;
  }
}

/** Checks whether entries can be created and renamed in a directory. */
export function isWritable(directory: string): boolean {
  return mayAccess(directory, constants.W_OK | constants.X_OK);
}
