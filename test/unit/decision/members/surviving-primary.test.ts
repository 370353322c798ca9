/** F8: a recovery begins an epoch that no supervisor refuses, whatever the age of its state, and a primary that runs goes on. */
import { describe, expect, test } from "bun:test";
import { defined } from "../../../../src/base/assert.ts";
import type { ClusterId } from "../../../../src/base/ids.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import { DEFAULT_TAGS } from "../../../../src/cluster/member.ts";
import { type RecoveryRequest, recoveryChange } from "../../../../src/cluster/members/recover-group.ts";
import type { FencingState, PostgresStatus } from "../../../../src/cluster/observation.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { decideCluster } from "../../../../src/decision/decide-cluster.ts";
import { decideSurvivingPrimary } from "../../../../src/decision/members/surviving-primary.ts";
import { relateToHistory } from "../../../../src/decision/safety/lineage.ts";
import {
  clusterState,
  clusterView,
  epoch,
  id,
  lsn,
  member,
  pledgedStandby,
  primary,
  promises,
  reign,
  type Seen,
  timeline,
} from "../../../support/situation.ts";

const NOW_MS = 1_800_000_000_000;
const STATE = clusterState();
/** Of a host that has been through six epochs that the state does not know. */
const LATER = { newestEpoch: epoch(7), walEpoch: epoch(7), pledgedEpoch: epoch(6) };

function after(state: ClusterState, change: Change): ClusterState {
  const applied = apply(state, { id: "c", atMs: 1, by: "offline", change });
  expect(applied.outcome).toMatchObject({ ok: true });
  return defined(applied.state, "it was formed");
}

function recovered(state: ClusterState, request: Partial<RecoveryRequest> = {}): ClusterState {
  const usual = { clusterId: "new" as ClusterId, memberId: id("m1"), makePrimary: false };
  return after(state, recoveryChange(state, { ...usual, wallMs: NOW_MS, promisedEpoch: 0, ...request }));
}

const decide = (state: ClusterState, m1: Seen) =>
  decideCluster(clusterView(state, { m1 }, { selfId: id("m1") }));

function appointed(state: ClusterState, m1: Seen): ClusterState {
  const decision = decide(state, m1);
  if (decision.kind !== "propose") throw new Error(decision.reason);
  return after(state, decision.change);
}

function pledged(state: ClusterState, known: Partial<FencingState> = {}): Seen {
  const ending = state.reign?.epoch ?? epoch(0);
  return { postgres: pledgedStandby(), promises: { ...known, newestEpoch: ending, pledgedEpoch: ending } };
}

describe("the epoch of a recovery", () => {
  test("is the time", () => {
    const state = recovered(STATE, { makePrimary: true });
    expect(state).toMatchObject({ reign: { epoch: NOW_MS - 1 } });
    expect(appointed(state, pledged(state, LATER)).reign).toMatchObject({
      epoch: NOW_MS,
      primaryId: id("m1"),
    });
  });

  test("is far above the state and the promises where the clock is behind", () => {
    expect(recovered(STATE, { wallMs: 0, promisedEpoch: 7 }).epochFloor).toBe(epoch(1_007));
    expect(recovered(recovered(STATE), { wallMs: 0 }).epochFloor).toBe(epoch(NOW_MS + 1_000));
  });

  test("does not run ahead of the clock: the next recovery may know nothing but the time", () => {
    expect(recovered(recovered(STATE), { wallMs: NOW_MS + 500 }).epochFloor).toBe(epoch(NOW_MS + 500));
  });

  test("differs between two recoveries from the same state, whatever the clock says", () => {
    const floors = [5, 6, NOW_MS, NOW_MS + 1].map(
      (wallMs) => recovered(STATE, { wallMs, promisedEpoch: 7 }).epochFloor,
    );
    expect(new Set(floors).size).toBe(floors.length);
  });

  test("is new for a survivor that stays a standby, too: its supervisor must start it", () => {
    expect(recovered(STATE, { memberId: id("m2") }).reign).toMatchObject({
      epoch: NOW_MS - 1,
      isAbandoned: true,
    });
  });
});

