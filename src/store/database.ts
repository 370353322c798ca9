/**
 * Opens the member's SQLite file for the exclusive use of one process, with settings that make commits
 * durable. In this file, "WAL" means SQLite's write-ahead log, not PostgreSQL's.
 */

import { Database } from "bun:sqlite";
import { chmodSync, closeSync, existsSync, mkdirSync, openSync } from "node:fs";
import { dirname } from "node:path";
import { drizzle } from "drizzle-orm/bun-sqlite";
import { messageOf } from "../base/message-of.ts";
import { syncDirectory } from "../disk/durable-file.ts";
import { anyEncryptedValue } from "./encrypted-locations.ts";
import { migrate, verifySchema } from "./migrations.ts";
import { retainWalAtClose } from "./reserve.ts";
import { RowCipher } from "./row-cipher.ts";
import { DiskFullError, isDiskFull, REJOIN_REMEDY, StoreError } from "./store-error.ts";
import { createStoreKey, readStoreKey, storeKeyPathOf } from "./store-key.ts";
import { requireIntactWal } from "./wal-check.ts";

export type Drizzle = ReturnType<typeof drizzle>;

export interface StoreDatabase {
  readonly path: string;
  readonly raw: Database;
  readonly drizzle: Drizzle;
  /** Encrypts the values that must not be readable by somebody who has only the database file. */
  readonly cipher: RowCipher;
  /** The path of the file that holds the cipher's key. */
  readonly keyPath: string;
  /** Closes the database file, and releases its lock at once. */
  close(): void;
}

/**
 * The oldest SQLite version that is accepted. Older versions can corrupt a WAL when it is reset
 * (sqlite.org/wal.html, "The WAL-reset bug").
 */
const SQLITE_VERSION_MIN = [3, 51, 3] as const;

/** The number of pages in SQLite's WAL at which a checkpoint copies them into the database file. */
const CHECKPOINT_PAGES = 1000;

/** The size in bytes to which SQLite truncates a larger WAL file after a checkpoint. */
const WAL_BYTES_MAX = 16 * 1024 * 1024;

export interface OpenOptions {
  /**
   * Whether a damaged SQLite WAL is refused (`whole`, the default) or accepted (`as it is`). Use `as it is`
   * only on a copy of the database, because SQLite discards everything after the first damaged frame.
   */
  readonly wal?: "whole" | "as it is";
  /** The path of the key file. If absent, the key file lies beside the database. */
  readonly keyPath?: string;
}

/**
 * Opens the database and migrates its schema. A missing database is created with mode 0600, in a directory
 * with mode 0700. A missing key is created too, unless the database already has encrypted values. The lock is
 * held until the database is closed, so a second process is refused.
 *
 * @throws {StoreError} if the database cannot be opened, is in use, is damaged or was written by a newer
 * version, or if its key is missing.
 */
export function openDatabase(path: string, options: OpenOptions = {}): StoreDatabase {
  const { wal = "whole", keyPath = storeKeyPathOf(path) } = options;
  createPrivateFile(path);
  if (wal === "whole") requireIntactWal(path);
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
    if (isOpen) retainWalAtClose(raw, path);
    isOpen = false;
    raw.close(true);
  };
  try {
    // The locking mode must be set before any other access. Otherwise SQLite creates a shared-memory index
    // file beside the WAL, which fails on a full disk.
    setPragma(raw, "locking_mode = EXCLUSIVE", "locking_mode", "exclusive");
    requireSafeSqlite(raw);
    configurePragmas(raw);
    isOpen = true;
    const cipher = new RowCipher(readStoreKey(keyPath) ?? createKeyIfNothingEncrypted(raw, path, keyPath));
    migrate(raw, path);
    verifySchema(raw, path);
    return { path, raw, drizzle: drizzle({ client: raw }), cipher, keyPath, close };
  } catch (error) {
    close();
    if (error instanceof StoreError) throw error;
    if (isDiskFull(error)) throw new DiskFullError(path, { cause: error });
    throw new StoreError(describeOpenError(path, error), { cause: error });
  }
}

/**
 * Tracks every statement that is prepared on the connection, and returns a function that finalizes them all.
 * SQLite keeps a closed connection, with its lock, until the last prepared statement is finalized, and
 * Drizzle never finalizes one.
 */
function trackStatements(raw: Database): () => void {
  const statements: { finalize(): void }[] = [];
  const originalPrepare = raw.prepare;
  Object.defineProperty(raw, "prepare", {
    configurable: true,
    value: (...parameters: Parameters<Database["prepare"]>) => {
      const statement = originalPrepare.apply(raw, parameters);
      statements.push(statement);
      return statement;
    },
  });
  return () => {
    for (const statement of statements) statement.finalize();
  };
}

/**
 * Creates a key, but only for a database without encrypted values. Existing encrypted values could never be
 * read with a new key.
 */
function createKeyIfNothingEncrypted(raw: Database, path: string, keyPath: string): Uint8Array {
  if (anyEncryptedValue(raw) === null) return createStoreKey(keyPath);
  throw new StoreError(
    `${keyPath} is gone, and without it ${path} cannot be read. Put it back, or ${REJOIN_REMEDY}`,
  );
}

/**
 * Checks that the database was encrypted with the key in the key file. Call this before anything encrypted is
 * read, but after the identity was checked. A database that was copied from another member also has another
 * key, and the error about its identity is more useful.
 *
 * @throws {StoreError} if the database was written with another key.
 */
