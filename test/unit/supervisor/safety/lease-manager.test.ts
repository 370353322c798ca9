/** Each lease is granted at 10,000 for epoch 3. Its shutdown is due at 12,000, and it expires at 13,000. */

import { describe, expect, test } from "bun:test";
import { mkdirSync, writeFileSync } from "node:fs";
import { LeaseFile } from "../../../../src/supervisor/safety/lease-file.ts";
import { epoch } from "../../../support/situation.ts";
import { LeasedHost } from "./leased-host.ts";
import { fileOfEachTest } from "./state-directory.ts";

const file = fileOfEachTest("lease.json");
const LEASE = { epoch: epoch(3), untilMs: 13_000, durationMs: 3_000 };
const NO_LEASE = { code: "no-lease" };
const onDiskNow = () => new LeaseFile(file()).initial;

async function leasedStandby(): Promise<LeasedHost> {
  const host = new LeasedHost(file());
  await host.grant();
  return host;
}

async function leasedPrimary(): Promise<LeasedHost> {
  const host = await leasedStandby();
  await host.leases.beginAsPrimary(epoch(3));
  return host;
}

describe("F6: a server becomes primary", () => {
  test("under a lease that is reported, on disk, and guarded by the watchdog", async () => {
    await using host = await leasedStandby();
    expect(onDiskNow()).toMatchObject({ value: { ...LEASE, bootId: host.bootId, isReigning: false } });
    expect([host.reported, host.isWatchdogArmed, host.leases.isEnforcing]).toEqual([null, false, false]);
    await host.leases.beginAsPrimary(epoch(3));
    expect(onDiskNow()).toMatchObject({ value: { isReigning: true } });
    expect([host.reported, host.isWatchdogArmed, host.leases.isEnforcing]).toEqual([LEASE, true, true]);
  });

  test("not without a lease of its epoch, and not without a required watchdog", async () => {
    await using host = new LeasedHost(file());
    await expect(host.leases.beginAsPrimary(epoch(3))).rejects.toMatchObject(NO_LEASE);
    await host.grant();
    for (const other of [2, 4])
      await expect(host.leases.beginAsPrimary(epoch(other))).rejects.toMatchObject(NO_LEASE);
    host.doesWatchdogWork = false;
    await expect(host.leases.beginAsPrimary(epoch(3))).rejects.toMatchObject({ code: "no-watchdog" });
    expect(host.leases.isEnforcing).toBe(false);
  });

  test("not by repeating the request while the file cannot be written", async () => {
    await using host = await leasedStandby();
    mkdirSync(`${file()}.new`);
    for (const _ of ["first", "repeated"])
      await expect(host.leases.beginAsPrimary(epoch(3))).rejects.toMatchObject({ code: "EISDIR" });
  });

  test("not if the lease runs out while the file is written", async () => {
    await using host = await leasedStandby();
    const begun = host.leases.beginAsPrimary(epoch(3));
    host.nowMs = 12_000;
    await expect(begun).rejects.toMatchObject(NO_LEASE);
  });
});

test("a lease is shown as valid until its shutdown is due, or its epoch is pledged", async () => {
  await using host = await leasedPrimary();
  host.nowMs = 11_999;
  expect(host.leases.validLease).toEqual({ epoch: epoch(3), remainingMs: 1_001 });
  host.pledgedEpoch = 3;
  expect([host.leases.validLease, host.leases.isEnforcing]).toEqual([null, true]);
  host.pledgedEpoch = 0;
  host.nowMs = 12_000;
  expect(host.leases.validLease).toBeNull();
});

