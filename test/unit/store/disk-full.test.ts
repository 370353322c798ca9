import { Database } from "bun:sqlite";
import { describe, expect, test } from "bun:test";
import {
  closeSync,
  existsSync,
  openSync,
  readFileSync,
  rmSync,
  statfsSync,
  statSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import type { LogIndex, Term } from "../../../src/base/ids.ts";
import { FullDiskTolerantStore } from "../../../src/consensus/guarded-store.ts";
import type { LogStore } from "../../../src/raft/ports.ts";
import { openDatabase } from "../../../src/store/database.ts";
import { loadIdentity } from "../../../src/store/identity.ts";
import { storePaths } from "../../../src/store/marker.ts";
import { RESERVE_BYTES } from "../../../src/store/reserve.ts";
import type { SqliteLogStore } from "../../../src/store/sqlite-log-store.ts";
import { DiskFullError, isDiskFull, StoreError } from "../../../src/store/store-error.ts";
import { recorded } from "../../support/wording/outputs.ts";
import { wording } from "../../support/wording/wording.ts";
import { commandEntry, entry, formIn, inDirectory, M1, noteCommand, openStore, write } from "./sample.ts";
import { canMount, canMountImages, onLyingDisk, onTinyDisk } from "./tiny-disk.ts";

// A busy machine takes its time.

const MEGABYTE = 1024 * 1024;
// Without the right to mount there is no small disk to fill.
const cannotMount = !(await canMount());
// Nor is there everywhere a loop device to put a file system on.
const cannotMountImages = !(await canMountImages());

function append(store: LogStore, count: number): void {
  const first = store.load().last.index + 1;
  const entries = Array.from({ length: count }, (_, at) =>
    commandEntry(first + at, 1, noteCommand(`c${first + at}`)),
  );
  const commit = (first + count - 1) as LogIndex;
  write(store, { entries, committed: entries, hard: { term: 1 as Term, vote: M1, commit } });
}

function guard(store: SqliteLogStore): FullDiskTolerantStore {
  const ignore = () => undefined;
  return new FullDiskTolerantStore({
    store,
    refillDiskReserve: () => store.refillDiskReserve(),
    checkpointToReuseWal: () => store.checkpointToReuseWal(),
    nowMs: () => 0,
    log: { error: ignore, warn: ignore, info: ignore, debug: ignore },
  });
}

/** Takes all the room that is left. */
function fillUp(directory: string): void {
  const file = openSync(join(directory, "filler"), "a");
  const chunk = new Uint8Array(4096).fill(1);
  try {
    while (writeSync(file, chunk) > 0);
  } catch (error) {
    expect(error).toMatchObject({ code: "ENOSPC" });
  } finally {
    closeSync(file);
  }
}

function errorOf(action: () => void): unknown {
  try {
    action();
  } catch (error) {
    return error;
  }
  return null;
}

describe.skipIf(cannotMount)("a full disk (needs mounts)", () => {
  test("undoes the whole batch, and the store continues once there is room", () =>
    onTinyDisk(24 * MEGABYTE, (directory) => {
      const path = formIn(directory);
      let store = openStore(path);
      append(store, 50);
      fillUp(directory);
      const before = { ...store.load(), state: store.state, hash: store.stateHash() };
      const failure = errorOf(() => {
        for (;;) append(store, 20);
      });
      expect(failure).toBeInstanceOf(DiskFullError);
      expect((failure as Error).message).toContain(wording("is-full-free-space"));
      const kept = store.load();
      expect(kept.applied).toBeGreaterThanOrEqual(before.applied);
      expect(kept.applied).toBe(kept.last.index);
      expect(store.readEvents(0, 1e6)).toHaveLength(kept.applied - 1);
      // Again and again the same, and nothing of it stays.
      expect(errorOf(() => append(store, 400))).toBeInstanceOf(DiskFullError);
      expect(store.load()).toEqual(kept);

      rmSync(join(directory, "filler"));
      append(store, 400);
      expect(store.load().last.index).toBe((kept.last.index + 400) as LogIndex);
      store.close();
      store = openStore(path);
      expect(store.readEvents(0, 1e6)).toHaveLength(kept.applied + 400 - 1);
      expect(store.load().applied).toBe((kept.applied + 400) as LogIndex);
      store.close();
    }));

  test("leaves a store with a reserve a thousand entries, through restarts, and never gets a byte back from it", () =>
    onTinyDisk(40 * MEGABYTE, (directory) => {
      const path = formIn(directory);
      let store = openStore(path);
      expect(store.refillDiskReserve()).toBe(true);
      const { applied } = store.load();
      fillUp(directory);
      for (let start = 0; start < 4; start += 1) {
        expect(store.refillDiskReserve()).toBe(false);
        const guarded = guard(store);
        for (let count = 0; count < 250; count += 1) append(guarded, 1);
        store.close();
        expect(loadIdentity(path)).not.toBeNull();
        expect(statfsSync(directory).bavail).toBe(0);
        store = openStore(path);
      }
      expect(existsSync(`${path}-shm`)).toBe(false);
      expect(store.load().applied).toBe((applied + 1_000) as LogIndex);
      rmSync(join(directory, "filler"));
      expect(store.refillDiskReserve()).toBe(true);
      store.close();
    }));

  test("finds the reserve whole after the log has grown, and does not prevent the compaction of a log that is larger", () =>
    onTinyDisk(60 * MEGABYTE, (directory) => {
      const store = openStore(formIn(directory));
      const guarded = guard(store);
      const grow = () => {
        const first = store.load().last.index + 1;
        const entries = Array.from({ length: 100 }, (_, at) =>
          entry(first + at, 1, "noop", new Uint8Array(3_000)),
        );
        write(guarded, {
          entries,
          committed: entries,
          hard: { term: 1 as Term, vote: M1, commit: (first + 99) as LogIndex },
        });
      };
      const keepRoom = () => guarded.checkFreeSpace(() => guarded.compact(store.appliedIndex));
      for (let turn = 0; turn < 40; turn += 1) {
        grow();
        expect(keepRoom()).toBe(false);
      }
      fillUp(directory);
      for (let turn = 0; turn < 4; turn += 1) grow();
      expect([keepRoom(), guarded.isFull]).toEqual([true, true]);
      expect(store.load().floor.index).toBe(store.appliedIndex);
      // What was forgotten is room in the database.
      for (let turn = 0; turn < 30; turn += 1) grow();
      store.close();
    }));

  test("loses nothing when the reserve is used up", () =>
    onTinyDisk(24 * MEGABYTE, (directory) => {
      const path = formIn(directory);
      const store = openStore(path);
      store.refillDiskReserve();
      fillUp(directory);
      const guarded = guard(store);
      const failure = errorOf(() => {
        for (;;) append(guarded, 100);
      });
      expect(failure).toBeInstanceOf(DiskFullError);
      const kept = store.load();
      store.close();
      const again = openStore(path);
      expect(again.load()).toEqual(kept);
      again.close();
    }));

  test("during forming is reported, and leaves no files", () =>
    onTinyDisk(MEGABYTE, (directory) => {
      fillUp(directory);
      expect(errorOf(() => formIn(directory))).toBeInstanceOf(StoreError);
      rmSync(join(directory, "filler"));
      // Now only the forming itself finds no room.
      openDatabase(storePaths(directory).database).close();
      fillUp(directory);
      expect(errorOf(() => formIn(directory))).toBeInstanceOf(DiskFullError);
      rmSync(join(directory, "filler"));
      expect(loadIdentity(join(directory, "guacamole.db"))).toBeNull();
      formIn(directory);
    }));

  test("during a snapshot leaves the existing files", () =>
    onTinyDisk(12 * MEGABYTE, (directory) => {
      const store = openStore(formIn(directory));
      append(store, 100);
      const path = join(directory, "snapshot");
      const file = store.writeSnapshot(path);
      append(store, 100);
      fillUp(directory);
      expect(errorOf(() => store.writeSnapshot(path))).toBeInstanceOf(DiskFullError);
      expect(statSync(path).size).toBe(file.bytes);
      expect(existsSync(`${path}.new`)).toBe(false);
      store.close();
    }));
});

describe("the reserve", () => {
  test("really takes its space, and is written once", () =>
    inDirectory((directory) => {
      const path = formIn(directory);
      const start = () => {
        const store = openStore(path);
        expect(store.refillDiskReserve()).toBe(true);
        store.close();
        return readFileSync(path);
      };
      expect(start().equals(start())).toBe(true);
      for (const file of [path, `${path}-wal`]) {
        expect(statSync(file).blocks * 512).toBeGreaterThanOrEqual(RESERVE_BYTES);
        expect(statSync(file).mode & 0o777).toBe(0o600);
      }
    }));

  test("leaves no commit in the WAL of a closed database: that may be replaced, lose its WAL, or have a damaged one", () =>
    inDirectory((directory) => {
      const path = formIn(directory);
      const live = (count: number) => {
        const store = openStore(path);
        store.refillDiskReserve();
        for (let turn = 0; turn < count; turn += 1) append(store, 1);
        const { applied } = store.load();
        store.close();
        return { applied, database: readFileSync(path), wal: readFileSync(`${path}-wal`) };
      };
      const appliedWith = (database: Uint8Array, wal: Uint8Array) => {
        writeFileSync(path, database);
        writeFileSync(`${path}-wal`, wal);
        return live(0).applied;
      };
      const [early, late] = [live(20), live(20)];
      expect(appliedWith(early.database, late.wal)).toBe(early.applied);
      expect(appliedWith(late.database, early.wal)).toBe(late.applied);
      expect(appliedWith(late.database, new Uint8Array())).toBe(late.applied);
      for (const at of [0, 17, 41, 5_000, 100_000, 400_000]) {
        const wal = Buffer.from(late.wal);
        wal[at] = (wal[at] ?? 0) ^ 1;
        expect(appliedWith(late.database, wal)).toBe(late.applied);
      }
    }));

  test.skipIf(cannotMount)("is not taken if that would take the last room (needs mounts)", () =>
    onTinyDisk(10 * MEGABYTE, (directory) => {
      const store = openStore(formIn(directory));
      expect(store.refillDiskReserve()).toBe(false);
      store.close();
      expect(statfsSync(directory).bavail * statfsSync(directory).bsize).toBeGreaterThan(9 * MEGABYTE);
    }),
  );
});

describe("after an error of the disk", () => {
  test.skipIf(cannotMount)("SQLITE_FULL undoes the transaction (needs mounts)", () =>
    onTinyDisk(MEGABYTE, (directory) => {
      const raw = new Database(join(directory, "x.db"));
      raw.run("PRAGMA locking_mode = EXCLUSIVE");
      raw.run("PRAGMA journal_mode = WAL");
      raw.run("CREATE TABLE t (a BLOB)");
      const failure = errorOf(() => {
        for (;;) raw.transaction(() => raw.run("INSERT INTO t VALUES (zeroblob(9000))"))();
      });
      expect(failure).toMatchObject({ code: "SQLITE_FULL" });
      expect(isDiskFull(failure)).toBe(true);
      expect(raw.inTransaction).toBe(false);
      raw.close();
    }),
  );

  test.skipIf(cannotMountImages)(
    `SQLITE_FULL during a sync stops the store${cannotMountImages ? " (this kernel mounts no image)" : ""}`,
    () =>
      onLyingDisk(10 * MEGABYTE, (directory, mend) => {
        const path = formIn(directory);
        const store = openStore(path);
        let acknowledged = 0;
        const failure = errorOf(() => {
          for (let turn = 0; turn < 200; turn += 1) {
            append(store, 200);
            acknowledged = store.load().last.index;
          }
        });
        expect(failure).not.toBeInstanceOf(DiskFullError);
        expect(failure).toMatchObject({ code: "SQLITE_IOERR_FSYNC" });
        expect(() => append(store, 1)).toThrow(wording("after-failed-commit"));
        expect(() => store.compact(store.appliedIndex)).toThrow(wording("after-failed-commit"));
        store.close();
        mend();
        const again = openStore(path);
        expect(again.load().last.index as number).toBeGreaterThanOrEqual(acknowledged);
        expect(again.load().applied).toBe(again.load().last.index);
        // One of each command, that which forms the cluster included.
        expect(again.readEvents(0, 1e6).at(-1)?.id).toBe(again.appliedIndex - 1);
        expect(acknowledged).toBeGreaterThan(200);
        again.close();
      }),
  );

  test("any other error stops the store, and does not count as a full disk", () =>
    inDirectory(async (directory) => {
      const path = formIn(directory);
      openStore(path).close();
      // A limit on the size of files is no full disk: the kernel answers EFBIG.
      const blocks = Math.ceil(statSync(path).size / 512) + 256;
      const child = Bun.spawn(
        ["sh", "-c", 'trap "" XFSZ; ulimit -f "$1"; exec "$2" "$3" "$4" "$5"', "sh", String(blocks)].concat([
          process.execPath,
          join(import.meta.dir, "writer.ts"),
          "until-refused",
          path,
        ]),
        { stdout: "pipe", stderr: "inherit" },
      );
      const lines = (await new Response(child.stdout).text()).trim().split("\n");
      expect(await child.exited).toBe(0);
      const [code, after] = lines.slice(-2);
      expect(code).toStartWith("SQLITE_IOERR");
      expect(after).toEqual(recorded("broken-promise-nothing-is-written"));
      const acknowledged = Number(lines.findLast((line) => /^\d+$/.test(line)));
      expect(acknowledged).toBeGreaterThan(2);
      const store = openStore(path);
      expect(store.load().last.index as number).toBeGreaterThanOrEqual(acknowledged);
      expect(store.load().applied).toBe(store.load().last.index);
      store.close();
    }));
});
