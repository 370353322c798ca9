/** Each case gives the verdict on a member's data: null if it is trusted, or else the reason. */

import { describe, expect, test } from "bun:test";
import type { Member } from "../../../../src/cluster/member.ts";
import type { MemberStatus, PostgresStatus } from "../../../../src/cluster/observation.ts";
import { positionInEpoch, whyNotRecordedData } from "../../../../src/cluster/safety/data-trust.ts";
import type { EpochState } from "../../../../src/cluster/safety/epoch-state.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import {
  clusterState,
  clusterView,
  epoch,
  lsn,
  member,
  pledgedStandby,
  primary,
  reign,
  type Seen,
  SYSTEM,
  standby,
  status,
  timeline,
} from "../../../support/situation.ts";

const at = (end: number, onTimeline = 2) => ({ timeline: timeline(onTimeline), lsn: lsn(end) });
const STARTING: PostgresStatus = { kind: "starting", detail: "" };
const STOPPED: PostgresStatus = {
  kind: "stopped",
  systemIdentifier: SYSTEM,
  timeline: timeline(2),
  checkpointLsn: lsn(60),
  isClean: true,
};
const NO_FENCING_STATE = { walEpoch: epoch(0), timelines: [] };
const lacks = (position: string) => `other: it lacks WAL up to ${position}, which this member had`;

/** The Raft log has recorded that m2 had the directory "d1", with WAL up to `end`. */
function recorded(end: number, more: Partial<NonNullable<Member["noted"]>> = {}): ClusterState {
  const noted = { dataId: "d1", position: { ...at(end), epoch: epoch(1) }, ...more };
  return clusterState({ members: [member("m1"), member("m2", { noted }), member("m3")] });
}

function verdict(
  state: ClusterState,
  name: string,
  seen: Seen,
  others: Record<string, Seen> = {},
  isTrusted = (_other: MemberStatus) => true,
): string | null {
  const reason = whyNotRecordedData(clusterView(state, others), status(name, seen), isTrusted);
  return reason && `${reason.kind}: ${reason.why}`;
}

describe("the directory", () => {
  const postgres = pledgedStandby(100);

  test("is unknown after a restore, by guacamole or by hand", () => {
    const restored = (more = {}) =>
      verdict(clusterState(), "m2", { postgres, more: { isRestored: true, ...more } });
    expect(restored()).toStartWith("restored: ");
    expect(restored({ foundRestore: { foundBy: "it has a backup label" } })).toBe(
      "other: it has a backup label",
    );
  });

  test("must be the recorded one, or a clone that has replaced it", () => {
    const having = (promises: NonNullable<Seen["promises"]>) =>
      verdict(recorded(100), "m2", { postgres, promises });
    expect([having({ dataId: "d1" }), having({})]).toEqual([null, null]);
    expect(having({ dataId: "d2" })).toStartWith("other: it is another directory");
    expect(having({ dataId: "d2", formerDataIds: ["d0"] })).toStartWith("other: it is another directory");
    const clone = { postgres: pledgedStandby(60), promises: { dataId: "d2", formerDataIds: ["d1"] } };
    expect(verdict(recorded(100), "m2", clone)).toBeNull();
    expect(verdict(clusterState(), "m2", clone)).toBeNull();
  });

  test("is judged in each state of a server, but not without data or for a stranger", () => {
    const other = (each: PostgresStatus, name = "m2") =>
      verdict(recorded(100), name, { postgres: each, promises: { dataId: "d2" } });
    expect([primary(1, []), standby(), STOPPED, STARTING].map((each) => other(each))).not.toContain(null);
    expect([other({ kind: "absent" }), other(postgres, "m9")]).toEqual([null, null]);
  });

  test("needs its fencing state, unless it is new, the only data, or a running primary", () => {
    const among = (members: readonly Member[], each: PostgresStatus = postgres) =>
      verdict(clusterState({ members }), "m2", { postgres: each, promises: NO_FENCING_STATE });
    expect(among([member("m1"), member("m2")])).toStartWith("without-promises: ");
    expect(among([member("m1"), member("m2", { data: "none" })])).toBeNull();
    expect(among([member("m1", { kind: "witness" }), member("m2")])).toBeNull();
    expect(among([member("m1"), member("m2")], primary(1, []))).toBeNull();
  });

  test("is an earlier copy if it was not in use when the member was last seen", () => {
    const presence = { seenAtMs: 900, gaps: [[1, 2] as const, [100, 200] as const] };
    const seenAt = (seenAtMs: number) =>
      verdict(recorded(100, { seenAtMs }), "m2", { postgres, more: { presence } });
    expect([seenAt(100), seenAt(200)]).toEqual([null, null]);
    for (const ms of [101, 199]) expect(seenAt(ms)).toStartWith("other: its volume is an earlier copy");
  });
});

