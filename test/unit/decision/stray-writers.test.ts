import { describe, expect, test } from "bun:test";
import type { Slice } from "../../../src/decision/kubernetes/decide-slice.ts";
import {
  decideStrayWriters,
  NO_ABSENCE,
  SERVICE_LAG_MS_MAX,
  type StrayWritersView,
  updateAbsence,
} from "../../../src/decision/kubernetes/decide-stray-writers.ts";

const WAITING = { podIp: "ip1", followedAtMs: null };
const FOLLOWED = { podIp: "ip1", followedAtMs: 500 };
const absentFor = (absentMs: number) => ({ absentMs, seenAtMs: 0 });

const decided = (view: Partial<StrayWritersView>) =>
  decideStrayWriters({
    ...{ podIp: "ip1", isAppointed: false, record: WAITING, absence: NO_ABSENCE, nowWallMs: 900 },
    ...{ getsReaders: false, hasDisconnectedEarly: true },
    ...view,
  });

describe("K24: a former primary", () => {
  test("waits for longer than a Service may lag, and then disconnects those who came before", () => {
    expect(decided({ absence: absentFor(15_000) })).toEqual({ reason: "service-may-lag", record: WAITING });
    expect(decided({ absence: absentFor(SERVICE_LAG_MS_MAX) })).toEqual({
      reason: "service-has-followed",
      record: { podIp: "ip1", followedAtMs: 900 },
    });
  });

  test("also disconnects its clients once after the usual lag, unless readers would suffer", () => {
    const early = { absence: absentFor(3_000), hasDisconnectedEarly: false };
    expect(decided(early)).toEqual({ reason: "usual-lag-is-over", record: WAITING });
    for (const view of [{ absence: absentFor(2_000) }, { hasDisconnectedEarly: true }, { getsReaders: true }])
      expect(decided({ ...early, ...view }).reason).toBe("service-may-lag");
  });

  test("keeps that time after a restart of its member", () => {
    expect(decided({ record: FOLLOWED })).toEqual({ reason: "service-has-followed", record: FOLLOWED });
  });

  test.each([null, WAITING, FOLLOWED])("begins anew when it is appointed with the record %j", (record) => {
    expect(decided({ isAppointed: true, record, absence: absentFor(SERVICE_LAG_MS_MAX) })).toEqual({
      reason: "is-primary",
      record: WAITING,
    });
  });

  test("disconnects nobody in a pod with another address, or once it has finished", () => {
    for (const view of [{ podIp: "ip9" }, { record: null }])
      expect(decided({ ...view, absence: absentFor(SERVICE_LAG_MS_MAX) })).toEqual({
        reason: "no-writers",
        record: null,
      });
  });
});

describe("the time for which the slice has been without the pod", () => {
  const naming = (ip: string): Slice => ({ stamp: null, endpoints: [{ name: "m", ip }] });
  const [WITH, WITHOUT] = [naming("ip1"), naming("ip2")];
  /** One read each second. Null is a read that fails. */
  const absentMsAfter = (...reads: readonly (Slice | null)[]) =>
    reads.reduce((absence, slice, at) => updateAbsence(absence, slice, "ip1", at * 1_000), NO_ABSENCE)
      .absentMs;

  test("begins at the first read that shows it, however late the slice is written", () => {
    expect(absentMsAfter(WITH, null, null, WITH, WITHOUT)).toBe(0);
    expect(absentMsAfter(WITH, WITHOUT, { stamp: null, endpoints: [] }, WITHOUT)).toBe(2_000);
  });

  test("stands still while the API is away", () => {
    expect(absentMsAfter(WITHOUT, WITHOUT, null, null, WITHOUT, WITHOUT)).toBe(2_000);
  });

  test("begins anew when a late write names the pod", () => {
    expect(absentMsAfter(WITHOUT, WITHOUT, WITH, WITHOUT)).toBe(0);
  });
});
