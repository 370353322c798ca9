/**
 * A file beside the database that only occupies space. On a full disk even a compaction needs space, because it is written to the WAL
 * before it frees anything. Then the ballast file is deleted. A later start creates it again, once there is space.
 */
import { closeSync, openSync, rmSync, statfsSync, statSync, writeSync } from "node:fs";
import { dirname, join } from "node:path";

export const BALLAST_BYTES = 4 * 1024 * 1024;

/** Of the freed space, for the database and for its WAL each: enough for a thousand small entries. */
export const HELD_BYTES = (BALLAST_BYTES * 3) / 8;

const CHUNK_BYTES = 256 * 1024;

/** The ballast file of a database. */
export function ballastPathOf(databasePath: string): string {
  return join(dirname(databasePath), "guacamole.ballast");
}

/**
 * Creates the file if it is missing and there is space for it twice. It never fails, because a member works without it.
 *
 * @returns whether the file exists.
 */
export function makeBallast(databasePath: string): boolean {
  const path = ballastPathOf(databasePath);
  try {
    if (statSync(path, { throwIfNoEntry: false })?.size === BALLAST_BYTES) return true;
    const { bavail, bsize } = statfsSync(dirname(path));
    if (bavail * bsize < 2 * BALLAST_BYTES) return false;
    fill(path);
    return true;
  } catch {
    // A half-written ballast file would look like a complete one.
    rmSync(path, { force: true });
    return false;
  }
}

/** Deletes the ballast file. False if there was none. */
export function freeBallast(databasePath: string): boolean {
  const path = ballastPathOf(databasePath);
  if (statSync(path, { throwIfNoEntry: false }) === undefined) return false;
  rmSync(path, { force: true });
  return true;
}

/** Written, not just sized: a hole in a file occupies no space. And not with zeros, which some file systems do not store. */
function fill(path: string): void {
  const chunk = new Uint8Array(CHUNK_BYTES);
  for (let at = 0; at < chunk.length; at += 1) chunk[at] = (at * 167 + (at >> 8) * 13) & 0xff;
  const file = openSync(path, "w", 0o600);
  try {
    for (let written = 0; written < BALLAST_BYTES; ) written += writeSync(file, chunk);
  } finally {
    closeSync(file);
  }
}
