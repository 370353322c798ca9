import { describe, expect, test } from "bun:test";
import type { CopyProblem } from "../../../../src/cluster/replication/copy-status.ts";
import { isWritable } from "../../../../src/cluster/safety/writable.ts";
import { decideMember } from "../../../../src/decision/decide-member.ts";
import {
  followingSettings,
  primarySettings,
  standbySettings,
} from "../../../../src/decision/desired-settings.ts";
import type { MemberView } from "../../../../src/decision/member-view.ts";
import {
  clusterState,
  cohort,
  epoch,
  id,
  lsn,
  memberView,
  observation,
  pledgedStandby,
  primary,
  promises,
  reign,
  SYSTEM,
  timeline,
} from "../../../support/situation.ts";

const CRASHED = {
  kind: "stopped",
  systemIdentifier: SYSTEM,
  timeline: timeline(2),
  checkpointLsn: lsn(80),
  isClean: false,
} as const;
/** m2 has taken over from m1 at the position 100. */
const REPLACED = clusterState({
  reign: reign({
    epoch: epoch(2),
    primaryId: id("m2"),
    cohort: cohort(1, "m3"),
    appointedAt: { timeline: timeline(2), lsn: lsn(100) },
    timelines: [
      { timeline: timeline(1), epoch: epoch(0) },
      { timeline: timeline(2), epoch: epoch(1) },
    ],
    lineage: {
      timeline: timeline(3),
      ancestors: [
        { timeline: timeline(1), endLsn: lsn(50) },
        { timeline: timeline(2), endLsn: lsn(100) },
      ],
    },
  }),
});

const m1 = (extra: Partial<MemberView>) =>
  memberView({ selfId: id("m1"), hasStandbySignal: false, isClosed: false, ...extra });
const kindsOf = (view: MemberView): readonly string[] => decideMember(view).actions.map(({ kind }) => kind);

describe("a former primary", () => {
  const startsClosed = (extra: Partial<MemberView>) =>
    standbySettings(m1({ state: REPLACED, postgres: CRASHED, ...extra }), null).isClosed === true;

  test("starts closed, also a second time, but a standby does not", () => {
    expect(startsClosed({})).toBe(true);
    expect(startsClosed({ hasStandbySignal: true, isClosed: true })).toBe(true);
    expect(startsClosed({ hasStandbySignal: true })).toBe(false);
  });

  test("starts open after a clean shutdown only if its successor has its last record", () => {
    const stoppedAt = (at: number) => ({ ...CRASHED, isClean: true, isFinal: true, checkpointLsn: lsn(at) });
    expect(startsClosed({ postgres: stoppedAt(99) })).toBe(false);
    expect(startsClosed({ postgres: stoppedAt(100) })).toBe(true);
  });

  test("starts open with restored data, and under a supervisor that cannot close it", () => {
    expect(startsClosed({ promises: promises({ walEpoch: epoch(0) }) })).toBe(false);
    expect(startsClosed({ isClosed: undefined })).toBe(false);
  });

  test("opens as a standby only if it has no WAL beyond its successor's", () => {
    const staysClosed = (receivedLsn: number) => {
      const postgres = pledgedStandby(receivedLsn);
      const view = m1({ state: REPLACED, postgres, hasStandbySignal: true, isClosed: true, dialled: null });
      return followingSettings(view, id("m2")).isClosed === true;
    };
    expect([staysClosed(100), staysClosed(101)]).toEqual([false, true]);
  });

  test("stays stopped until its successor is ready for a rewind, unless commits wait for it", () => {
    const startsBeside = (checkpointTimeline: number, standbys: readonly string[]) => {
      const { synchronous } = primary(1, ["m3"]);
      const postgres = primary(1, standbys, {
        timeline: timeline(3),
        checkpointTimeline: timeline(checkpointTimeline),
        synchronous,
      });
      const streaming = postgres.standbys.map((each) => ({ ...each, flushedLsn: lsn(110) }));
      const successor = observation("m2", {
        postgres: { ...postgres, standbys: streaming },
        promises: { walEpoch: epoch(2) },
      });
      return kindsOf(m1({ state: REPLACED, postgres: CRASHED, primary: successor })).includes("start");
    };
    expect(startsBeside(2, ["m3"])).toBe(false);
    expect(startsBeside(3, ["m3"])).toBe(true);
    expect(startsBeside(2, [])).toBe(true);
  });
});

