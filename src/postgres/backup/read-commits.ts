/**
 * Adds up what each transaction does, from the output lines of `pg_waldump` 15 to 19. Counts are held in
 * memory only while their transaction is open.
 *
 * @see heapdesc.c, xactdesc.c, standbydesc.c, smgrdesc.c and dbasedesc.c
 */

import { parseLsn } from "../../base/lsn.ts";

/** `pg_waldump` is asked for the records of these resource managers. */
export const RESOURCE_MANAGERS = ["Heap", "Transaction", "Standby", "Storage", "Database"];

/**
 * The kinds of action that are counted for a transaction, each by a number:
 * - `delete` and `update` count rows by relfilenode.
 * - `create` and `remove` list relfilenodes. `replace` lists the removed files in whose tablespace the
 *   transaction also created a file.
 * - `lock` (an exclusive lock) and `drop` list the OIDs of relations of any kind.
 * - `drop-database` has an entry, whose number means nothing, if a database was dropped.
 */
type ActionKind = "delete" | "update" | "create" | "remove" | "replace" | "lock" | "drop" | "drop-database";

/** What a committed transaction has done in its database. */
export interface Commit {
  readonly xid: number;
  /** The ids of the transaction and of its committed subtransactions. */
  readonly xids: readonly number[];
  readonly atMs: number;
  /**
   * The recovery target that excludes the transaction: a recovery that stops after the record at this LSN
   * contains none of its effects.
   */
  readonly toLsn: string;
  readonly databaseOid: string;
  /** Returns the counts of one kind of action, keyed by relfilenode or OID. */
  readonly of: (action: ActionKind) => ReadonlyMap<number, number>;
}

const RECORD_LINE = /^rmgr: (\w+) .*? tx: +(\d+), lsn: \S+ prev (\S+), desc: ([A-Z_]+)\S* (.*)/;
const BLOCK_REFERENCE = /blkref #0: rel \d+\/(\d+)\/(\d+) blk (\d+)/;
const RELATION_PATH = /(\S*\/(\d+))\/(\d+)/;
/**
 * Flags of a heap DELETE record. The first is set for a speculative row of `ON CONFLICT` that was never
 * visible, and the second for a row that moves to another partition.
 */
const [SPECULATIVE_FLAG, PARTITION_MOVE_FLAG] = [0x08, 0x10];
/** The limit on counters in memory. There is one counter per subtransaction, kind of action and relation. */
const COUNTS_MAX = 100_000;

/** A version of a row that was deleted or updated. */
export interface RowChange extends Record<"databaseOid" | "file" | "ctid", string> {
  readonly kind: "delete" | "update";
  /** The row's next version. Null if the row was deleted, or moved to another partition. */
  readonly nextCtid: string | null;
}

/** Returns the change in a line of `pg_waldump`, unless the row is in a shared catalog or was never visible. */
export function rowChangeOf(line: string): RowChange | null {
  const [, manager, , , kind = "", description = ""] = RECORD_LINE.exec(line) ?? [];
  if (manager !== "Heap" || !(kind === "DELETE" || kind.endsWith("UPDATE"))) return null;
  const [, databaseOid = "0", file = "", block] = BLOCK_REFERENCE.exec(description) ?? [];
  const flags = kind === "DELETE" ? Number(/flags:? (0x\w+)/.exec(description)?.[1]) : 0;
  if (databaseOid === "0" || flags & SPECULATIVE_FLAG) return null;
  // An update names the page of the new version first, and that of the old version only if it is another one.
  const oldBlock = /blkref #1: rel \S+ blk (\d+)/.exec(description)?.[1] ?? block;
  const [offset, newOffset] = description.matchAll(/off:? (\d+)/g).map(([, number]) => number);
  return {
    ...{ databaseOid, file, ctid: `(${oldBlock},${offset})` },
    kind: kind === "DELETE" && !(flags & PARTITION_MOVE_FLAG) ? "delete" : "update",
    nextCtid: kind === "DELETE" ? null : `(${block},${newOffset})`,
  };
}

/** Returns the LSN of the record before the one in a line of `pg_waldump`, or null for any other line. */
export function previousLsnOf(line: string): number | null {
  const lsn = parseLsn(RECORD_LINE.exec(line)?.[3] ?? "");
  return lsn.ok ? lsn.value : null;
}

export class CommitReader {
  /** True if some records were not counted, because `COUNTS_MAX` was reached. */
  isOverflowed = false;
  /**
   * The counters of open transactions, by transaction id. A counter's key consists of the kind of action, the
   * database, and a relfilenode or OID.
   */
  readonly #countsByXid = new Map<number, Map<string, number>>();
  #counterCount = 0;
  /**
   * The last row of a shared catalog that was updated in place, and the LSN of the record before that update.
   */
  #lastInplaceUpdate = { row: "", previous: "" };

