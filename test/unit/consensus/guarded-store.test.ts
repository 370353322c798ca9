import { expect, test } from "bun:test";
import type { LogIndex } from "../../../src/base/ids.ts";
import type { Log } from "../../../src/base/log.ts";
import { FullDiskTolerantStore } from "../../../src/consensus/guarded-store.ts";
import type { LogStore, StoreBatch } from "../../../src/raft/ports.ts";
import { DiskFullError } from "../../../src/store/store-error.ts";

const BATCH: StoreBatch = { snapshot: null, entries: [], hard: null, committed: [], mustSync: true };

function world(answers: readonly (Error | "taken")[]) {
  const left = [...answers];
  const at = { nowMs: 0, commitMs: 0, hasRoom: true, looked: 0, reused: 0 };
  const lines: string[] = [];
  const note = (event: string) => lines.push(event);
  const log: Log = { error: note, warn: note, info: note, debug: note };
  const write = () => {
    at.nowMs += at.commitMs;
    const answer = left.shift();
    if (answer instanceof Error) throw answer;
  };
  const store = {
    commit: () => {
      write();
      return [];
    },
    load: () => ({ floor: { index: 0 } }),
    compact: () => {
      write();
      return { index: 0 as LogIndex, term: 0 };
    },
  } as unknown as LogStore;
  const guarded = new FullDiskTolerantStore({
    store,
    refillDiskReserve: () => {
      at.looked += 1;
      return at.hasRoom;
    },
    checkpointToReuseWal: () => {
      at.reused += 1;
    },
    nowMs: () => at.nowMs,
    log,
  });
  return { at, lines, guarded, left };
}

const full = () => new DiskFullError("/data/guacamole.db");

test("on a full disk the same batch is written into the reserve; the same holds for a compaction", () => {
  const { at, lines, guarded } = world([full(), "taken", "taken"]);
  guarded.commit(BATCH);
  expect([at.reused, guarded.isFull, lines]).toEqual([1, true, ["disk.full"]]);
  guarded.commit(BATCH);
  expect(at.reused).toBe(1);
  let compacted = 0;
  const compact = () => {
    compacted += 1;
  };
  expect([guarded.checkFreeSpace(compact), guarded.checkFreeSpace(compact), compacted]).toEqual([
    true,
    false,
    1,
  ]);
  const compacting = world([full(), "taken"]);
  compacting.guarded.compact(5 as LogIndex);
  expect([compacting.at.reused, compacting.guarded.isFull]).toEqual([1, true]);
});

test("the member ends only if the second attempt fails, too", () => {
  expect(() => world([full(), full()]).guarded.commit(BATCH)).toThrow(DiskFullError);
  const later = world([full(), "taken", full(), "taken", full(), full()]);
  later.guarded.commit(BATCH);
  later.guarded.commit(BATCH);
  expect(later.at.reused).toBe(2);
  expect(() => later.guarded.commit(BATCH)).toThrow(DiskFullError);
});

test("a full disk is noticed before a write fails, and so is room on it, by one look in ten seconds", () => {
  const { at, lines, guarded } = world([]);
  const after = (ms: number) => {
    at.nowMs += ms;
    return [guarded.checkFreeSpace(() => lines.push("compacted")), guarded.isFull];
  };
  expect(after(0)).toEqual([false, false]);
  at.hasRoom = false;
  expect(after(9_999)).toEqual([false, false]);
  expect(after(1)).toEqual([true, true]);
  expect(after(10_000)).toEqual([false, true]);
  at.hasRoom = true;
  expect(after(10_000)).toEqual([true, false]);
  expect([at.looked, lines]).toEqual([4, ["disk.full", "compacted", "disk.room"]]);
});

test("any other error is thrown, and nothing is tried again", () => {
  const { at, guarded, left } = world([new Error("disk I/O error"), "taken"]);
  expect(() => guarded.commit(BATCH)).toThrow("disk I/O error");
  expect([at.reused, guarded.isFull, left.length]).toEqual([0, false, 1]);
});

test("the duration of commits is measured", () => {
  const { at, guarded } = world([]);
  for (const commitMs of [2, 400, 3]) {
    at.commitMs = commitMs;
    guarded.commit(BATCH);
  }
  expect([guarded.commitDurations.worstMs(at.nowMs), guarded.commitDurations.slowCount(at.nowMs)]).toEqual([
    400, 1,
  ]);
});