describe("a closed primary", () => {
  const confirmedUpTo = (flushed: number) => {
    const running = primary(1, ["m2", "m3"], { isClosed: true });
    return { ...running, standbys: running.standbys.map((each) => ({ ...each, flushedLsn: lsn(flushed) })) };
  };

  test("opens only once its standbys have the WAL that it had when it was closed", () => {
    const staysClosed = (flushed: number) =>
      primarySettings(m1({ postgres: confirmedUpTo(flushed), isClosed: true })).isClosed === true;
    expect([staysClosed(89), staysClosed(90)]).toEqual([true, false]);
  });

  test("opens without a standby once its commits need none", () => {
    const state = clusterState({ reign: reign({ pendingCohort: cohort(0) }) });
    const postgres = primary(1, [], { isClosed: true });
    expect(primarySettings(m1({ postgres, isClosed: true })).isClosed).toBe(true);
    expect(primarySettings(m1({ postgres, isClosed: true, state })).isClosed).toBeUndefined();
  });

  test("is not writable", () => {
    expect(isWritable(clusterState(), id("m1"), confirmedUpTo(100))).toBe(false);
  });
});

describe("waiting commits", () => {
  const postgres = primary(1, ["m2", "m3"], { standbys: [], commitWaitMs: 5_000 });
  const CLOSES = ["configure", "reload", "end-sessions"];

  test("of stuck clients end behind closed doors before a clean stop, and only while it is cut off", () => {
    const cutOff = { postgres, leaderlessMs: 60_000, unwitnessedMs: 60_000 };
    expect(decideMember(m1({ ...cutOff, hasStuckClients: true })).actions).toMatchObject([
      { settings: { isClosed: true } },
      { kind: "reload" },
      { kind: "end-sessions" },
      { kind: "stop", mode: "fast" },
    ]);
    const underOldSupervisor = m1({ ...cutOff, hasStuckClients: true, isClosed: undefined });
    expect(decideMember(underOldSupervisor).actions).toEqual([{ kind: "stop", mode: "immediate" }]);
    expect(kindsOf(m1(cutOff))).not.toContain("end-sessions");
    expect(kindsOf(m1({ postgres, hasStuckClients: true }))).not.toContain("end-sessions");
  });

  test("end for a refused rewind only if no clone can replace it, and no other standby confirms them", () => {
    const beside = (copyTrouble: CopyProblem) =>
      new Map([[id("m2"), observation("m2", { postgres: pledgedStandby(), more: { copyTrouble } })]]);
    const observations = beside({ why: "refused", needsConnection: true });
    expect(kindsOf(m1({ postgres, observations }))).toEqual(CLOSES);
    expect(kindsOf(m1({ postgres, observations: beside({ why: "refused" }) }))).not.toEqual(CLOSES);
    expect(kindsOf(m1({ postgres, observations, isClosed: true }))).not.toEqual(CLOSES);
    const confirmed = primary(1, ["m2", "m3"], { commitWaitMs: 5_000 });
    expect(kindsOf(m1({ postgres: confirmed, observations }))).not.toEqual(CLOSES);
  });

  test("end for a lock only if its holder waits for a standby that cannot log in", () => {
    const obstacles = { upstream: { address: "m1:5432", why: "no connection within 5 s" } };
    const lockedOut = new Map([
      [id("m2"), observation("m2", { postgres: pledgedStandby(), more: { obstacles } })],
    ]);
    const held = { catalog: "pg_authid", holderPid: 7 };
    const deadlock = {
      postgres,
      observations: lockedOut,
      lockWait: { ...held, awaitsStandby: true },
    } as const;
    expect(kindsOf(m1(deadlock))).toEqual(CLOSES);
    expect(kindsOf(m1({ ...deadlock, lockWait: held }))).not.toEqual(CLOSES);
    expect(kindsOf(m1({ ...deadlock, observations: new Map() }))).not.toEqual(CLOSES);
    expect(kindsOf(m1({ ...deadlock, postgres: { ...postgres, commitWaitMs: null } }))).not.toEqual(CLOSES);
  });
});
