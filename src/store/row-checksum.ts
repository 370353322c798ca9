/**
 * Checksums for all rows outside the Raft log. SQLite trusts what it reads, and one flipped bit in the column
 * `vote` could make a member vote twice in one term. So a member with a damaged row refuses to start.
 */

import type { Database } from "bun:sqlite";
import { messageOf } from "../base/message-of.ts";
import { damagedDatabaseError, StoreError } from "./store-error.ts";

type ColumnValue = string | number | null | Uint8Array;

/** The columns that the checksum of each table covers, in order. */
const CHECKSUMMED_COLUMNS = {
  raft_identity: ["cluster_id", "member_id", "origin", "promotable_from", "peers", "recovery_epoch"],
  raft_hard: ["term", "vote", "commit_index"],
  raft_floor: ["idx", "term", "config", "chain", "config_index"],
  raft_applied: ["idx", "state_hash"],
  sm_state: ["state"],
  sm_part: ["name", "part"],
  sm_event: ["id", "event"],
  sm_reply: ["sequence", "command_id", "outcome"],
  sm_session: ["client", "last_index", "acknowledged"],
  sm_session_reply: ["client", "sequence", "outcome"],
} as const satisfies Record<string, readonly string[]>;

export type ChecksummedTable = keyof typeof CHECKSUMMED_COLUMNS;

const SEPARATOR = "\u0000";

/**
 * Returns the checksum of a row, which covers the name of its table and the values of the
 * `CHECKSUMMED_COLUMNS` columns, in order.
 */
export function rowChecksum(table: ChecksummedTable, ...values: readonly ColumnValue[]): number {
  let text: string = table;
  for (const value of values) text += SEPARATOR + encodeForChecksum(value);
  return Bun.hash.crc32(text);
}

/**
 * Encodes a value for the checksum. Different values never give the same text: null differs from the string
 * "null", and a number differs from a string of digits.
 */
function encodeForChecksum(value: ColumnValue): string {
  if (typeof value === "string") return `"${value}`;
  if (value instanceof Uint8Array) return `x${Buffer.from(value).toString("hex")}`;
  return String(value);
}

/**
 * Runs SQLite's integrity check, and compares every row with its checksum.
 *
 * @throws {StoreError} with the first damage that was found.
 */
export function verifyRows(raw: Database, path: string): void {
  const refuse = (what: string): never => {
    throw damagedDatabaseError(path, what);
  };
  try {
    const integrityResult = runIntegrityCheck(raw);
    if (integrityResult !== "ok") refuse(integrityResult);
    for (const table of checksummedTables()) {
      for (const row of rowsOf(raw, table)) {
        if (row["checksum"] !== checksumOf(table, row)) refuse(`a row of ${table} is not what was written`);
      }
    }
  } catch (error) {
    // An error that SQLite throws while it reads is reported as damage too.
    throw error instanceof StoreError ? error : refuse(messageOf(error));
  }
}

/** Runs SQLite's integrity check. Returns "ok", or the first damage that SQLite finds, as one line. */
function runIntegrityCheck(raw: Database): string {
  const found = raw.query<{ integrity_check: string }, []>("PRAGMA integrity_check(1)").get();
  return found?.integrity_check.replaceAll("\n", " ") ?? "it cannot be checked";
}

export function checksummedTables(): readonly ChecksummedTable[] {
  return Object.keys(CHECKSUMMED_COLUMNS) as ChecksummedTable[];
}

/**
 * Yields all rows of a table. They are read in batches, so that a large table such as the events is not in
 * memory at once.
 */
export function* rowsOf(
  raw: Database,
  table: ChecksummedTable,
): Generator<Readonly<Record<string, ColumnValue>>> {
  const batchSize = 512;
  const readBatch = raw.prepare<Record<string, ColumnValue>, [number]>(
    `SELECT rowid AS rowid, * FROM ${table} WHERE rowid > ? ORDER BY rowid LIMIT ${batchSize}`,
  );
  try {
    for (let afterRowId = Number.MIN_SAFE_INTEGER; ;) {
      const rows = readBatch.all(afterRowId);
      yield* rows;
      const last = rows.at(-1);
      if (last === undefined || rows.length < batchSize) return;
      afterRowId = last["rowid"] as number;
    }
  } finally {
    readBatch.finalize();
  }
}

export function checksumOf(table: ChecksummedTable, row: Readonly<Record<string, ColumnValue>>): number {
  return rowChecksum(table, ...CHECKSUMMED_COLUMNS[table].map((column) => row[column] ?? null));
}
