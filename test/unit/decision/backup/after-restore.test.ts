/** A restore outlives the host that carried it out, and so do the timeline numbers of all appointments. */

import { describe, expect, test } from "bun:test";
import { highestTimeline, timelinesToSkip } from "../../../../src/cluster/backup/histories.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import { ONLY_COPY_PHASE } from "../../../../src/cluster/history/operation-table.ts";
import type { Member } from "../../../../src/cluster/member.ts";
import type { EpochState } from "../../../../src/cluster/safety/epoch-state.ts";
import type { ClusterState, Operation } from "../../../../src/cluster/state.ts";
import { decideRestoreAdoptionEnd } from "../../../../src/decision/backup/end-adoption.ts";
import { decideCluster } from "../../../../src/decision/decide-cluster.ts";
import { changed } from "../../../support/site/site-situation.ts";
import {
  clusterState,
  clusterView,
  cohort,
  epoch,
  id,
  lsn,
  member,
  NOW_MS,
  pledgedStandby,
  reign,
  type Seen,
  timeline,
} from "../../../support/situation.ts";

const at = (number: number, end: number) => ({ timeline: timeline(number), lsn: lsn(end) });
const fence = (of: number): Change => ({
  kind: "fence",
  epoch: epoch(of),
  reason: "member-lost",
  preferredId: null,
});

function appoint(name: string, after: number, on: number, writtenIn: number): Change {
  return {
    kind: "appoint",
    memberId: id(name),
    previousEpoch: epoch(after),
    cohort: cohort(1),
    position: at(on, 60),
    timelines: [{ timeline: timeline(on), epoch: epoch(writtenIn) }],
    reason: "member-lost",
    passedOver: [],
  };
}

function accept(name: string, of: number, on: number): Extract<Change, { kind: "accept-loss" }> {
  const expiresAtMs = Number.MAX_SAFE_INTEGER;
  return { kind: "accept-loss", epoch: epoch(of), memberId: id(name), position: at(on, 60), expiresAtMs };
}

/** m3 has left the cohort, and is appointed with restored data on timeline 9. */
function restored(): ClusterState {
  const before = clusterState({ reign: reign({ cohort: cohort(1, "m2") }) });
  return changed(before, { ...accept("m3", 1, 9), isRestored: true }, appoint("m3", 1, 9, 2));
}

function reignOf({ reign: present }: ClusterState): EpochState {
  if (present === null) throw new Error("no reign");
  return present;
}

describe("when the restored primary is lost", () => {
  const lost = changed(restored(), fence(2));
  const old: Seen = { postgres: pledgedStandby(100), promises: { pledgedEpoch: epoch(2) } };
  const decide = (state: ClusterState, seen: Record<string, Seen>) =>
    decideCluster(clusterView(state, seen, { fenceSinceMs: NOW_MS - 600_000 }));

  test("nobody with the data from before is appointed (F18)", () => {
    expect(decide(lost, { m1: old, m2: old })).toMatchObject({ reason: "restored-data-missing" });
  });

  test("a clone of it is", () => {
    const timelines = [{ timeline: timeline(9), epoch: epoch(2) }];
    const clone: Seen = {
      postgres: pledgedStandby(70, { timeline: timeline(10) }),
      promises: { pledgedEpoch: epoch(2), walEpoch: epoch(2), timelines },
    };
    expect(decide(lost, { m1: clone, m2: old })).toMatchObject({ change: { memberId: id("m1") } });
  });

  test("an operator can go back, and the restored data is asked of nobody again", () => {
    const accepted = changed(lost, accept("m2", 2, 1));
    expect(decide(accepted, { m2: old })).toMatchObject({ change: { kind: "appoint", memberId: id("m2") } });
    expect(reignOf(changed(accepted, appoint("m2", 2, 1, 1))).tookOverAt).toEqual({
      ...at(1, 60),
      epoch: epoch(1),
    });
  });

  test("so can a recovery", () => {
    const { fence: ended } = reignOf(lost);
    const recovery = { fencedAtWallMs: 0, ...ended, reason: "recovered", preferredId: id("m2") };
    const recovered = { ...lost, reign: { ...reignOf(lost), appointedAt: null, fence: recovery } };
    expect(decide(recovered, { m2: old })).toMatchObject({ change: { kind: "appoint", memberId: id("m2") } });
    expect(reignOf(changed(recovered, appoint("m2", 2, 1, 1))).tookOverAt?.epoch).toBe(epoch(1));
  });
});

describe("an adoption", () => {
  const operation = { id: "adoption", phase: ONLY_COPY_PHASE } as Operation;

  test("succeeds with the second copy", () => {
    expect(decideRestoreAdoptionEnd(restored(), operation, () => false)).toBeNull();
    expect(decideRestoreAdoptionEnd(restored(), operation, ({ name }) => name === "m1")).toMatchObject({
      change: { status: "succeeded" },
    });
  });

  test("waits for nobody in a cluster of one", () => {
    expect(
      decideRestoreAdoptionEnd({ ...restored(), members: [member("m3")] }, operation, () => false),
    ).toMatchObject({
      change: { status: "succeeded" },
    });
  });

  test("waits for members that an operator has stopped", () => {
    const state = restored();
    const stopped = { by: "operator", atMs: 0 } as NonNullable<Member["stopped"]>;
    const members = state.members.map((each) => (each.name === "m3" ? each : { ...each, stopped }));
    expect(decideRestoreAdoptionEnd({ ...state, members }, operation, () => false)).toBeNull();
  });

  test("fails if its data is given up", () => {
    const back = changed(restored(), accept("m2", 2, 1), appoint("m2", 2, 1, 1));
    expect(decideRestoreAdoptionEnd(back, operation, () => true)).toMatchObject({
      change: { status: "failed" },
    });
  });
});

describe("timeline numbers (F19)", () => {
  test("of appointments are skipped, also if nobody saw the promotion", () => {
    const second = changed(restored(), fence(2), appoint("m2", 2, 1, 1));
    expect(timelinesToSkip(second, reignOf(second))).toEqual({ takenTimeline: timeline(10) });
    const third = changed(second, fence(3), appoint("m1", 3, 1, 1));
    expect(timelinesToSkip(third, reignOf(third))).toEqual({ takenTimeline: timeline(11) });
    expect(highestTimeline(third)).toBe(timeline(12));
  });

  test.each([
    [{ archive_mode: "on", restore_command: "fetch" }, 10],
    [{ archive_mode: "on" }, 9],
    [{ archive_mode: "always", restore_command: "fetch" }, 9],
  ])("that nobody saw are skipped only if the archive's gap can be closed: %j", (cluster, taken) => {
    const state = restored();
    const spec = { ...state.spec, postgres: { parameters: { cluster } } };
    const next = changed({ ...state, spec }, fence(2), appoint("m2", 2, 1, 1));
    expect(reignOf(next).takenTimeline).toBe(timeline(taken));
  });

  test("outlast a recovery of the group", () => {
    const state = restored();
    const { clusterId } = state;
    const recovery: Change = {
      kind: "recover-group",
      clusterId,
      memberId: id("m2"),
      makePrimary: true,
      epoch: epoch(5_000),
    };
    expect(highestTimeline(changed(state, recovery))).toBe(timeline(10));
  });
});
