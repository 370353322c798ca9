/**
 * The space that a member goes on in when its disk is full: free pages in the database, and a WAL file that is long already. Both are taken
 * beforehand and never given back, because what is freed on a full disk goes to the program that fills it, or to root's share of ext4.
 */
import { constants, type Database } from "bun:sqlite";
import { rmSync, statfsSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { isDiskFull } from "./store-error.ts";

/** In the database and in its WAL each. The database is filled up when half is left, which is enough for a thousand small entries. */
export const RESERVE_BYTES = 4 * 1024 * 1024;

/** A disk with less than this, beyond what the reserve lacks, counts as full. */
const MARGIN_BYTES = 4 * 1024 * 1024;

/** More than SQLite keeps in the smallest cache. */
const SPILLED_BYTES = 256 * 1024;

/**
 * Fills the reserve up, if it is low and the disk has room. No row changes. Call it between transactions.
 *
 * @returns whether the reserve is there, and the disk has room besides.
 * @throws errors of the disk, except that it is full.
 */
export function keepReserve(raw: Database, path: string): boolean {
  const files = lookAtFiles(path);
  if (files === null) return true;
  const lacking = lackingBytes(raw, files);
  if (files.diskFreeBytes < lacking + MARGIN_BYTES) return false;
  if (lacking === 0) return true;
  try {
    fill(raw);
  } catch (error) {
    if (!isDiskFull(error)) throw error;
    return false;
  }
  return true;
}

interface Files {
  readonly databaseBytes: number;
  readonly walBytes: number;
  readonly diskFreeBytes: number;
}

/** Null: the directory cannot be looked at. The open files may work all the same, and a commit finds a full disk, too. */
function lookAtFiles(path: string): Files | null {
  try {
    // Releases up to 0.3.0 keep their reserve in this file, and make it again after a downgrade.
    rmSync(join(dirname(path), "guacamole.ballast"), { force: true });
    const { bavail, blocks, bsize } = statfsSync(dirname(path));
    // Some file systems tell no size.
    const diskFreeBytes = blocks === 0 ? Number.POSITIVE_INFINITY : bavail * bsize;
    return { databaseBytes: statSync(path).size, walBytes: walBytesOf(path), diskFreeBytes };
  } catch {
    return null;
  }
}

/** How much the two files have to grow. 0: the reserve is good enough. */
function lackingBytes(raw: Database, { databaseBytes, walBytes }: Files): number {
  const pragma = (name: string) => Number(raw.query(`PRAGMA ${name}`).values()[0]?.[0]);
  const pageBytes = pragma("page_size");
  const freeBytes = pragma("freelist_count") * pageBytes;
  // Pages that only the WAL has so far take no space in the database yet.
  const unwrittenBytes = Math.max(0, pragma("page_count") * pageBytes - databaseBytes);
  const inDatabase = freeBytes < RESERVE_BYTES / 2 ? RESERVE_BYTES - freeBytes : 0;
  return unwrittenBytes + inDatabase + Math.max(0, RESERVE_BYTES - walBytes);
}

/** The pages go through the WAL into the database, so both grow. */
function fill(raw: Database): void {
  raw.run("PRAGMA wal_checkpoint(PASSIVE)");
  const before = raw.query<{ secure_delete: number }, []>("PRAGMA secure_delete").get()?.secure_delete ?? 0;
  // Otherwise SQLite does not write pages that are free at the commit.
  raw.run("PRAGMA secure_delete = ON");
  try {
    raw
      .transaction(() => {
        raw.run(`CREATE TABLE held_space AS SELECT zeroblob(${RESERVE_BYTES})`);
        raw.run("DROP TABLE held_space");
      })
      .immediate();
  } finally {
    raw.run(`PRAGMA secure_delete = ${["OFF", "ON", "FAST"][before]}`);
  }
  raw.run("PRAGMA wal_checkpoint(PASSIVE)");
}

/**
 * Call it last before the database is closed: SQLite then leaves a WAL that holds a reserve, instead of deleting it.
 *
 * The file keeps its length but no commit. Old commits would be replayed at the next start: over a database that was replaced meanwhile,
 * or only up to a flipped bit. So all are copied into the database, and a transaction that is never committed begins the WAL anew.
 */
export function keepWalAtClose(raw: Database, path: string): void {
  try {
    if (raw.inTransaction || walBytesOf(path) < RESERVE_BYTES) return;
    raw.run("PRAGMA wal_checkpoint(PASSIVE)");
    raw.run("PRAGMA cache_size = 1");
    raw.run("BEGIN IMMEDIATE");
    raw.run(`CREATE TABLE held_space AS SELECT zeroblob(${SPILLED_BYTES})`);
    raw.run("ROLLBACK");
    // With any limit, SQLite cuts the file that it leaves to nothing.
    raw.run("PRAGMA journal_size_limit = -1");
    raw.fileControl(constants.SQLITE_FCNTL_PERSIST_WAL, 1);
  } catch {
    // A damaged database or a failing disk is closed in the ordinary way, which deletes the WAL only if the database has all of it. The
    // caller is about to report that damage, or the next start is.
  }
}

function walBytesOf(path: string): number {
  return statSync(`${path}-wal`, { throwIfNoEntry: false })?.size ?? 0;
}
