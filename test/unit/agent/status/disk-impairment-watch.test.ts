import { expect, test } from "bun:test";
import { DiskImpairmentWatch } from "../../../../src/agent/status/disk-impairment-watch.ts";
import type { DiskStatus } from "../../../../src/cluster/observation.ts";
import type { CheckResult } from "../../../../src/cluster/probed-server.ts";

const SOUND: DiskStatus = {
  place: "data",
  lastSyncMs: 1,
  pendingMs: null,
  freeBytes: 1,
  totalBytes: 2,
  isFull: false,
};
const STALLED = { ...SOUND, pendingMs: 200 };
const FULL = { ...SOUND, isFull: true };
const FAILED: CheckResult = { connection: "works", write: "failed", detail: null };

const passed = (waiting: readonly string[] = [], rollbacks = 0): CheckResult => ({
  connection: "works",
  write: "works",
  detail: null,
  clients: { waiting, rollbacks },
});

/** The trouble is first seen at 0, and one test follows each second. @returns the hindrance a second after the last. */
function after(disk: DiskStatus, tests: readonly CheckResult[]) {
  const watch = new DiskImpairmentWatch();
  watch.update([disk], 0);
  for (const [at, result] of tests.entries()) watch.recordTest(result, 1_000 * (at + 1));
  return watch.update([disk], 1_000 * (tests.length + 1)).hindrance;
}

test("sound disks, and the supervisor's own, are not watched", () => {
  const watch = new DiskImpairmentWatch();
  expect(watch.update([SOUND, { ...FULL, place: "state" }], 0)).toEqual({});
  expect(watch.isWatching).toBe(false);
});

test("PostgreSQL counts as hindered since its last test that passed, or since the disk's trouble began", () => {
  expect(after(STALLED, [passed(), passed()])).toBeNull();
  expect(after(STALLED, [passed(), FAILED, FAILED])).toEqual({ sign: "test", forMs: 3_000 });
  expect(after(STALLED, [FAILED])).toEqual({ sign: "test", forMs: 2_200 });
  expect(after(STALLED, [FAILED, passed()])).toBeNull();
});

test("only a statement that waits at every test counts, and not a new one each time", () => {
  const busy = [passed(["a"]), passed(["b"]), passed(["c"])];
  expect(after(STALLED, busy)).toBeNull();
  const stuck = [passed(["a"]), passed(["a", "b"]), passed(["a"])];
  expect(after(STALLED, stuck)).toEqual({ sign: "waits", forMs: 3_000 });
  expect(after(FULL, stuck)).toBeNull();
});

test("rollbacks count beside a disk that refuses writes, and not beside one that hangs", () => {
  const failing = [7, 8, 8, 9, 9].map((count) => passed([], count));
  expect(after(FULL, failing)).toEqual({ sign: "rollbacks", forMs: 2_000 });
  expect(after({ ...STALLED, isRefusing: true }, failing)?.sign).toBe("rollbacks");
  expect(after(STALLED, failing)).toBeNull();
  expect(after(FULL, [passed([], 7), passed([], 7)])).toBeNull();
  expect(after(FULL, failing.slice(0, 3))?.forMs).toBe(0);
});

test("a disk that has recovered begins the next trouble with nothing against it", () => {
  const watch = new DiskImpairmentWatch();
  watch.update([FULL], 0);
  watch.update([SOUND], 5_000);
  expect(watch.update([FULL], 6_000).hindrance?.forMs).toBe(0);
});
