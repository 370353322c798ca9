/** What makes the log and the vote durable: SQLite's settings, one transaction for each batch, and its sync. */

import { Database } from "bun:sqlite";
import { describe, expect, spyOn, test } from "bun:test";
import { realpathSync, statSync } from "node:fs";
import { join } from "node:path";
import { AssertionError } from "../../../src/base/assert.ts";
import type { LogIndex, Term } from "../../../src/base/ids.ts";
import { openDatabase, runInTransaction, type StoreDatabase } from "../../../src/store/database.ts";
import { SqliteLogStore } from "../../../src/store/sqlite-log-store.ts";
import { StateMachine } from "../../../src/store/state-machine.ts";
import { DiskFullError } from "../../../src/store/store-error.ts";
import { UNSYNCED_COMMITS_MAX } from "../../../src/store/wal-check.ts";
import { PowerCut } from "../disk/power-cut.ts";
import {
  commandEntry,
  configOf,
  entry,
  formIn,
  inMemory,
  M1,
  M2,
  RULES,
  tokenCommand,
  write,
} from "./sample.ts";

const SYNCED = 2;
const UNSYNCED = 1;

const hard = (term: number, commit: number, vote = M1) => ({
  term: term as Term,
  vote,
  commit: commit as LogIndex,
});

function pragmaOf({ raw }: StoreDatabase, name: string): unknown {
  return Object.values(raw.prepare(`PRAGMA ${name}`).get() ?? {})[0];
}

/** A store with the entries 1 and 2 of term 1. */
function withStore(body: (store: SqliteLogStore, database: StoreDatabase) => unknown): Promise<void> {
  return inMemory(async (directory) => {
    const database = openDatabase(formIn(directory));
    try {
      await body(new SqliteLogStore(database, RULES), database);
    } finally {
      database.close();
    }
  });
}

/** SQLite then reports a full disk as soon as the file would have to grow. */
function fillDisk(database: StoreDatabase): void {
  database.raw.run(`PRAGMA max_page_count = ${pragmaOf(database, "page_count")}`);
}

describe("the database", () => {
  test("syncs its commits, leaves checkpoints to the store, and trusts neither mapped memory nor its schema", () =>
    withStore((_store, database) => {
      const expected = {
        journal_mode: "wal",
        synchronous: SYNCED,
        wal_autocheckpoint: 0,
        journal_size_limit: 16 * 1024 * 1024,
        cache_size: -256,
        trusted_schema: 0,
      };
      const names = Object.keys(expected);
      expect(Object.fromEntries(names.map((name) => [name, pragmaOf(database, name)]))).toEqual(expected);
      expect(pragmaOf(database, "mmap_size") ?? 0).toBe(0);
    }));

  test.each(["journal_mode", "synchronous", "mmap_size", "trusted_schema", "wal_autocheckpoint"])(
    "is refused if SQLite ignores the setting %s",
    (name) =>
      inMemory((directory) => {
        const path = formIn(directory);
        using _answer = answering(`PRAGMA ${name}`, { [name]: 1 });
        expect(() => openDatabase(path)).toThrow(`SQLite keeps ${name} = 1`);
      }),
  );

  test("opens with an SQLite that cannot map memory, but not with one that lacks another setting", () =>
    inMemory((directory) => {
      const path = formIn(directory);
      {
        using _answer = answering("PRAGMA mmap_size", null);
        openDatabase(path).close();
      }
      using _answer = answering("PRAGMA synchronous", null);
      expect(() => openDatabase(path)).toThrow("SQLite keeps synchronous = undefined");
    }));

  test("is refused to a second user, although the first has not written yet", () =>
    withStore((_store, { path }) => expect(() => openDatabase(path)).toThrow("is in use")));

  test("gets private directories that a power failure does not take away", () =>
    inMemory((directory) => {
      const root = realpathSync(directory);
      const made = [join(root, "data"), join(root, "data/raft")];
      using powerCut = new PowerCut(root, root);
      openDatabase(join(root, "data/raft/store.db")).close();
      expect(made.map((path) => [powerCut.keepsName(path), statSync(path).mode & 0o777])).toEqual([
        [true, 0o700],
        [true, 0o700],
      ]);
    }));

  test("keeps nothing of a transaction that fails, and names a full disk as such", () =>
    withStore((_store, database) => {
      const { raw } = database;
      const failing = () => {
        raw.run("CREATE TABLE notes (text)");
        throw new Error("no more");
      };
      expect(() => runInTransaction(database, failing)).toThrow("no more");
      expect(() => raw.run("SELECT * FROM notes")).toThrow("no such table");
      fillDisk(database);
      const large = () => void raw.run("CREATE TABLE notes AS SELECT zeroblob(10000000)");
      expect(thrownBy(() => runInTransaction(database, large))).toMatchObject(FULL_DISK);
    }));
});