describe("F1: a member's WAL", () => {
  const ending = (postgres: PostgresStatus, recordedEnd = 100, more: Partial<MemberStatus> = {}) =>
    verdict(recorded(recordedEnd), "m2", { postgres, more });

  test("must reach the recorded position, by its server or by its files", () => {
    expect([ending(pledgedStandby(100)), ending(pledgedStandby(99))]).toEqual([null, lacks("2:0/64")]);
    for (const postgres of [STOPPED, STARTING]) {
      expect(ending(postgres, 100, { reach: at(100) })).toBeNull();
      expect(ending(postgres, 100, { reach: at(99) })).toBe(lacks("2:0/64"));
    }
  });

  test("is not compared while it grows, while its end is unknown, or with another major version's", () => {
    expect(ending(standby(), 500)).toBeNull();
    expect(ending(primary(1, []), 500)).toBeNull();
    expect(ending(STOPPED, 500)).toBeNull();
    expect(ending(pledgedStandby(100, { systemIdentifier: "2" }), 500)).toBeNull();
  });

  test("may end before a recorded page boundary in its files, but not by its server", () => {
    expect(ending(STOPPED, 8_192, { reach: at(100) })).toBeNull();
    expect(ending(pledgedStandby(100), 8_192)).toBe(lacks("2:0/2000"));
  });

  test("is behind if it is of an earlier epoch, however long it is", () => {
    const state = recorded(100, { position: { ...at(100), epoch: epoch(2) } });
    expect(verdict(state, "m2", { postgres: pledgedStandby(500) })).toBe(lacks("2:0/64"));
  });

  test("is compared by position alone if no fencing state tells its epoch", () => {
    const alone = { ...recorded(100), members: recorded(100).members.slice(1, 2) };
    const upTo = (end: number) =>
      verdict(alone, "m2", { postgres: pledgedStandby(end), promises: NO_FENCING_STATE });
    expect([upTo(100), upTo(99)]).toEqual([null, lacks("2:0/64")]);
  });
});

