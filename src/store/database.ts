/** Opens the member's SQLite file for one process, with settings that make commits durable. */

import { Database } from "bun:sqlite";
import { chmodSync, closeSync, existsSync, mkdirSync, openSync } from "node:fs";
import { dirname } from "node:path";
import { drizzle } from "drizzle-orm/bun-sqlite";
import { messageOf } from "../base/message-of.ts";
import { syncDirectory } from "../disk/durable-file.ts";
import { encryptedValue } from "./encrypted-places.ts";
import { migrate, verifySchema } from "./migrations.ts";
import { keepWalAtClose } from "./reserve.ts";
import { RowCipher } from "./row-cipher.ts";
import { DiskFullError, isDiskFull, REJOIN, StoreError } from "./store-error.ts";
import { makeStoreKey, readStoreKey, storeKeyPathOf } from "./store-key.ts";
import { refuseRottenWal } from "./wal-check.ts";

export type Drizzle = ReturnType<typeof drizzle>;

export interface StoreDatabase {
  readonly path: string;
  readonly raw: Database;
  readonly drizzle: Drizzle;
  /** For values that must not be readable with the file alone. */
  readonly cipher: RowCipher;
  /** The file with its key. */
  readonly keyPath: string;
  /** Closes the file and releases its lock at once. */
  close(): void;
}

/** Older ones can corrupt a WAL when it is reset (sqlite.org/wal.html, "The WAL-reset bug"). */
const SQLITE_OLDEST = [3, 51, 3] as const;

/** When the WAL has this many pages, it is copied into the database. */
const CHECKPOINT_PAGES = 1000;

/** The largest size of the WAL file after a checkpoint, in bytes. */
const WAL_BYTES_MAX = 16 * 1024 * 1024;

export interface OpenOptions {
  /** `as it is`: only for a copy, because everything after a damaged place in the WAL is lost. */
  readonly wal?: "whole" | "as it is";
  /** The key file. Absent: beside the database. */
  readonly keyPath?: string;
}

/**
 * Opens the database (or creates it, with mode 0600 in a directory with mode 0700) and updates its schema. It also creates the key if
 * one is needed and missing. The lock is held until the database is closed, so a second process is refused.
 *
 * @throws {StoreError} if it cannot be opened, is in use, is damaged, was written by a newer version, or its key is missing.
 */
export function openDatabase(path: string, options: OpenOptions = {}): StoreDatabase {
  const { wal = "whole", keyPath = storeKeyPathOf(path) } = options;
  createPrivately(path);
  if (wal === "whole") refuseRottenWal(path);
  let raw: Database;
  try {
    raw = new Database(path, { create: true, readwrite: true, strict: true });
  } catch (error) {
    throw new StoreError(`cannot open the database ${path}: ${messageOf(error)}`, { cause: error });
  }
  const finalizeAll = trackStatements(raw);
  let isOpen = false;
  const close = () => {
    finalizeAll();
    if (isOpen) keepWalAtClose(raw, path);
    isOpen = false;
    raw.close(true);
  };
  try {
    // This must come before any other access: otherwise SQLite creates an index beside the WAL, which fails on a full disk.
    setting(raw, "locking_mode = EXCLUSIVE", "locking_mode", "exclusive");
    refuseOldSqlite(raw);
    configure(raw);
    isOpen = true;
    const cipher = new RowCipher(readStoreKey(keyPath) ?? newKey(raw, path, keyPath));
    migrate(raw, path);
    verifySchema(raw, path);
    return { path, raw, drizzle: drizzle({ client: raw }), cipher, keyPath, close };
  } catch (error) {
    close();
    if (error instanceof StoreError) throw error;
    if (isDiskFull(error)) throw new DiskFullError(path, { cause: error });
    throw new StoreError(explain(path, error), { cause: error });
  }
}

/**
 * SQLite keeps a closed connection, with its lock, until the last prepared statement is finalized, and Drizzle never finalizes one.
 * Returns a function that does it.
 */
function trackStatements(raw: Database): () => void {
  const statements: { finalize(): void }[] = [];
  const original = raw.prepare;
  Object.defineProperty(raw, "prepare", {
    configurable: true,
    value: (...parameters: Parameters<Database["prepare"]>) => {
      const statement = original.apply(raw, parameters);
      statements.push(statement);
      return statement;
    },
  });
  return () => {
    for (const statement of statements) statement.finalize();
  };
}

/** Only for a database without encrypted values. With a new key they could never be read again. */
function newKey(raw: Database, path: string, keyPath: string): Uint8Array {
  if (encryptedValue(raw) === null) return makeStoreKey(keyPath);
  throw new StoreError(
    `${keyPath} is gone, and without it ${path} cannot be read. Put it back, or ${REJOIN}`,
  );
}

/**
 * Call it before anything encrypted is read, but after the identity was checked: a database that was copied from another member also
 * has another key, and the first message is more useful.
 *
 * @throws {StoreError} if it was written with another key.
 */
