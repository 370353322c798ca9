/**
 * Adds up what each transaction does, from the output lines of `pg_waldump` 15 to 19. Counts are held in
 * memory only while their transaction is open.
 *
 * @see heapdesc.c, xactdesc.c, standbydesc.c, smgrdesc.c and dbasedesc.c
 */

/** `pg_waldump` is asked for the records of these resource managers. */
export const MANAGERS = ["Heap", "Transaction", "Standby", "Storage", "Database"];

/**
 * The kinds of action that are counted for a transaction, each by a number:
 * - `delete` and `update` count rows by relfilenode.
 * - `create` and `remove` list relfilenodes. `replace` lists the removed files in whose tablespace the
 *   transaction also created a file.
 * - `lock` (an exclusive lock) and `drop` list the OIDs of relations of any kind.
 * - `drop-database` has an entry, whose number means nothing, if a database was dropped.
 */
type Deed = "delete" | "update" | "create" | "remove" | "replace" | "lock" | "drop" | "drop-database";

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
  readonly of: (deed: Deed) => ReadonlyMap<number, number>;
}

const RECORD = /^rmgr: (\w+) .*? tx: +(\d+), lsn: \S+ prev (\S+), desc: ([A-Z_]+)\S* (.*)/;
const PAGE = /blkref #0: rel \d+\/(\d+)\/(\d+) blk \d+/;
const FILE = /(\S*\/(\d+))\/(\d+)/;
/**
 * Flags of a heap DELETE record. The first is set for a speculative row of `ON CONFLICT` that was never
 * visible, and the second for a row that moves to another partition.
 */
const [SPECULATIVE, MOVED] = [0x08, 0x10];
/** The limit on counters in memory. There is one counter per subtransaction, kind of action and relation. */
const COUNTS_MAX = 100_000;

export class CommitReader {
  /** True if some records were not counted, because `COUNTS_MAX` was reached. */
  isOverflowed = false;
  /**
   * The counters of open transactions, by transaction id. A counter's key consists of the kind of action, the
   * database, and a relfilenode or OID.
   */
  readonly #open = new Map<number, Map<string, number>>();
  #size = 0;
  /**
   * The last row of a shared catalog that was updated in place, and the LSN of the record before that update.
   */
  #overwritten = { row: "", previous: "" };

  /**
   * Processes one line of `pg_waldump`.
   * @returns the transaction if the line is its commit record, and otherwise null.
   */
  read(line: string): Commit | null {
    const [, manager, id, previous = "", kind = "", words = ""] = RECORD.exec(line) ?? [];
    const xid = Number(id);
    if (manager === "Heap" && kind !== "INSERT") this.#readRow(xid, kind, words, previous);
    // Each checkpoint logs the locks again in a record without a transaction id, so the holder is taken from
    // the record's description.
    if (manager === "Standby")
      for (const [, holder, database, oid] of words.matchAll(/xid (\d+) db (\d+) rel (\d+)/g))
        this.#count(Number(holder), `lock ${database} ${oid}`);
    if (manager === "Storage" && kind === "CREATE") {
      const [, directory, database = 0, file] = FILE.exec(words) ?? [];
      for (const key of [`create ${database} ${file}`, `in 0 ${directory}`]) this.#count(xid, key);
    }
    if (manager === "Database" && kind === "DROP")
      this.#count(xid, `drop-database ${/\/(\d+)/.exec(words)?.[1]} 0`);
    return manager === "Transaction" && /^(?:COMMIT|ABORT)/.test(kind)
      ? this.#end(xid, kind, words, previous)
      : null;
  }

  #readRow(xid: number, kind: string, words: string, previous: string): void {
    const [page, database, file] = PAGE.exec(words) ?? [];
    const flags = kind === "DELETE" ? Number(/flags:? (0x\w+)/.exec(words)?.[1]) : 0;
    if (database === "0") {
      // DROP DATABASE sets the `pg_database` row to invalid in place before it deletes the row, and no
      // rollback undoes that. So the recovery target must lie before the in-place update.
      const row = `${page} ${/\boff:? (\d+)/.exec(words)?.[1]}`;
      if (kind === "INPLACE") this.#overwritten = { row, previous };
      if (kind === "DELETE" && row === this.#overwritten.row)
        this.#count(xid, `mark 0 ${this.#overwritten.previous}`);
    } else if (kind.endsWith("UPDATE") || flags & MOVED) this.#count(xid, `update ${database} ${file}`);
    else if (kind === "DELETE" && !(flags & SPECULATIVE)) this.#count(xid, `delete ${database} ${file}`);
  }

  #count(xid: number, key: string): void {
    const counts = this.#open.get(xid) ?? new Map<string, number>();
    const before = counts.get(key) ?? 0;
    const isFull = before === 0 && this.#size >= COUNTS_MAX;
    this.isOverflowed ||= isFull;
    if (xid === 0 || isFull) return;
    if (before === 0) this.#size += 1;
    this.#open.set(xid, counts.set(key, before + 1));
  }

  /**
   * Handles a commit or abort record. A commit record does not list the subtransactions that were rolled
   * back, but each of them has already had its own abort record.
   */
  #end(own: number, kind: string, words: string, previous: string): Commit | null {
    // The commit or abort record of a prepared transaction has the transaction's id before the time.
    const [, top = own, day, time] = /^(?:(\d+): )?(\S+) (\S+)/.exec(words) ?? [];
    const listed = (label: string) => words.split(`; ${label}: `)[1]?.split(";")[0]?.split(" ") ?? [];
    const all = new Map<string, number>();
    for (const xid of [top, ...listed("subxacts")].map(Number)) {
      for (const [key, count] of this.#open.get(xid) ?? []) all.set(key, (all.get(key) ?? 0) + count);
      this.#size -= this.#open.get(xid)?.size ?? 0;
      this.#open.delete(xid);
    }
    if (kind.startsWith("ABORT")) return null;
    for (const [, directory, database = 0, file] of listed("rels").map((path) => FILE.exec(path) ?? []))
      for (const deed of all.has(`in 0 ${directory}`) ? ["remove", "replace"] : ["remove"])
        all.set(`${deed} ${database} ${file}`, 1);
    // Dropped statistics of kind 2 belong to a relation.
    for (const each of listed("dropped stats"))
      if (each.startsWith("2/")) all.set(`drop ${each.slice(2).replace("/", " ")}`, 1);
    const counts = [...all].map(([key, count]) => [key.split(" "), count] as const);
    const inDatabase = counts.filter(([[, database]]) => database !== "0");
    const of = (deed: Deed) =>
      new Map(inDatabase.flatMap(([[each, , id], count]) => (each === deed ? [[Number(id), count]] : [])));
    const toLsn = counts.find(([[deed]]) => deed === "mark")?.[0][2] ?? previous;
    return {
      xid: Number(top),
      atMs: Date.parse(`${day}T${time}Z`),
      toLsn,
      databaseOid: inDatabase[0]?.[0][1] ?? "",
      of,
    };
  }
}