describe("F1: the primary's WAL", () => {
  const pledgedAt = (end: number): Seen => ({
    postgres: pledgedStandby(end),
    promises: { pledgedEpoch: epoch(1) },
  });

  test("must reach its appointment, in the epoch that wrote that position", () => {
    const state = clusterState({
      reign: reign({ epoch: epoch(2), timelines: [{ timeline: timeline(1), epoch: epoch(1) }] }),
    });
    const upTo = (name: string, end: number, writtenIn = 1) =>
      verdict(state, name, {
        postgres: pledgedStandby(end, { timeline: timeline(1) }),
        promises: { timelines: [{ timeline: timeline(1), epoch: epoch(writtenIn) }] },
      });
    expect([upTo("m1", 50), upTo("m2", 49)]).toEqual([null, null]);
    expect([upTo("m1", 49), upTo("m1", 50, 0)]).toEqual([lacks("1:0/32"), lacks("1:0/32")]);
    for (const each of [null, reign({ appointedAt: null })])
      expect(verdict(clusterState({ reign: each }), "m1", pledgedAt(10))).toBeNull();
  });

  test("must reach each position of its epoch that was recorded for any member", () => {
    expect(verdict(recorded(100), "m1", pledgedAt(100))).toBeNull();
    expect(verdict(recorded(100), "m1", pledgedAt(99))).toBe(lacks("2:0/64"));
    const ofAnotherEpoch = recorded(100, { position: { ...at(100), epoch: epoch(2) } });
    expect(verdict(ofAnotherEpoch, "m1", pledgedAt(99))).toBeNull();
  });

  test("must, once it has pledged, reach what each other trusted member has now", () => {
    const beside = (others: Record<string, Seen>, seen = pledgedAt(99), isTrusted = true) =>
      verdict(clusterState(), "m1", seen, others, () => isTrusted);
    const ahead = { postgres: standby() };
    expect(beside({ m2: ahead })).toBe(lacks("2:0/64"));
    expect(beside({ m2: ahead }, pledgedAt(100))).toBeNull();
    expect(beside({ m2: ahead }, { postgres: pledgedStandby(99) })).toBeNull();
    expect(beside({ m2: ahead }, pledgedAt(99), false)).toBeNull();
    expect(beside({ m1: ahead })).toBeNull();
    const stopped = (more = {}) => ({ m2: { postgres: STOPPED, more: { reach: { ...at(500), ...more } } } });
    expect(beside(stopped({ wholeLsn: 100 }))).toBe(lacks("2:0/64"));
    expect(beside(stopped())).toBeNull();
    expect(beside({ m2: { ...ahead, more: { reach: at(500) } } })).toBe(lacks("2:0/64"));
  });

  test("must go beyond the shutdown checkpoint, if the epoch was fenced because of a snapshot of it", () => {
    const fence = { reason: "primary-set-back", preferredId: null, fencedAtWallMs: 0 };
    const resume = { fromLsn: lsn(1_000), bootId: "b", atMs: 0, isUsed: true };
    const setBack = (seen: Seen, more: Partial<EpochState> = { resume }, name = "m1") =>
      verdict(clusterState({ reign: reign({ fence, ...more }) }), name, seen);
    const inFiles = (end: number) => ({
      postgres: STOPPED,
      more: { reach: { ...at(2_000), wholeLsn: lsn(end) } },
    });
    for (const seen of [pledgedAt(1_256), inFiles(1_256), { postgres: STOPPED }])
      expect(setBack(seen)).toStartWith("other: it is from a shutdown");
    expect([setBack(pledgedAt(1_257)), setBack(inFiles(1_257))]).toEqual([null, null]);
    expect(setBack(pledgedAt(1_256), { resume }, "m2")).toBeNull();
    expect(setBack(pledgedAt(1_256), { resume, fence: { ...fence, reason: "switchover" } })).toBeNull();
    expect(setBack(pledgedAt(1_256), {})).toBeNull();
    // On PostgreSQL 15 the checkpoint takes 120 bytes, and the smallest insert with its commit takes 104.
    const exact = { resume: { ...resume, endLsn: lsn(1_120) } };
    expect(setBack(pledgedAt(1_120), exact)).toStartWith("other: it is from a shutdown");
    expect(setBack(pledgedAt(1_224), exact)).toBeNull();
  });
});

test("a position is of the present epoch only beyond the start of its timeline, with the epoch recorded", () => {
  const inEpoch = (seen: Seen, present: EpochState | null = reign()) =>
    positionInEpoch(clusterState({ reign: present }), status("m2", seen));
  const postgres = pledgedStandby(51);
  expect(inEpoch({ postgres })).toEqual({ ...at(51), epoch: epoch(1) });
  expect(inEpoch({ postgres: pledgedStandby(50) })).toBeNull();
  expect(inEpoch({ postgres: { ...postgres, timeline: timeline(3) } })).toBeNull();
  expect(inEpoch({ postgres, promises: { walEpoch: epoch(2) } })).toBeNull();
  expect(inEpoch({ postgres: STOPPED })).toBeNull();
  expect([inEpoch({ postgres }, null), inEpoch({ postgres }, reign({ lineage: null }))]).toEqual([
    null,
    null,
  ]);
  const descending = (...ends: number[]) => {
    const ancestors = ends.map((end) => ({ timeline: timeline(1), endLsn: lsn(end) }));
    return inEpoch({ postgres }, reign({ lineage: { timeline: timeline(2), ancestors } }));
  };
  expect(descending()).not.toBeNull();
  expect(descending(10, 20, 60)).toBeNull();
});
