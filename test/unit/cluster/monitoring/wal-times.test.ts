import { expect, test } from "bun:test";
import type { Lsn } from "../../../../src/base/lsn.ts";
import { PrimaryLsnHistory } from "../../../../src/cluster/monitoring/wal-times.ts";

const at = (lsn: number) => lsn as Lsn;

function timesOf(...seen: readonly (readonly [lsn: number, atMs: number])[]): PrimaryLsnHistory {
  const times = new PrimaryLsnHistory();
  for (const [lsn, atMs] of seen) times.record(at(lsn), atMs);
  return times;
}

test("a standby that has everything is not late, however long the primary has been quiet", () => {
  expect(timesOf([100, 0], [100, 60_000]).lagMsOf(at(100), 3_600_000)).toBe(0);
});

test("the lag counts from the first WAL that it lacks, not from the last that it has", () => {
  expect(timesOf([100, 0], [200, 60_000], [300, 65_000]).lagMsOf(at(100), 70_000)).toBe(10_000);
});

test("a last write right after another one counts", () => {
  expect(timesOf([100, 0], [200, 10]).lagMsOf(at(100), 70_000)).toBe(70_000);
});

test("positions that are written anew after a restore have their new time", () => {
  expect(timesOf([500, 0], [100, 50_000], [200, 60_000]).lagMsOf(at(100), 70_000)).toBe(10_000);
});

test("after a week of writes each age is right to some percent", () => {
  const week = 7 * 86_400;
  const times = new PrimaryLsnHistory();
  for (let second = 1; second <= week; second += 1) times.record(at(second), second * 1_000);
  for (const age of [100, 3_600, 86_400, week - 10]) {
    const told = times.lagMsOf(at(week - age - 1), week * 1_000) / 1_000;
    expect(told).toBeLessThanOrEqual(age);
    expect(told).toBeGreaterThan(0.9 * age);
  }
});
