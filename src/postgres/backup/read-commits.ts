/**
 * Adds up what each transaction does, from the output lines of `pg_waldump` 15 to 19. Counts are held in
 * memory only while their transaction is open.
 *
 * @see heapdesc.c, xactdesc.c, standbydesc.c, smgrdesc.c and dbasedesc.c
 */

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
const BLOCK_REFERENCE = /blkref #0: rel \d+\/(\d+)\/(\d+) blk \d+/;
const RELATION_PATH = /(\S*\/(\d+))\/(\d+)/;
/**
 * Flags of a heap DELETE record. The first is set for a speculative row of `ON CONFLICT` that was never
 * visible, and the second for a row that moves to another partition.
 */
const [SPECULATIVE_FLAG, PARTITION_MOVE_FLAG] = [0x08, 0x10];
/** The limit on counters in memory. There is one counter per subtransaction, kind of action and relation. */
const COUNTS_MAX = 100_000;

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
    if (manager === "Heap" && kind !== "INSERT") this.#readHeapRecord(xid, kind, description, previous);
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

  #readHeapRecord(xid: number, kind: string, description: string, previous: string): void {
    const [page, database, file] = BLOCK_REFERENCE.exec(description) ?? [];
    const flags = kind === "DELETE" ? Number(/flags:? (0x\w+)/.exec(description)?.[1]) : 0;
    if (database === "0") {
      // DROP DATABASE sets the `pg_database` row to invalid in place before it deletes the row, and no
      // rollback undoes that. So the recovery target must lie before the in-place update.
      const row = `${page} ${/\boff:? (\d+)/.exec(description)?.[1]}`;
      if (kind === "INPLACE") this.#lastInplaceUpdate = { row, previous };
      if (kind === "DELETE" && row === this.#lastInplaceUpdate.row)
        this.#count(xid, `mark 0 ${this.#lastInplaceUpdate.previous}`);
    } else if (kind.endsWith("UPDATE") || flags & PARTITION_MOVE_FLAG)
      this.#count(xid, `update ${database} ${file}`);
    else if (kind === "DELETE" && !(flags & SPECULATIVE_FLAG)) this.#count(xid, `delete ${database} ${file}`);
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
    for (const xid of [topXid, ...listAfter("subxacts")].map(Number)) {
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
      atMs: Date.parse(`${day}T${time}Z`),
      toLsn,
      databaseOid: inDatabase[0]?.[0][1] ?? "",
      of,
    };
  }
}