export function requireMatchingKey({ raw, path, cipher, keyPath }: StoreDatabase): void {
  const value = anyEncryptedValue(raw);
  if (value === null || !cipher.usesOtherKey(value)) return;
  throw new StoreError(
    `${path} was written with another key than the one in ${keyPath}: put the right one back. It is each member's own, and never changes`,
  );
}

function createPrivateFile(path: string): void {
  try {
    createDirectoryDurably(dirname(path));
    closeSync(openSync(path, "a", 0o600));
    chmodSync(path, 0o600);
  } catch (error) {
    throw new StoreError(
      `cannot write ${path}: ${messageOf(error)}. Make guacamole's data-dir writable for the user that runs guacamole`,
      { cause: error },
    );
  }
}

/**
 * Creates a directory with its missing parents, and syncs each parent so that the directory survives a power
 * failure.
 */
function createDirectoryDurably(path: string): void {
  if (existsSync(path)) return;
  createDirectoryDurably(dirname(path));
  mkdirSync(path, { mode: 0o700 });
  syncDirectory(dirname(path));
}

function configurePragmas(raw: Database): void {
  setPragma(raw, "journal_mode = WAL", "journal_mode", "wal");
  setPragma(raw, "synchronous = FULL", "synchronous", 2);
  setPragma(raw, "mmap_size = 0", "mmap_size", 0);
  setPragma(raw, "trusted_schema = OFF", "trusted_schema", 0);
  // SQLite's automatic checkpoint at the end of a commit hides disk errors, so `checkpointIfDue` runs the
  // checkpoints instead.
  setPragma(raw, "wal_autocheckpoint = 0", "wal_autocheckpoint", 0);
  raw.run(`PRAGMA journal_size_limit = ${WAL_BYTES_MAX}`);
  // A negative cache size is in kilobytes. The cluster state is in memory and a commit touches few pages, so
  // the default of 2 MB would hold pages that nobody reads.
  raw.run("PRAGMA cache_size = -256");
  // Two processes that used the same member's database could vote twice in one term. So an empty write
  // transaction takes the exclusive lock now, and SQLite holds the lock until the database is closed.
  raw.run("BEGIN IMMEDIATE");
  raw.run("COMMIT");
}

/** Sets a pragma and reads it back, because SQLite silently ignores invalid pragmas. */
function setPragma(raw: Database, assignment: string, name: string, expectedValue: string | number): void {
  raw.run(`PRAGMA ${assignment}`);
  const row = raw.query<Record<string, string | number>, []>(`PRAGMA ${name}`).get();
  const actualValue = row?.[name];
  // A build of SQLite without memory mapping does not know `mmap_size`. That is fine, because the pragma only
  // turns memory mapping off.
  if (actualValue === undefined && name === "mmap_size") return;
  if (actualValue !== expectedValue)
    throw new StoreError(
      `SQLite keeps ${name} = ${String(actualValue)}, but ${String(expectedValue)} is needed`,
    );
}

/**
 * Runs a checkpoint if the WAL has grown to `CHECKPOINT_PAGES` pages. Call it between transactions. A
 * checkpoint syncs, whether or not the commits are synced.
 *
 * @throws any disk error except a full disk. On a full disk the WAL keeps growing, and a later commit reports
 * the error.
 */
export function checkpointIfDue(raw: Database): void {
  const wal = raw.query<CheckpointResult, []>("PRAGMA wal_checkpoint(NOOP)").get();
  if (wal !== null && wal.log - wal.checkpointed >= CHECKPOINT_PAGES) checkpointWal(raw);
}

/**
 * Runs a checkpoint whatever the size of the WAL, so that the next commit writes from the start of the WAL
 * file, into space that the file already has. A full disk is ignored.
 */
export function checkpointWal(raw: Database): void {
  try {
    raw.query("PRAGMA wal_checkpoint(PASSIVE)").get();
  } catch (error) {
    if (!isDiskFull(error)) throw error;
  }
}

interface CheckpointResult {
  /** The length of the WAL, in pages. */
  readonly log: number;
  readonly checkpointed: number;
}

/**
 * Runs `body` in a transaction of its own, which is either durable or changes nothing.
 *
 * @throws {DiskFullError} if the disk is full. Any other error of `body` is passed on.
 */
export function runInTransaction({ raw, path }: StoreDatabase, body: () => void): void {
  try {
    raw.transaction(body).immediate();
  } catch (error) {
    throw isDiskFull(error) ? new DiskFullError(path, { cause: error }) : error;
  }
}

function requireSafeSqlite(raw: Database): void {
  const text = raw.query<{ version: string }, []>("SELECT sqlite_version() AS version").get()?.version ?? "0";
  if (isSqliteTooOld(text)) {
    throw new StoreError(
      `SQLite ${text} can corrupt its write-ahead log; ${SQLITE_VERSION_MIN.join(".")} or newer is needed: use the Bun version that guacamole pins`,
    );
  }
}

/** Checks whether a version of SQLite is older than `SQLITE_VERSION_MIN`, and therefore unsafe. */
export function isSqliteTooOld(version: string): boolean {
  const parts = version.split(".").map(Number);
  for (const [position, minimumPart] of SQLITE_VERSION_MIN.entries()) {
    const part = parts[position] ?? 0;
    if (part !== minimumPart) return part < minimumPart;
  }
  return false;
}

function describeOpenError(path: string, error: unknown): string {
  const text = messageOf(error);
  if (/locked|busy/i.test(text)) {
    return `the database ${path} is in use by another guacamole process: stop that one, or give this one its own data-dir`;
  }
  return `cannot use the database ${path}: ${text}`;
}
