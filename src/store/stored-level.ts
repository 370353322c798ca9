/** Reads the feature level of a member's database without changing a byte, also while a member uses it. */
import { constants, Database } from "bun:sqlite";
import { existsSync, statSync } from "node:fs";
import { drizzle } from "drizzle-orm/bun-sqlite";
import { messageOf } from "../base/message-of.ts";
import { RowCipher } from "./row-cipher.ts";
import { readMainRow } from "./state-row.ts";
import { StoreError } from "./store-error.ts";
import { readStoreKey, storeKeyPathOf } from "./store-key.ts";

/**
 * Returns null if the member has no cluster state.
 * @throws {StoreError} if the database or its key cannot be read.
 */
export function readStoredLevel(path: string): number | null {
  try {
    if ((statSync(path, { throwIfNoEntry: false })?.size ?? 0) === 0) return null;
    const key = readStoreKey(storeKeyPathOf(path));
    if (key === null) throw new StoreError(`cannot read ${path}, because ${storeKeyPathOf(path)} is gone`);
    using raw = openWithoutWriting(path);
    const database = { path, drizzle: drizzle({ client: raw }), cipher: new RowCipher(key) };
    return readMainRow(database)?.featureLevel ?? null;
  } catch (error) {
    if (error instanceof StoreError) throw error;
    throw new StoreError(`cannot read ${path}: ${messageOf(error)}`, { cause: error });
  }
}

/**
 * An ordinary read-only connection would wait for the member's lock, and create files beside the database. This
 * one takes no locks, and keeps the index of SQLite's WAL in its own memory.
 */
function openWithoutWriting(path: string): Database {
  const access = existsSync(`${path}-wal`) ? "vfs=unix-none" : "immutable=1";
  const flags = constants.SQLITE_OPEN_READONLY | constants.SQLITE_OPEN_URI;
  const raw = new Database(`${Bun.pathToFileURL(path).href}?${access}`, flags);
  // Without locks, SQLite believes that it is the last user, and would delete an empty WAL when it closes.
  raw.fileControl(constants.SQLITE_FCNTL_PERSIST_WAL, 1);
  raw.run("PRAGMA locking_mode = EXCLUSIVE");
  return raw;
}
