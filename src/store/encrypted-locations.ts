/**
 * Names the locations in the database that hold encrypted values. `RowCipher` authenticates the location
 * together with the value, so a value that is moved to another row cannot be decrypted.
 */
import type { Database } from "bun:sqlite";
import type { Entry } from "../raft/engine/message.ts";
import { isEncrypted } from "./row-cipher.ts";

/** The location of the cluster state's main row, for `RowCipher`. */
export const STATE_LOCATION = "sm_state";

/**
 * Returns the location of a long top-level field of the cluster state, which has a row of its own, for
 * `RowCipher`.
 */
export function stateFieldLocation(name: string): string {
  return `sm_part ${name}`;
}

/** Returns the location of a log entry, for `RowCipher`. */
export function entryLocation({ index, term, kind }: Pick<Entry, "index" | "term" | "kind">): string {
  return `raft_log ${index} ${term} ${kind}`;
}

/**
 * Returns any one encrypted value of the database, with which the key can be checked. Returns null if the
 * database has no encrypted value.
 */
export function anyEncryptedValue(database: Database): Uint8Array | null {
  const hasNoTables = database.query("SELECT 1 FROM sqlite_schema WHERE name = 'sm_state'").get() === null;
  if (hasNoTables) return null;
  const row = database
    .query<{ value: unknown }, []>(
      "SELECT state AS value FROM sm_state UNION ALL SELECT data FROM raft_log LIMIT 1",
    )
    .get();
  return isEncrypted(row?.value) ? row.value : null;
}
