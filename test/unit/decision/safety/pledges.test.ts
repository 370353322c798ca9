import { describe, expect, test } from "bun:test";
import type { PostgresStatus, StandbyStatus } from "../../../../src/cluster/observation.ts";
import {
  hasEpochStartWal,
  hasPrimaryStopped,
  hasWalUpTo,
  pledgeOf,
  shutdownRecordOf,
} from "../../../../src/decision/safety/pledges.ts";
import {
  clusterState,
  clusterView,
  epoch,
  id,
  lsn,
  pledgedStandby,
  primary,
  promises,
  reign,
  SYSTEM,
  standby,
  status,
  timeline,
} from "../../../support/situation.ts";

const PLEDGED = { pledgedEpoch: epoch(1) };
const STOPPED = {
  kind: "stopped",
  systemIdentifier: SYSTEM,
  timeline: timeline(2),
  checkpointLsn: lsn(100),
  isClean: true,
  isFinal: true,
} as const;
const wrote = (number: number, onTimeline: number) => ({
  epoch: epoch(number),
  timeline: timeline(onTimeline),
});
const at = (number: number, onTimeline: number, end: number) => ({
  ...wrote(number, onTimeline),
  lsn: lsn(end),
});
const read = (postgres: PostgresStatus, more = {}) =>
  pledgeOf(clusterState(), reign(), status("m2", { postgres, promises: { ...PLEDGED, ...more } }));

function pledgeAt(end: number, more: Partial<StandbyStatus> = {}, ofFencingState = {}) {
  const pledge = read(pledgedStandby(end, more), ofFencingState);
  if (pledge === null) throw new Error("there is no pledge");
  return pledge;
}

describe("a pledge", () => {
  test("has the end of the received WAL, with the epoch that wrote it", () => {
    expect<unknown>(pledgeAt(100, { replayedLsn: lsn(70) })).toEqual({
      memberId: id("m2"),
      position: at(1, 2, 100),
      confirmed: null,
      timelines: [wrote(0, 1), wrote(1, 2)],
      promises: promises(PLEDGED),
      replayLeftBytes: 30,
      isReplayUnproven: false,
    });
    expect(pledgeAt(100, { isReplayUnproven: true }).isReplayUnproven).toBe(true);
  });

  test("F23: ends at a damaged record, and tells how much more was acknowledged", () => {
    expect(pledgeAt(100, { damagedAtLsn: lsn(80), replayedLsn: lsn(70) })).toMatchObject({
      position: at(1, 2, 80),
      confirmed: at(1, 2, 100),
      replayLeftBytes: 10,
    });
  });

  test("F1: counts only for this epoch or a later one, and once this cluster's WAL has a known end", () => {
    expect(read(pledgedStandby(), { pledgedEpoch: epoch(2) })).not.toBeNull();
    expect(read(pledgedStandby(), { pledgedEpoch: epoch(0) })).toBeNull();
    const replaying = pledgedStandby(100, { isReplayingOwnWal: true });
    const foreign = pledgedStandby(100, { systemIdentifier: "2" });
    for (const postgres of [standby(), replaying, foreign, STOPPED, primary(1, [])])
      expect(read(postgres)).toBeNull();
  });

  test.each(["starting", "waiting", "restarting", "stopping", "silent"])(
    "F5: does not count beside a WAL receiver that is %s, which may still acknowledge WAL",
    (status) => expect(read(standby({ walReceiver: { upstream: "", status } }))).toBeNull(),
  );
});

describe("the old primary", () => {
  test("F6: has stopped only if it has pledged, and its server is known not to be a primary", () => {
    const hasStopped = (postgres: PostgresStatus, more = PLEDGED) =>
      hasPrimaryStopped(clusterView(clusterState(), { m1: { postgres, promises: more } }), reign());
    for (const postgres of [
      STOPPED,
      standby(),
      { kind: "starting", detail: "" },
      { kind: "absent" },
    ] as const)
      expect(hasStopped(postgres)).toBe(true);
    for (const kind of ["unknown", "unresponsive", "foreign"] as const)
      expect(hasStopped({ kind, detail: "" })).toBe(false);
    expect(hasStopped(primary(0, []))).toBe(false);
    expect(hasStopped(STOPPED, { pledgedEpoch: epoch(0) })).toBe(false);
    expect(hasPrimaryStopped(clusterView(clusterState(), {}), reign())).toBe(false);
  });

  test("F1: has a last record only after a pledge and a clean shutdown as this epoch's primary", () => {
    const record = (postgres: PostgresStatus, more = {}, present = reign()) =>
      shutdownRecordOf(present, status("m1", { postgres, promises: { ...PLEDGED, ...more } }));
    expect(record(STOPPED)).toEqual(at(1, 2, 101));
    expect(record({ ...STOPPED, isFinal: false })).toBeNull();
    expect(record({ ...STOPPED, timeline: timeline(1) })).toBeNull();
    expect(record(STOPPED, { pledgedEpoch: epoch(0) })).toBeNull();
    expect(record(STOPPED, { walEpoch: epoch(0) })).toBeNull();
    expect(record(STOPPED, {}, reign({ lineage: null }))).toBeNull();
    expect(record(standby())).toBeNull();
    expect(shutdownRecordOf(reign(), undefined)).toBeNull();
  });
});

describe("F1: a member has the WAL", () => {
  test("up to a position only on the same timeline of the same epoch", () => {
    const points = [at(1, 2, 100), at(1, 2, 101), at(0, 2, 100), at(1, 1, 100)];
    expect(points.map((point) => hasWalUpTo(pledgeAt(100), point))).toEqual([true, false, false, false]);
  });

  test("of no history that attributes one of its timelines to another epoch", () => {
    const histories = [[wrote(0, 1), wrote(1, 2)], [wrote(1, 2)], [wrote(1, 1), wrote(1, 2)]];
    expect(histories.map((each) => hasWalUpTo(pledgeAt(100), at(1, 2, 90), each))).toEqual([
      true,
      true,
      false,
    ]);
  });

  test("that the epoch began with, on the parent timeline or on the epoch's own", () => {
    for (const on of [{ timeline: timeline(1) }, { timeline: timeline(2) }])
      expect([50, 49].map((end) => hasEpochStartWal(reign(), pledgeAt(end, on)))).toEqual([true, false]);
    const second = reign({ epoch: epoch(2), timelines: [wrote(1, 1)] });
    expect(
      hasEpochStartWal(second, pledgeAt(50, { timeline: timeline(1) }, { timelines: [wrote(1, 1)] })),
    ).toBe(true);
    const abandoned = pledgeAt(90, {}, { timelines: [wrote(0, 1), wrote(0, 2)] });
    expect(hasEpochStartWal(reign(), abandoned)).toBe(false);
    expect(hasEpochStartWal(reign({ appointedAt: null }), pledgeAt(90))).toBe(false);
  });
});
