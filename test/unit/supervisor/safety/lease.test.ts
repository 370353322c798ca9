import { describe, expect, test } from "bun:test";
import type { Epoch } from "../../../../src/base/ids.ts";
import { bootOffsetMs, hostTime } from "../../../../src/supervisor/process/host-time.ts";
import {
  extendedLease,
  isLeaseValid,
  type Lease,
  shutdownTimeouts,
  stopBudgetMs,
  stopsAtMs,
} from "../../../../src/supervisor/safety/lease.ts";

const epoch = (value: number): Epoch => value as Epoch;
const extension = (stampMs: number, changes: { epoch?: number; durationMs?: number } = {}) => ({
  epoch: epoch(changes.epoch ?? 3),
  stampMs,
  durationMs: changes.durationMs ?? 3_000,
});
const LEASE: Lease = { epoch: epoch(3), untilMs: 13_000, durationMs: 3_000 };

describe("an extension of a lease", () => {
  test("counts from its stamp, not from its receipt", () => {
    expect(extendedLease(null, extension(10_000), 10_900)).toEqual(LEASE);
    expect(extendedLease(LEASE, extension(10_500), 11_900)).toEqual({ ...LEASE, untilMs: 13_500 });
  });

  test("never shortens a lease", () => {
    expect(extendedLease(LEASE, extension(9_000), 10_500)).toBe(LEASE);
    expect(extendedLease(LEASE, extension(10_000), 10_500)).toBe(LEASE);
    expect(extendedLease(LEASE, extension(10_400, { durationMs: 1_000 }), 10_500)).toBe(LEASE);
  });

  test("is ignored if it has ended, or will end so soon that PostgreSQL would be stopped at once", () => {
    expect(extendedLease(null, extension(10_000), 13_000)).toBeNull();
    expect(extendedLease(null, extension(10_000), 12_000)).toBeNull();
    expect(extendedLease(null, extension(10_000), 11_999)).toEqual(LEASE);
  });

  test("is ignored if its stamp lies in the future: it is from another boot", () => {
    expect(extendedLease(null, extension(10_001), 10_000)).toBeNull();
    expect(extendedLease(LEASE, extension(10_501), 10_500)).toBe(LEASE);
  });

  test("is ignored for an older epoch, and starts a new lease for a newer one", () => {
    expect(extendedLease(LEASE, extension(10_500, { epoch: 2 }), 10_600)).toBe(LEASE);
    const shorter = extension(10_500, { epoch: 4, durationMs: 1_500 });
    expect(extendedLease(LEASE, shorter, 10_600)).toEqual({
      epoch: epoch(4),
      untilMs: 12_000,
      durationMs: 1_500,
    });
  });

  test("replaces an older lease that has expired", () => {
    expect(extendedLease(LEASE, extension(19_000), 19_500)).toEqual({ ...LEASE, untilMs: 22_000 });
  });
});

describe("the end of a lease", () => {
  test.each([
    [600, 200],
    [3_000, 1_000],
    [60_000, 1_000],
  ])("of %d ms begins %d ms before it", (durationMs, budgetMs) => {
    expect(stopBudgetMs(durationMs)).toBe(budgetMs);
    expect(stopsAtMs({ ...LEASE, durationMs })).toBe(LEASE.untilMs - budgetMs);
  });

  test("is the start of the shutdown: until then the lease is valid", () => {
    expect(isLeaseValid(LEASE, 11_999)).toBe(true);
    expect(isLeaseValid(LEASE, 12_000)).toBe(false);
    expect(isLeaseValid(null, 0)).toBe(false);
  });

  test("turns a shutdown that still runs into a kill, however late that began", () => {
    for (const nowMs of [12_000, 12_500, 12_999]) {
      const { fastMs, immediateMs } = shutdownTimeouts(LEASE, nowMs);
      expect(nowMs + fastMs + immediateMs).toBe(LEASE.untilMs);
      expect(fastMs).toBeGreaterThan(immediateMs);
    }
    expect(shutdownTimeouts(LEASE, 99_000)).toEqual({ fastMs: 0, immediateMs: 0 });
  });
});

describe("the host's time", () => {
  test("advances in whole milliseconds, and is the same for all processes of this boot", () => {
    const [mine, another] = [hostTime(), hostTime()];
    const first = mine.nowMs();
    expect(Number.isSafeInteger(first)).toBe(true);
    expect(another.nowMs() - first).toBeGreaterThanOrEqual(0);
    expect(another.nowMs() - first).toBeLessThan(60_000);
    expect(mine.bootId).toBe(another.bootId);
  });

  test("does not accept a stamp of another boot, whichever came first", () => {
    const boots = ["a", "b", "c", "d", "e"].map(bootOffsetMs);
    for (const here of boots) {
      for (const there of boots.filter((each) => each !== here)) {
        expect(extendedLease(null, extension(there + 50_000), here + 50_500)).toBeNull();
      }
    }
    expect(new Set(boots).size).toBe(boots.length);
  });
});