describe("a batch", () => {
  test("that changes only the commit index is unsynced, but never too many in a row", () =>
    withStore((store, database) => {
      write(store, { hard: hard(2, 1) });
      const syncModes = Array.from({ length: 2 * (UNSYNCED_COMMITS_MAX + 1) }, () => {
        write(store, { hard: hard(2, 2), mustSync: false });
        return pragmaOf(database, "synchronous");
      });
      const row = [...Array(UNSYNCED_COMMITS_MAX).fill(UNSYNCED), SYNCED];
      expect(syncModes).toEqual([...row, ...row]);
    }));

  test("with only a new term, only a new vote or only a snapshot must ask for a sync", () =>
    withStore((store) => {
      write(store, { hard: hard(2, 2) });
      const snapshot = {
        meta: { ...entry(9, 2, "noop"), config: { index: 1 as LogIndex, config: configOf([M1]) } },
        content: "",
      };
      for (const batch of [{ hard: hard(3, 2) }, { hard: hard(2, 2, M2) }, { snapshot }])
        expect(() => write(store, { ...batch, mustSync: false })).toThrow("wait for the disk");
      expect(write(store, { mustSync: false })).toEqual([]);
    }));

  test.each([
    ["an entry of a term that is not stored", { entries: [entry(3, 2, "noop")] }],
    ["a commit index beyond the log", { entries: [entry(3, 1, "noop")], hard: hard(1, 4) }],
  ])("with %s is refused as a whole", (_what, batch) =>
    withStore((store, database) => {
      expect(() => write(store, batch)).toThrow(AssertionError);
      expect(new SqliteLogStore(database, RULES).load().last.index as number).toBe(2);
    }),
  );

  test("that finds the disk full changes nothing, in the file or in memory, and can be repeated", () =>
    withStore((store, database) => {
      const added = commandEntry(3, 2, tokenCommand("c3"));
      const batch = {
        entries: [added, entry(4, 2, "noop", new Uint8Array(1_000_000))],
        hard: hard(2, 3),
        committed: [added],
      };
      const before = store.load();
      fillDisk(database);
      expect(thrownBy(() => write(store, batch))).toMatchObject(FULL_DISK);
      expect(store.load()).toEqual(before);
      database.raw.run("PRAGMA max_page_count = 1000000");
      expect(write(store, batch)).toHaveLength(1);
      expect(new SqliteLogStore(database, RULES).load()).toMatchObject({ last: { index: 4 }, applied: 3 });
    }));

  test("that finds the disk full leaves the state's hash, which other members compare", () =>
    withStore((store, database) => {
      const added = commandEntry(3, 2, tokenCommand("c3"));
      write(store, { entries: [added], hard: hard(2, 3), committed: [added] });
      const before = store.stateHash();
      fillDisk(database);
      const large = { entries: [entry(4, 2, "noop", new Uint8Array(1_000_000))] };
      expect(thrownBy(() => write(store, large))).toMatchObject(FULL_DISK);
      expect(before).not.toBeNull();
      expect(store.stateHash()).toEqual(before);
    }));

  test("whose commands were applied before the disk was found full leaves the state as it was", () =>
    withStore((store, database) => {
      const added = commandEntry(3, 2, tokenCommand("c3"));
      const batch = { entries: [added], hard: hard(2, 3), committed: [added] };
      const before = { log: store.load(), state: store.state };
      const { flush } = StateMachine.prototype;
      using _full = spyOn(StateMachine.prototype, "flush").mockImplementationOnce(function (
        this: StateMachine,
      ) {
        flush.call(this);
        throw Object.assign(new Error("full"), { code: "SQLITE_FULL" });
      });
      expect(() => write(store, batch)).toThrow(DiskFullError);
      expect({ log: store.load(), state: store.state }).toEqual(before);
      write(store, batch);
      expect(new SqliteLogStore(database, RULES).state?.tokens.map(({ id }) => id)).toEqual(["t0", "c3"]);
    }));

  test("with a snapshot replaces the log and the state", () =>
    withStore((leader, { path }) => {
      const added = commandEntry(3, 2, tokenCommand("c3"));
      write(leader, { entries: [added], hard: hard(2, 3), committed: [added] });
      const content = `${path}.snapshot`;
      const { meta } = leader.writeSnapshot(content);
      return withStore((follower, database) => {
        write(follower, { snapshot: { meta, content }, hard: hard(2, 3) });
        expect(new SqliteLogStore(database, RULES).state).toEqual(leader.state);
      });
    }));

  test("within a caller's transaction leaves its end to the caller", () =>
    withStore((store, { raw }) => {
      raw.run("BEGIN IMMEDIATE");
      write(store, { entries: [entry(3, 1, "noop")] });
      expect(() => write(store, { entries: [entry(9, 1, "noop")] })).toThrow(AssertionError);
      expect(raw.inTransaction).toBe(true);
      raw.run("ROLLBACK");
    }));
});

const FULL_DISK = { name: "DiskFullError", cause: { code: "SQLITE_FULL" } };

function thrownBy(body: () => unknown): unknown {
  try {
    body();
  } catch (error) {
    return error;
  }
  return null;
}

/** Has SQLite answer one query with this row. */
function answering(sql: string, row: object | null): Disposable {
  const { query } = Database.prototype;
  return spyOn(Database.prototype, "query").mockImplementation(function (this: Database, asked: string) {
    return asked === sql ? { get: () => row } : query.call(this, asked);
  } as typeof query);
}
