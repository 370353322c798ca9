/**
 * Manages the *reset sentinel*, an empty file whose absence shows that `pg_resetwal` has run.
 *
 * Other evidence does not last. A start of the server erases the evidence in the control file, and a few
 * checkpoints remove the segment that `pg_resetwal` wrote. After that, reset data looks like the data of a
 * busy server that has recycled its older WAL.
 *
 * The sentinel is an archive status file for timeline 0. `pg_resetwal` removes all archive status files.
 * PostgreSQL removes one only together with its segment, and timeline 0 has no segments.
 *
 * @see `KillExistingArchiveStatus` in pg_resetwal.c
 */
import { join } from "node:path";
import { syncDirectory } from "../../disk/durable-file.ts";
import { isPresent } from "../../disk/missing.ts";
import { touchDataFile } from "../data-files.ts";

/** The suffix `.partial` keeps the sentinel out of the queries for the last archived segment. */
const SENTINEL_NAME = "000000000000000000000000.partial.done";

const archiveStatusDirectory = (dataDirectory: string) => join(dataDirectory, "pg_wal", "archive_status");

/**
 * Checks whether the sentinel exists.
 * @throws errors of the file system, because a file that cannot be checked is not known to be gone.
 */
export function hasResetSentinel(dataDirectory: string): boolean {
  return isPresent(join(archiveStatusDirectory(dataDirectory), SENTINEL_NAME));
}

/** Creates the sentinel durably, unless it exists already. @throws errors of the file system. */
export function createResetSentinel(dataDirectory: string): void {
  if (hasResetSentinel(dataDirectory)) return;
  touchDataFile(join(archiveStatusDirectory(dataDirectory), SENTINEL_NAME));
  syncDirectory(archiveStatusDirectory(dataDirectory));
}
