/**
 * Adds up what each transaction does, from the lines of `pg_waldump` 15 to 19. It keeps counts only for transactions that are open.
 *
 * @see heapdesc.c, xactdesc.c, standbydesc.c, smgrdesc.c and dbasedesc.c
 */

/** `pg_waldump` is asked for the records of these resource managers. */
export const MANAGERS = ["Heap", "Transaction", "Standby", "Storage", "Database"];

/**
 * Rows are counted by the number of their file in `delete` and `update`. `create` and `remove` have files too, and `replace` the removed
 * files whose tablespace has got a new one. `lock` (exclusively) and `drop` have the OIDs of relations of any kind, and `drop-database` any entry.
 */
type Deed = "delete" | "update" | "create" | "remove" | "replace" | "lock" | "drop" | "drop-database";

/** What a committed transaction has done in its database. */
export interface Commit {
  readonly xid: number;
  readonly atMs: number;
  /** A recovery that ends with the record at this position has nothing of the transaction. */
  readonly toLsn: string;
  readonly databaseOid: string;
  readonly of: (deed: Deed) => ReadonlyMap<number, number>;
}

const RECORD = /^rmgr: (\w+) .*? tx: +(\d+), lsn: \S+ prev (\S+), desc: ([A-Z_]+)\S* (.*)/;
const PAGE = /blkref #0: rel \d+\/(\d+)\/(\d+) blk \d+/;
const FILE = /(\S*\/(\d+))\/(\d+)/;
/** These flags of a deletion mark a row of `ON CONFLICT` that was never visible, and a row that moves to another partition. */
const [SPECULATIVE, MOVED] = [0x08, 0x10];
/** One count is of one subtransaction and one relation. */
const COUNTS_MAX = 100_000;

export class CommitReader {
  /** Some records were not counted, because too many counts were open at once. */
  isOverflowed = false;
  /** By transaction id. The key of a count has the deed, the database, and a file or an OID. */
  readonly #open = new Map<number, Map<string, number>>();
  #size = 0;
  /** The last row of a shared catalog that was overwritten, and the position of the record before that. */
  #overwritten = { row: "", previous: "" };

  /** @returns the transaction that this line commits, if it does. */
  read(line: string): Commit | null {
    const [, manager, id, previous = "", kind = "", words = ""] = RECORD.exec(line) ?? [];
    const xid = Number(id);
    if (manager === "Heap" && kind !== "INSERT") this.#readRow(xid, kind, words, previous);
    // Each checkpoint repeats the locks, in a record of no transaction.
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
      // DROP DATABASE marks the database as invalid before it deletes that row, and no rollback takes the mark back.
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

  /** A commit does not list the subtransactions that were rolled back. Each of those has ended with a record of its own. */
  #end(own: number, kind: string, words: string, previous: string): Commit | null {
    // The end of a prepared transaction names its id before the time.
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
    // Statistics of the kind 2 are those of a relation.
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