describe("a survivor that the state names as primary, and that does not run as one", () => {
  test("is appointed again if it has followed nobody since", () => {
    const state = recovered(STATE);
    expect(appointed(state, pledged(state)).reign?.epoch).toBe(epoch(NOW_MS));
  });

  test("waits for an operator if it has, however often the recovery is repeated", () => {
    for (const state of [recovered(STATE), recovered(recovered(STATE))])
      expect(decide(state, pledged(state, LATER))).toMatchObject({ kind: "hold", reason: "reign-abandoned" });
    const asked = recovered(recovered(STATE), { makePrimary: true });
    expect(appointed(asked, pledged(asked, LATER)).reign?.fence).toBeNull();
  });

  test("is appointed on request although it was tagged no-failover", () => {
    const members = [member("m1", { tags: { ...DEFAULT_TAGS, isNoFailover: true } })];
    const state = recovered({ ...STATE, members }, { makePrimary: true });
    expect(appointed(state, pledged(state)).reign?.fence).toBeNull();
  });
});

describe("a survivor that runs as primary", () => {
  const RUNNING = primary(1, []);
  const goneOn = (known: Partial<FencingState> = {}) =>
    appointed(recovered(STATE), { postgres: RUNNING, promises: known });
  const plan = (
    state: ClusterState,
    postgres: PostgresStatus,
    known: Partial<FencingState> = {},
    unansweredMs = 0,
  ) =>
    decideSurvivingPrimary({
      state,
      selfId: id("m1"),
      postgres,
      promises: promises(known),
      hasStandbySignal: false,
      unansweredMs,
    });

  test.each([{}, LATER])("is appointed as it is, and only records the epoch: %j", (known) => {
    expect(plan(recovered(STATE), RUNNING, known)?.actions).toEqual([]);
    const state = goneOn(known);
    expect(state).toMatchObject({
      failoverCount: STATE.failoverCount,
      reign: { epoch: NOW_MS, fence: null },
    });
    expect(plan(state, RUNNING, known)?.actions).toMatchObject([{ kind: "promote", epoch: NOW_MS }]);
    expect(plan(state, RUNNING, { ...known, walEpoch: epoch(NOW_MS) })).toBeNull();
  });

  test("is waited for while it does not answer, but not for ever", () => {
    const mute = { kind: "unresponsive", detail: "" } as const;
    expect(plan(recovered(STATE), mute, {}, 1_000)?.actions).toEqual([]);
    expect(plan(recovered(STATE), mute, {}, 60_000)).toBeNull();
  });

  test("does not go on after a pledge, or in an abandoned epoch", () => {
    const known = { pledgedEpoch: epoch(1) };
    expect(plan(recovered(STATE), RUNNING, known)).toBeNull();
    expect(decide(recovered(STATE), { postgres: RUNNING, promises: known }).kind).toBe("hold");
    expect(plan(recovered({ ...STATE, reign: reign({ primaryId: id("m2") }) }), RUNNING)).toBeNull();
  });

  test("is followed by hosts that know its timeline under the old epoch, and by no others", () => {
    const present = { ...defined(goneOn().reign, "it was appointed"), lineage: reign().lineage };
    const host = (line: number, known: Partial<FencingState>) => ({
      timeline: timeline(line),
      replayedLsn: lsn(80),
      promises: promises(known),
    });
    expect(relateToHistory(host(2, {}), present).kind).toBe("behind");
    const timelines = [...promises().timelines, { timeline: timeline(2), epoch: epoch(1) }];
    expect(relateToHistory(host(3, { walEpoch: epoch(2), timelines }), present).kind).toBe("forked");
    expect(relateToHistory(host(2, { walEpoch: epoch(2) }), present).kind).toBe("alien");
    // A later timeline of the new epoch was never one of the old.
    const ancestors = [...(present.lineage?.ancestors ?? []), { timeline: timeline(2), endLsn: lsn(70) }];
    expect(
      relateToHistory(host(3, {}), { ...present, lineage: { timeline: timeline(3), ancestors } }).kind,
    ).toBe("alien");
  });
});
