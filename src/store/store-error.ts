import { messageOf } from "../base/message-of.ts";
import { unlessMissingSync } from "../disk/missing.ts";

/**
 * The remedy for a member whose own files are lost or damaged, as the end of an error message. The text
 * stresses which data directory to empty, so that the user does not empty PostgreSQL's.
 */
export const REJOIN_REMEDY =
  "run 'guacamole member replace NAME' on another member, empty guacamole's own data-dir on this host (not PostgreSQL's), start guacamole, and run the 'guacamole join' command that was printed";

/**
 * The error for a database, marker file, key or snapshot that is damaged, unusable or does not belong to this
 * member. The message says what was found and what to do.
 */
export class StoreError extends Error {
  override readonly name: string = "StoreError";
}

/**
 * The error for a full disk. The transaction was rolled back, and the store can continue in its reserved
 * space (`reserve.ts`) until the disk has free space again.
 */
export class DiskFullError extends StoreError {
  override readonly name = "DiskFullError";

  constructor(path: string, options?: ErrorOptions) {
    super(`the disk with ${path} is full: free space on it`, options);
  }
}

/**
 * Checks whether an error means that the disk is full. SQLite has rolled the transaction back in that case,
 * whereas any other disk error is fatal. If the kernel notices a full disk only at the sync, SQLite reports
 * an I/O error, which is fatal too.
 */
export function isDiskFull(error: unknown): boolean {
  return (
    error instanceof Error && "code" in error && (error.code === "SQLITE_FULL" || error.code === "ENOSPC")
  );
}

export function damagedDatabaseError(path: string, what: string): StoreError {
  return new StoreError(
    `guacamole's database ${path} is damaged: ${what}. Do not repair it by hand: ${REJOIN_REMEDY}`,
  );
}

/**
 * Returns the result of `read`, or null if the file is missing.
 *
 * @throws {StoreError} for any other failure.
 */
export function readIfPresent<T>(path: string, read: () => T): T | null {
  try {
    return unlessMissingSync(read);
  } catch (error) {
    throw new StoreError(`cannot read ${path}: ${messageOf(error)}`, { cause: error });
  }
}
