/**
 * Maintains the reserve, which is the disk space in which a member continues to write when its disk is full.
 * The reserve consists of free pages in the SQLite database, and of a SQLite WAL file that is already long.
 * Both are allocated in advance and never released, because space that is freed on a full disk goes to the
 * program that is filling the disk, or to ext4's blocks reserved for root.
 */
import { constants, type Database } from "bun:sqlite";
import { statfsSync, statSync } from "node:fs";
import { dirname } from "node:path";
import { isDiskFull } from "./store-error.ts";

/**
 * The size of the reserve, in the database and in its WAL file each. The database's reserve is refilled when
 * less than half remains, which is enough for a thousand small entries.
 */
export const RESERVE_BYTES = 4 * 1024 * 1024;

/**
 * The free space that a disk must have in addition to what refilling the reserve needs. A disk with less is
 * treated as full.
 */
const FREE_SPACE_MARGIN_BYTES = 4 * 1024 * 1024;

/**
 * A transaction size that exceeds SQLite's smallest page cache, so that SQLite writes pages to the WAL before
 * the commit.
 */
const CACHE_SPILL_BYTES = 256 * 1024;

/**
 * Refills the reserve if it is low and the disk has enough free space. No row changes. Call it between
 * transactions.
 *
 * @returns whether the reserve is complete and the disk has free space besides. The result is also true if
 * the sizes cannot be read.
 * @throws any disk error except a full disk.
 */
export function refillDiskReserve(raw: Database, path: string): boolean {
  const usage = readDiskUsage(path);
  if (usage === null) return true;
  const missingBytes = missingReserveBytes(raw, usage);
  if (usage.diskFreeBytes < missingBytes + FREE_SPACE_MARGIN_BYTES) return false;
  if (missingBytes === 0) return true;
  try {
    allocateReserve(raw);
  } catch (error) {
    if (!isDiskFull(error)) throw error;
    return false;
  }
  return true;
}

interface DiskUsage {
  readonly databaseBytes: number;
  readonly walBytes: number;
  readonly diskFreeBytes: number;
}

/**
 * Returns the sizes of the database and its WAL, and the disk's free space. Returns null if the directory
 * cannot be accessed. The open files may still work in that case, and a commit detects a full disk too.
 */
function readDiskUsage(path: string): DiskUsage | null {
  try {
    const { bavail, blocks, bsize } = statfsSync(dirname(path));
    // Some file systems report no size, and are assumed to have enough free space.
    const diskFreeBytes = blocks === 0 ? Number.POSITIVE_INFINITY : bavail * bsize;
    return { databaseBytes: statSync(path).size, walBytes: walBytesOf(path), diskFreeBytes };
  } catch {
    return null;
  }
}

/**
 * Returns the number of bytes by which the database and its WAL must grow to refill the reserve, or 0 if the
 * reserve is large enough.
 */
function missingReserveBytes(raw: Database, { databaseBytes, walBytes }: DiskUsage): number {
  const pragma = (name: string) => Number(raw.query(`PRAGMA ${name}`).values()[0]?.[0]);
  const pageBytes = pragma("page_size");
  const freeBytes = pragma("freelist_count") * pageBytes;
  // Pages that are only in the WAL so far take no space in the database file yet.
  const unwrittenBytes = Math.max(0, pragma("page_count") * pageBytes - databaseBytes);
  const missingInDatabaseBytes = freeBytes < RESERVE_BYTES / 2 ? RESERVE_BYTES - freeBytes : 0;
  return unwrittenBytes + missingInDatabaseBytes + Math.max(0, RESERVE_BYTES - walBytes);
}

/**
 * Allocates the reserve by creating and dropping a large table. The table's pages pass through the WAL into
 * the database, so both files grow.
 */
function allocateReserve(raw: Database): void {
  raw.run("PRAGMA wal_checkpoint(PASSIVE)");
  const previousSecureDelete =
    raw.query<{ secure_delete: number }, []>("PRAGMA secure_delete").get()?.secure_delete ?? 0;
  // Without `secure_delete`, SQLite would not write the pages that are already free again at the commit.
  raw.run("PRAGMA secure_delete = ON");
  try {
    raw
      .transaction(() => {
        raw.run(`CREATE TABLE held_space AS SELECT zeroblob(${RESERVE_BYTES})`);
        raw.run("DROP TABLE held_space");
      })
      .immediate();
  } finally {
    raw.run(`PRAGMA secure_delete = ${["OFF", "ON", "FAST"][previousSecureDelete]}`);
  }
  raw.run("PRAGMA wal_checkpoint(PASSIVE)");
}

/**
 * Makes SQLite leave a WAL file that holds a reserve on disk, instead of deleting it. Call it last before the
 * database is closed.
 *
 * The WAL file must retain its length, but no commits. Old commits would be replayed at the next start,
 * possibly over a database that was replaced meanwhile, or only up to a flipped bit. So a checkpoint copies
 * all commits into the database, and then a transaction that is rolled back restarts the WAL.
 */
export function retainWalAtClose(raw: Database, path: string): void {
  try {
    if (raw.inTransaction || walBytesOf(path) < RESERVE_BYTES) return;
    raw.run("PRAGMA wal_checkpoint(PASSIVE)");
    raw.run("PRAGMA cache_size = 1");
    raw.run("BEGIN IMMEDIATE");
    raw.run(`CREATE TABLE held_space AS SELECT zeroblob(${CACHE_SPILL_BYTES})`);
    raw.run("ROLLBACK");
    // With any size limit, SQLite would truncate the persisted WAL file to zero bytes.
    raw.run("PRAGMA journal_size_limit = -1");
    raw.fileControl(constants.SQLITE_FCNTL_PERSIST_WAL, 1);
  } catch {
    // A damaged database, or one on a failing disk, is closed normally, which deletes the WAL only if all its
    // commits are in the database. The error is ignored because the caller is about to report the damage, or
    // the next start will.
  }
}

function walBytesOf(path: string): number {
  return statSync(`${path}-wal`, { throwIfNoEntry: false })?.size ?? 0;
}
