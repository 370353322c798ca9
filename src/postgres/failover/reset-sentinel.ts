/**
 * An empty file whose absence shows that `pg_resetwal` has run. A start erases the signs in the control file, and a few checkpoints remove
 * the segment that `pg_resetwal` wrote. After that, reset data looks like that of a busy server which has recycled its older WAL.
 *
 * `pg_resetwal` removes the archive status of every segment. PostgreSQL removes one only together with its segment, and timeline 0 has none.
 *
 * @see `KillExistingArchiveStatus` in pg_resetwal.c
 */
import { join } from "node:path";
import { syncDirectory } from "../../disk/durable-file.ts";
import { isPresent } from "../../disk/missing.ts";
import { touchDataFile } from "../data-files.ts";

/** The ending `.partial` keeps it out of the queries for the last archived segment. */
const NAME = "000000000000000000000000.partial.done";

const directoryIn = (dataDirectory: string) => join(dataDirectory, "pg_wal", "archive_status");

/** @throws errors of the file system: a file that cannot be looked at is not known to be gone. */
export function hasResetSentinel(dataDirectory: string): boolean {
  return isPresent(join(directoryIn(dataDirectory), NAME));
}

/** Durably creates the file, unless it is there. @throws errors of the file system. */
export function placeResetSentinel(dataDirectory: string): void {
  if (hasResetSentinel(dataDirectory)) return;
  touchDataFile(join(directoryIn(dataDirectory), NAME));
  syncDirectory(directoryIn(dataDirectory));
}