describe("F6: when a lease runs out", () => {
  test("the primary is stopped once, within what is left, and only then is the lease dropped", async () => {
    await using host = await leasedPrimary();
    host.runUntil(11_999);
    expect([host.leases.tick(), host.stops]).toEqual([false, []]);
    host.runUntil(12_000);
    expect(host.stops).toEqual([["fast", 700, 300]]);
    host.fed.length = 0;
    host.runUntil(12_500);
    expect([host.leases.tick(), host.stops.length]).toEqual([true, 1]);
    expect(host).toMatchObject({ fed: [], expired: [], reported: LEASE, isWatchdogArmed: true, logged: [] });
    await host.endStop();
    expect(host).toMatchObject({ expired: [3], reported: null, isWatchdogArmed: false, alarmAtMs: null });
    expect([await host.stored(), host.leases.tick(), host.logged]).toEqual([
      null,
      false,
      ["supervisor.lease.ended"],
    ]);
    expect(host.fields).toEqual({ epoch: 3, wasReigning: true, leftMs: 500 });
  });

  test.each([
    ["leaves the server running", false],
    ["fails", new Error("EPERM")],
  ])("a stop that %s is repeated, and the watchdog starves", async (_, outcome) => {
    await using host = await leasedPrimary();
    host.runUntil(12_000);
    host.fed.length = 0;
    await host.endStop(outcome);
    host.runUntil(12_020);
    expect(host.stops).toHaveLength(2);
    expect(host.fields).toMatchObject({ epoch: 3 });
    expect(host).toMatchObject({
      fed: [],
      expired: [],
      isWatchdogArmed: true,
      logged: ["supervisor.lease.not-ended"],
    });
  });

  test("the stop is as punctual if the last extension has arrived late", async () => {
    await using host = await leasedPrimary();
    host.runUntil(11_900);
    await host.leases.extend({ epoch: epoch(3), stampMs: 10_100, durationMs: 3_000 });
    host.runUntil(12_100);
    expect(host.stops).toHaveLength(1);
  });

  test("neither an extension nor a release cancels the stop", async () => {
    await using host = await leasedPrimary();
    host.runUntil(12_000);
    await host.grant();
    host.leases.release(epoch(3));
    expect([host.leases.validLease, host.reported]).toEqual([null, LEASE]);
  });

  test("a standby keeps running, but one that somebody else has promoted is stopped", async () => {
    await using host = await leasedStandby();
    host.runUntil(12_000);
    expect(host).toMatchObject({ stops: [], expired: [3], ticks: [] });
    await host.grant();
    host.isPromoted = true;
    host.runUntil(14_000);
    expect(host.stops).toHaveLength(1);
  });

  test("a primary that has stopped committing may finish its shutdown", async () => {
    await using host = await leasedPrimary();
    host.hasStoppedCommitting = true;
    host.runUntil(11_000);
    expect(host).toMatchObject({ reported: null, isWatchdogArmed: false });
    expect(await host.stored()).toMatchObject({ isReigning: false });
    host.runUntil(13_000);
    expect(host.stops).toEqual([]);
  });
});

describe("an extension", () => {
  test("postpones the stop without waiting for the disk, and feeds the watchdog at once", async () => {
    await using host = await leasedPrimary();
    host.nowMs = 10_400;
    await host.grant();
    expect(onDiskNow()).toMatchObject({ value: { untilMs: 13_000 } });
    expect(host).toMatchObject({ fed: [3_000], reported: { untilMs: 13_400 } });
    expect(await host.stored()).toMatchObject({ untilMs: 13_400, isReigning: true });
    host.runUntil(12_399);
    expect(host.stops).toEqual([]);
  });

  test("is valid even if it cannot be written", async () => {
    await using host = await leasedPrimary();
    mkdirSync(`${file()}.new`);
    host.nowMs = 10_400;
    await host.grant();
    expect(await host.stored()).toMatchObject({ untilMs: 13_000 });
    expect(host.fields).toEqual({ error: expect.stringContaining("EISDIR") });
    expect([host.leases.validLease?.remainingMs, host.logged]).toEqual([
      3_000,
      ["supervisor.lease.not-kept"],
    ]);
  });

  test("F6: waits for the disk if it finds a primary, or is of a new epoch", async () => {
    await using host = await leasedStandby();
    host.nowMs = 10_400;
    host.isPromoted = true;
    await host.grant();
    expect(onDiskNow()).toMatchObject({ value: { epoch: 3, isReigning: true } });
    await host.grant(4);
    expect(onDiskNow()).toMatchObject({ value: { epoch: 4, isReigning: true } });
    host.isPromoted = false;
    await host.grant(5);
    expect(onDiskNow()).toMatchObject({ value: { epoch: 5, isReigning: false } });
  });

  test("that is too old changes nothing", async () => {
    await using host = new LeasedHost(file());
    await host.grant(3, 8_000);
    expect([host.leases.validLease, host.alarmAtMs]).toEqual([null, null]);
    await host.grant();
    host.runUntil(11_010);
    await host.grant(3, 10_000);
    expect(host.alarmAtMs).toBe(11_020);
  });
});