  /**
   * Processes one line of `pg_waldump`.
   * @returns the transaction if the line is its commit record, and otherwise null.
   */
  read(line: string): Commit | null {
    const [, manager, id, previous = "", kind = "", description = ""] = RECORD_LINE.exec(line) ?? [];
    const xid = Number(id);
    if (manager === "Heap" && kind !== "INSERT") {
      const row = rowChangeOf(line);
      if (row === null) this.#readSharedCatalog(xid, kind, description, previous);
      else this.#count(xid, `${row.kind} ${row.databaseOid} ${row.file}`);
    }
    // Each checkpoint logs the locks again in a record without a transaction id, so the holder is taken from
    // the record's description.
    if (manager === "Standby")
      for (const [, holder, database, oid] of description.matchAll(/xid (\d+) db (\d+) rel (\d+)/g))
        this.#count(Number(holder), `lock ${database} ${oid}`);
    if (manager === "Storage" && kind === "CREATE") {
      const [, directory, database = 0, file] = RELATION_PATH.exec(description) ?? [];
      for (const key of [`create ${database} ${file}`, `in 0 ${directory}`]) this.#count(xid, key);
    }
    if (manager === "Database" && kind === "DROP")
      this.#count(xid, `drop-database ${/\/(\d+)/.exec(description)?.[1]} 0`);
    return manager === "Transaction" && /^(?:COMMIT|ABORT)/.test(kind)
      ? this.#endTransaction(xid, kind, description, previous)
      : null;
  }

  /**
   * DROP DATABASE sets the `pg_database` row to invalid in place before it deletes the row, and no rollback
   * undoes that. So the recovery target must lie before the in-place update.
   */
  #readSharedCatalog(xid: number, kind: string, description: string, previous: string): void {
    const [page, database] = BLOCK_REFERENCE.exec(description) ?? [];
    if (database !== "0") return;
    const row = `${page} ${/\boff:? (\d+)/.exec(description)?.[1]}`;
    if (kind === "INPLACE") this.#lastInplaceUpdate = { row, previous };
    if (kind === "DELETE" && row === this.#lastInplaceUpdate.row)
      this.#count(xid, `mark 0 ${this.#lastInplaceUpdate.previous}`);
  }

  #count(xid: number, key: string): void {
    const counts = this.#countsByXid.get(xid) ?? new Map<string, number>();
    const before = counts.get(key) ?? 0;
    const isFull = before === 0 && this.#counterCount >= COUNTS_MAX;
    this.isOverflowed ||= isFull;
    if (xid === 0 || isFull) return;
    if (before === 0) this.#counterCount += 1;
    this.#countsByXid.set(xid, counts.set(key, before + 1));
  }

  /**
   * Handles a commit or abort record. A commit record does not list the subtransactions that were rolled
   * back, but each of them has already had its own abort record.
   */
  #endTransaction(recordXid: number, kind: string, description: string, previous: string): Commit | null {
    // The commit or abort record of a prepared transaction has the transaction's id before the time.
    const [, topXid = recordXid, day, time] = /^(?:(\d+): )?(\S+) (\S+)/.exec(description) ?? [];
    const listAfter = (label: string) =>
      description.split(`; ${label}: `)[1]?.split(";")[0]?.split(" ") ?? [];
    const totals = new Map<string, number>();
    const xids = [topXid, ...listAfter("subxacts")].map(Number);
    for (const xid of xids) {
      for (const [key, count] of this.#countsByXid.get(xid) ?? [])
        totals.set(key, (totals.get(key) ?? 0) + count);
      this.#counterCount -= this.#countsByXid.get(xid)?.size ?? 0;
      this.#countsByXid.delete(xid);
    }
    if (kind.startsWith("ABORT")) return null;
    for (const [, directory, database = 0, file] of listAfter("rels").map(
      (path) => RELATION_PATH.exec(path) ?? [],
    ))
      for (const action of totals.has(`in 0 ${directory}`) ? ["remove", "replace"] : ["remove"])
        totals.set(`${action} ${database} ${file}`, 1);
    // Dropped statistics of kind 2 belong to a relation.
    for (const each of listAfter("dropped stats"))
      if (each.startsWith("2/")) totals.set(`drop ${each.slice(2).replace("/", " ")}`, 1);
    const counts = [...totals].map(([key, count]) => [key.split(" "), count] as const);
    const inDatabase = counts.filter(([[, database]]) => database !== "0");
    const of = (action: ActionKind) =>
      new Map(inDatabase.flatMap(([[each, , id], count]) => (each === action ? [[Number(id), count]] : [])));
    const toLsn = counts.find(([[action]]) => action === "mark")?.[0][2] ?? previous;
    return {
      xid: Number(topXid),
      xids,
      atMs: Date.parse(`${day}T${time}Z`),
      toLsn,
      databaseOid: inDatabase[0]?.[0][1] ?? "",
      of,
    };
  }
}
