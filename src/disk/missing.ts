/** Files that may be gone at any moment: to ask first whether one exists would prove nothing. */
import { statSync } from "node:fs";

/** Unlike `existsSync`, it does not take a file that cannot be looked at for a missing one. @throws errors of the file system. */
export function isPresent(path: string): boolean {
  return unlessMissingSync(() => statSync(path)) !== null;
}

/** Whether the error says that there is no such file. */
export function isMissing(error: unknown): boolean {
  return error instanceof Error && "code" in error && error.code === "ENOENT";
}

/** Null: there is no such file. */
export function unlessMissing<T>(reading: Promise<T>): Promise<T | null> {
  return reading.catch((error: unknown) => {
    if (isMissing(error)) return null;
    throw error;
  });
}

/** Null: there is no such file. */
export function unlessMissingSync<T>(read: () => T): T | null {
  try {
    return read();
  } catch (error) {
    if (isMissing(error)) return null;
    throw error;
  }
}
