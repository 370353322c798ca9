/**
 * Reads files that may be removed at any moment. The functions handle `ENOENT`, because checking for the file
 * first would be a race.
 */
import { statSync } from "node:fs";

/**
 * Checks whether a file exists. Unlike `existsSync`, it does not report an inaccessible file as missing.
 * @throws errors of the file system other than `ENOENT`.
 */
export function isPresent(path: string): boolean {
  return unlessMissingSync(() => statSync(path)) !== null;
}

/** Checks whether the error is `ENOENT`. */
export function isMissingFileError(error: unknown): boolean {
  return error instanceof Error && "code" in error && error.code === "ENOENT";
}

/** Resolves with the result of `reading`, or with null if the file does not exist. */
export function unlessMissing<T>(reading: Promise<T>): Promise<T | null> {
  return reading.catch((error: unknown) => {
    if (isMissingFileError(error)) return null;
    throw error;
  });
}

/** Returns the result of `read`, or null if the file does not exist. */
export function unlessMissingSync<T>(read: () => T): T | null {
  try {
    return read();
  } catch (error) {
    if (isMissingFileError(error)) return null;
    throw error;
  }
}