export function refuseOtherKey({ raw, path, cipher, keyPath }: StoreDatabase): void {
  const value = encryptedValue(raw);
  if (value === null || !cipher.isOfOtherKey(value)) return;
  throw new StoreError(
    `${path} was written with another key than the one in ${keyPath}: put the right one back. It is each member's own, and never changes`,
  );
}

function createPrivately(path: string): void {
  try {
    makeDirectory(dirname(path));
    closeSync(openSync(path, "a", 0o600));
    chmodSync(path, 0o600);
  } catch (error) {
    throw new StoreError(
      `cannot write ${path}: ${messageOf(error)}. Make guacamole's data-dir writable for the user that runs guacamole`,
      { cause: error },
    );
  }
}

/** With its parents, and so that it survives a power failure. */
function makeDirectory(path: string): void {
  if (existsSync(path)) return;
  makeDirectory(dirname(path));
  mkdirSync(path, { mode: 0o700 });
  syncDirectory(dirname(path));
}

function configure(raw: Database): void {
  setting(raw, "journal_mode = WAL", "journal_mode", "wal");
  setting(raw, "synchronous = FULL", "synchronous", 2);
  setting(raw, "mmap_size = 0", "mmap_size", 0);
  setting(raw, "trusted_schema = OFF", "trusted_schema", 0);
  // SQLite's own checkpoint, at the end of a commit, hides errors of the disk: see `checkpointIfDue`.
  setting(raw, "wal_autocheckpoint = 0", "wal_autocheckpoint", 0);
  raw.run(`PRAGMA journal_size_limit = ${WAL_BYTES_MAX}`);
  // In kilobytes. The state is in memory and a commit touches few pages, so the default 2 MB would hold pages that nobody reads.
  raw.run("PRAGMA cache_size = -256");
  // Two processes with the same member's votes would vote twice. So the first write takes the lock, and keeps it.
  raw.run("BEGIN IMMEDIATE");
  raw.run("COMMIT");
}

/** Sets a pragma and reads it back, because SQLite silently ignores invalid ones. */
function setting(raw: Database, assignment: string, name: string, wanted: string | number): void {
  raw.run(`PRAGMA ${assignment}`);
  const row = raw.query<Record<string, string | number>, []>(`PRAGMA ${name}`).get();
  const found = row?.[name];
  // A build that cannot map memory does not know `mmap_size`. That is fine.
  if (found === undefined && name === "mmap_size") return;
  if (found !== wanted)
    throw new StoreError(`SQLite keeps ${name} = ${String(found)}, but ${String(wanted)} is needed`);
}

/**
 * Copies a large WAL into the database. Call it between transactions. It syncs by itself, whatever the commits do.
 *
 * @throws errors of the disk, except that it is full: then the WAL keeps growing, and the next commit reports it.
 */
export function checkpointIfDue(raw: Database): void {
  const wal = raw.query<WalState, []>("PRAGMA wal_checkpoint(NOOP)").get();
  if (wal !== null && wal.log - wal.checkpointed >= CHECKPOINT_PAGES) rewindWal(raw);
}

/** The same for any WAL, so that the next commit begins it anew, in the space that the file has. */
export function rewindWal(raw: Database): void {
  try {
    raw.query("PRAGMA wal_checkpoint(PASSIVE)").get();
  } catch (error) {
    if (!isDiskFull(error)) throw error;
  }
}

interface WalState {
  /** In pages. */
  readonly log: number;
  readonly checkpointed: number;
}

/**
 * Runs a transaction of its own, durably, or changes nothing.
 *
 * @throws {DiskFullError} if the disk is full; otherwise what `body` throws.
 */
export function transactOnce({ raw, path }: StoreDatabase, body: () => void): void {
  try {
    raw.transaction(body).immediate();
  } catch (error) {
    throw isDiskFull(error) ? new DiskFullError(path, { cause: error }) : error;
  }
}

function refuseOldSqlite(raw: Database): void {
  const text = raw.query<{ version: string }, []>("SELECT sqlite_version() AS version").get()?.version ?? "0";
  if (isOlder(text)) {
    throw new StoreError(
      `SQLite ${text} can corrupt its write-ahead log; ${SQLITE_OLDEST.join(".")} or newer is needed: use the Bun version that guacamole pins`,
    );
  }
}

/** Whether this version of SQLite is too old to be trusted. */
export function isOlder(version: string): boolean {
  const parts = version.split(".").map(Number);
  for (const [place, oldest] of SQLITE_OLDEST.entries()) {
    const part = parts[place] ?? 0;
    if (part !== oldest) return part < oldest;
  }
  return false;
}

function explain(path: string, error: unknown): string {
  const text = messageOf(error);
  if (/locked|busy/i.test(text)) {
    return `the database ${path} is in use by another guacamole process: stop that one, or give this one its own data-dir`;
  }
  return `cannot use the database ${path}: ${text}`;
}