describe("the ticks", () => {
  test("pause for the first sixth of a lease, and report that pause once", async () => {
    await using host = await leasedPrimary();
    host.nowMs = 10_100;
    await host.grant();
    host.runUntil(10_640);
    expect(host).toMatchObject({ ticks: [0, 500, 0, 0], fed: [3_000, 2_500, 2_480, 2_460] });
  });

  test("resume at once when the member has exited, unless they were stopped", async () => {
    await using host = await leasedPrimary();
    host.nowMs = 10_100;
    host.leases.resumeTicks();
    expect(host).toMatchObject({ ticks: [100], alarmAtMs: 10_120 });
    host.leases.stopTicking();
    host.leases.resumeTicks();
    expect(host.alarmAtMs).toBeNull();
  });

  test("do not feed a watchdog that cannot be armed", async () => {
    await using host = await leasedPrimary();
    host.doesWatchdogWork = false;
    host.leases.tick();
    expect(host).toMatchObject({ ticks: [0], fed: [] });
  });

  test("do not run without a lease", async () => {
    await using host = new LeasedHost(file());
    host.isPromoted = true;
    host.leases.resumeTicks();
    host.leases.release(epoch(3));
    expect([host.leases.isEnforcing, host.alarmAtMs, host.logged]).toEqual([false, null, []]);
  });
});

test("F6: a lease is released for its own epoch, but not for an older one", async () => {
  await using host = await leasedPrimary();
  host.leases.release(epoch(2));
  expect(host.reported).toEqual(LEASE);
  host.leases.release(epoch(3));
  expect(host).toMatchObject({ reported: null, isWatchdogArmed: false, alarmAtMs: null, stops: [] });
  expect([await host.stored(), host.leases.validLease]).toEqual([null, null]);
  expect([host.logged, host.fields]).toEqual([["supervisor.lease.released"], { epoch: 3 }]);
});

test("the end of a server that was not primary under a lease changes nothing", async () => {
  await using host = new LeasedHost(file());
  host.leases.endAsPrimary();
  expect(host.reportCount).toBe(0);
  await host.grant();
  await host.leases.beginAsPrimary(epoch(3));
  host.leases.release(epoch(3));
  host.reportCount = 0;
  host.leases.endAsPrimary();
  expect(host.reportCount).toBe(0);
});

describe("F6: the next supervisor", () => {
  test("enforces the lease that it finds", async () => {
    await using host = await leasedPrimary();
    host.replaceSupervisor();
    expect(host).toMatchObject({ reported: LEASE, alarmAtMs: 10_020 });
    expect([host.logged, host.fields]).toEqual([
      ["supervisor.lease.found"],
      { epoch: 3, remainingMs: 3_000 },
    ]);
    host.leases.resumeTicks();
    expect(host.ticks).toEqual([0]);
    host.runUntil(12_000);
    expect(host.stops).toEqual([["fast", 700, 300]]);
  });

  test("removes a lease of an earlier boot", async () => {
    await using host = await leasedPrimary();
    host.bootId = "second boot";
    host.replaceSupervisor();
    expect([host.leases.validLease, host.alarmAtMs, await host.stored()]).toEqual([null, null, null]);
  });

  test.each([
    ["kills a running server at once", true, [["fast", 0, 0]]],
    ["stops nothing if no server ran", false, []],
  ])("that finds a damaged file %s", async (_, isRunning, stops) => {
    await using host = new LeasedHost(file());
    writeFileSync(file(), "\0\0");
    host.isRunning = isRunning;
    host.replaceSupervisor();
    expect([host.reported !== null, host.logged]).toEqual([isRunning, ["supervisor.file.damaged"]]);
    expect(host.fields).toMatchObject({ message: expect.stringContaining(file()) });
    host.runUntil(10_020);
    expect(host.stops).toEqual(stops);
    await host.endStop();
    expect(await host.stored()).toBeNull();
  });
});
