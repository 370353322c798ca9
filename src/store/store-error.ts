/** The way out for a member whose own files are lost. A reader must not take the directory for PostgreSQL's. */
export const REJOIN =
  "run 'guacamole member replace NAME' on another member, empty guacamole's own data-dir on this host (not PostgreSQL's), start guacamole, and run the 'guacamole join' command that was printed";

/** The database or the marker is damaged or does not fit. The message says what was found and what to do. */
export class StoreError extends Error {
  override readonly name: string = "StoreError";
}

/** The disk is full. The transaction was undone, and the store can continue: in its reserve, until there is space. */
export class DiskFullError extends StoreError {
  override readonly name = "DiskFullError";

  constructor(path: string, options?: ErrorOptions) {
    super(`the disk with ${path} is full: free space on it`, options);
  }
}

/**
 * Whether the disk is full. SQLite has undone the transaction then; any other error of the disk is final. (If the kernel notices a full
 * disk only at the sync, SQLite reports an I/O error, and it counts as one.)
 */
export function isDiskFull(error: unknown): boolean {
  return (
    error instanceof Error && "code" in error && (error.code === "SQLITE_FULL" || error.code === "ENOSPC")
  );
}
