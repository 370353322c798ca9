/** Turns failures that the caller expects into null. */

/** Returns the result of `attempt`, or null if it throws any error. */
export function nullOnError<T>(attempt: () => T): T | null {
  try {
    return attempt();
  } catch {
    return null;
  }
}

/** Returns the result of `attempt`, or null if it fails with one of the error codes, such as `EACCES`. */
export function nullOnErrorCode<T>(codes: readonly string[], attempt: () => T): T | null {
  try {
    return attempt();
  } catch (error) {
    if (hasErrorCode(error, codes)) return null;
    throw error;
  }
}

export function hasErrorCode(error: unknown, codes: readonly unknown[]): boolean {
  return error instanceof Error && "code" in error && codes.includes(error.code);
}
