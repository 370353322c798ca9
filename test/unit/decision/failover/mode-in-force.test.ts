/** F37: while the spec asks for `quorum` and a lease is still in force, no failover loses what `async` would have kept. */

import { expect, test } from "bun:test";
import type { Lsn } from "../../../../src/base/lsn.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import type { EpochState } from "../../../../src/cluster/safety/epoch-state.ts";
import { LEASED_SYNC_STANDBYS } from "../../../../src/cluster/safety/epoch-state.ts";
import type { ClusterSpec } from "../../../../src/cluster/spec/spec.ts";
import { decideCluster } from "../../../../src/decision/decide-cluster.ts";
import { chooseSuccessor } from "../../../../src/decision/failover/choose-successor.ts";
import {
  clusterState,
  clusterView,
  cohort,
  epoch,
  lsn,
  member,
  NOW_MS,
  pledgedStandby,
  reign,
  SHORT_SPEC,
  timeline,
} from "../../../support/situation.ts";

const ASYNC: ClusterSpec = { ...SHORT_SPEC, durability: { mode: "async", maxLagBytes: 10 } };
const LEASED = { cohort: LEASED_SYNC_STANDBYS };
const CHANGING = { ...LEASED, pendingCohort: cohort(1, "m2", "m3") };
const INHERITED = { inheritedRules: [{ ...LEASED_SYNC_STANDBYS, isOfBefore: true }] };

/** The epoch began at 50. Both standbys have pledged at `end`. */
function outcome(
  spec: ClusterSpec,
  ofEpoch: Partial<EpochState>,
  end: number,
  primaryLsn: Lsn | null,
  more = {},
  ofState = {},
) {
  const present = reign({
    fence: { reason: "postmaster-died", preferredId: null, fencedAtWallMs: 0 },
    ...ofEpoch,
  });
  const pledged = {
    postgres: pledgedStandby(end, end < 50 ? { timeline: timeline(1) } : {}),
    promises: { pledgedEpoch: epoch(1) },
  };
  const view = clusterView(
    clusterState({ spec, reign: present, ...ofState }),
    { m2: pledged, m3: pledged, ...more },
    { primaryLsn, fenceSinceMs: NOW_MS - 5_000 },
  );
  const choice = chooseSuccessor(view, present);
  return choice.kind === "patience" ? choice.reason : choice.kind;
}

test.each([
  ["no rule is announced", LEASED],
  ["the first rule is pending", CHANGING],
])("while %s, any known loss waits for consent", (_, ofEpoch) => {
  expect(outcome(SHORT_SPEC, ofEpoch, 100, lsn(101))).toBe("too-far-behind");
  expect(outcome(SHORT_SPEC, ofEpoch, 100, lsn(100))).toBe("chosen");
  expect(outcome(ASYNC, ofEpoch, 100, lsn(110))).toBe("chosen");
});

test("a crashed primary is restarted first for as long as it may have the only copy of a commit", () => {
  const crashed = { m1: { postgres: { kind: "starting", detail: "" } } };
  for (const ofEpoch of [LEASED, CHANGING, INHERITED])
    expect(outcome(SHORT_SPEC, ofEpoch, 100, lsn(100), crashed)).toBe("primary-restarting");
  for (const spec of [SHORT_SPEC, ASYNC]) expect(outcome(spec, {}, 100, lsn(100), crashed)).toBe("chosen");
});

test("an inherited lease covers only the WAL with which the epoch began", () => {
  expect(outcome(SHORT_SPEC, INHERITED, 60, lsn(500))).toBe("chosen");
  expect(outcome(SHORT_SPEC, INHERITED, 49, lsn(500))).toBe("too-far-behind");
});

test("WAL of another history is refused, also while a synchronous rule applies beside the lease", () => {
  // The second timeline of these members was written in an epoch that the primary has not followed.
  const timelinesOf = (...epochs: number[]) =>
    epochs.map((each, at) => ({ timeline: timeline(at + 1), epoch: epoch(each) }));
  const alien = {
    postgres: pledgedStandby(100),
    promises: { pledgedEpoch: epoch(3), walEpoch: epoch(1), timelines: timelinesOf(0, 1) },
  };
  const third = { epoch: epoch(3), timelines: timelinesOf(0, 3) };
  const seen = { m2: alien, m3: alien };
  expect(outcome(ASYNC, { ...third, ...LEASED }, 100, lsn(100), seen)).toBe("diverged");
  expect(outcome(SHORT_SPEC, { ...third, ...INHERITED }, 100, lsn(100), seen)).toBe("diverged");
});

test("the limit also holds if no leader has seen the primary of this epoch", () => {
  expect([40, 39].map((end) => outcome(ASYNC, LEASED, end, null))).toEqual(["chosen", "too-far-behind"]);
});

test("after a restart of all members, the limit is compared with the position in the Raft log", () => {
  const notedAt = (end: number, ofEpoch = 1) => {
    const noted = { dataId: "d", position: { epoch: epoch(ofEpoch), timeline: timeline(2), lsn: lsn(end) } };
    return outcome(
      ASYNC,
      LEASED,
      100,
      null,
      {},
      { members: [member("m1", { noted }), member("m2"), member("m3")] },
    );
  };
  expect([notedAt(110), notedAt(111), notedAt(111, 0)]).toEqual(["chosen", "too-far-behind", "chosen"]);
});

test("the fence records the primary's position, so that a leader which has not seen it holds too", () => {
  const state = clusterState({ spec: ASYNC, reign: reign(LEASED) });
  const seen = {
    m1: { postgres: { kind: "starting", detail: "" } },
    m2: { postgres: pledgedStandby() },
    m3: { postgres: pledgedStandby() },
  } as const;
  const decision = decideCluster(clusterView(state, seen, { primaryLsn: lsn(111) }));
  if (decision.kind !== "propose") expect.unreachable();
  const fenced = apply(state, { id: "c", atMs: 0, by: "leader", change: decision.change }).state?.reign ?? {};
  expect(outcome(ASYNC, fenced, 100, null)).toBe("too-far-behind");
});
