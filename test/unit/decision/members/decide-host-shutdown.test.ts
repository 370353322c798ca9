import { describe, expect, test } from "bun:test";
import type { RaftStatus } from "../../../../src/cluster/consensus.ts";
import { type HostShutdownStep, shutdownDeadlinesOf } from "../../../../src/cluster/members/host-shutdown.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { decideCluster } from "../../../../src/decision/decide-cluster.ts";
import {
  decideHostShutdown,
  type HostShutdownView,
  unlessShuttingDown,
} from "../../../../src/decision/members/decide-host-shutdown.ts";
import { act } from "../../../../src/decision/plan.ts";
import {
  clusterState,
  clusterView,
  epoch,
  id,
  NOW_MS,
  primary,
  type Seen,
  standby,
} from "../../../support/situation.ts";
import { recorded } from "../../../support/wording/outputs.ts";
import { wording } from "../../../support/wording/wording.ts";

const ends = (step: HostShutdownStep, postgres: Seen["postgres"] = standby()): Seen => ({
  postgres,
  more: { ending: { step } },
});
const CALM = { step: "handing-over", isCalm: true, isLate: false } as const;
const IN_TURN = { ending: { ...CALM, step: "in-turn" } } as const;

/** The decision of one member, in a few words. m1 is primary, and the others stream unless `seen` says otherwise. */
function decided(
  self: string,
  seen: Readonly<Record<string, Seen>> = {},
  more: Partial<HostShutdownView> = {},
  state: ClusterState = clusterState(),
): string {
  const usual = {
    m1: { postgres: primary(1, ["m2", "m3"]) },
    m2: { postgres: standby() },
    m3: { postgres: standby() },
  };
  const { observations, voterIds } = clusterView(state, { ...usual, ...seen });
  const raft = { voterIds, leaderId: id("m2") } as RaftStatus;
  const times = { nowMs: NOW_MS, nowWallMs: NOW_MS };
  const decision = decideHostShutdown({
    snapshot: { selfId: id(self), selfStatus: null, state, raft, appliedIndex: 1, observations, ...times },
    ...{
      ending: CALM,
      sinceMs: NOW_MS,
      leaderSeenAtMs: NOW_MS,
      primaryStableAtMs: NOW_MS,
      switchoverAttempts: 0,
      refusal: null,
    },
    ...more,
  });
  if (decision.kind !== "hand-over") return `${decision.kind}: ${decision.why}`;
  return `to ${decision.target.name}${decision.interrupts ? ", by force" : ""}`;
}

describe("a primary that ends", () => {
  test("hands over to a standby that stays", () => {
    expect(decided("m1", { m2: ends("draining") })).toBe("to m3");
  });

  test("waits for running transactions until their time is over", () => {
    expect(decided("m1", {}, { ending: { ...CALM, isCalm: false } })).toBe(
      `wait: ${wording("running-transactions")}`,
    );
    expect(decided("m1", {}, { ending: { ...CALM, isCalm: false, isLate: true } })).toBe("to m2, by force");
  });

  test("interrupts at its last attempt, and then gives up", () => {
    expect([1, 2, 3].map((attempts) => decided("m1", {}, { switchoverAttempts: attempts }))).toEqual([
      "to m2",
      "to m2, by force",
      `go-on: ${wording("switchovers-have-failed", "3")}`,
    ]);
  });

  test("waits a while for a standby that is about to stream", () => {
    const seen = { m2: { postgres: standby({ walReceiver: null }) }, m3: ends("stopped") };
    expect(decided("m1", seen)).toBe(`wait: ${wording("standby-that-can-take-over")}`);
    expect(decided("m1", seen, { sinceMs: NOW_MS - 20_000 })).toStartWith("go-on: ");
    expect(decided("m1", seen, { sinceMs: NOW_MS - 20_000 })).toEqual(recorded("go-on-does-not-stream"));
  });

  test("waits for standbys that are heard at new addresses, and not connected yet", () => {
    const moved = { postgres: standby(), isConnected: false };
    expect(decided("m1", { m2: moved, m3: moved })).toBe(`wait: ${wording("standby-that-can-take-over")}`);
  });

  test("waits for no handover that cannot come", () => {
    const dead = { postgres: standby(), isConnected: false, silentMs: 60_000 };
    const gone = { m2: ends("handing-over"), m3: dead };
    expect(decided("m1", gone)).toBe(`go-on: ${wording("no-other-member-with-postgresql")}`);
    expect(decided("m1", {}, { leaderSeenAtMs: NOW_MS - 3_000 })).toBe(
      `go-on: ${wording("cluster-has-no-majority")}`,
    );
    expect(decided("m1", {}, { refusal: "no" })).toBe(
      `go-on: ${wording("hook-before-switchover-refuses", "no")}`,
    );
  });
});

test("of members that end together, standbys outlast the primary's transactions, and stop before it", () => {
  expect(decided("m2", { m1: ends("draining", primary(1, ["m2", "m3"])) }, IN_TURN)).toStartWith(
    `wait: ${wording("primary-which-ends-too", "m1")}`,
  );
  expect(decided("m2", { m1: ends("in-turn", primary(1, ["m2", "m3"])) }, IN_TURN)).toBe("go-on: null");
  expect(decided("m1", { m2: ends("in-turn"), m3: ends("stopped") }, IN_TURN)).toBe(
    `wait: ${wording("standbys-that-end-too")}`,
  );
  expect(decided("m1", { m2: ends("stopping"), m3: ends("stopped") }, IN_TURN)).toStartWith("go-on");
});

test("a member that ends plans nothing that its supervisor would refuse", () => {
  const { observations } = clusterView(clusterState(), { m2: ends("stopped") });
  const of = (self: string) => ({ selfId: id(self), observations });
  const [start, stop] = [
    act("starting", { kind: "start", epoch: epoch(1) }),
    act("stopping", { kind: "stop", mode: "fast" }),
  ];
  expect(unlessShuttingDown(of("m2"), start)).toMatchObject({ reason: "shutdown", actions: [] });
  expect([unlessShuttingDown(of("m2"), stop), unlessShuttingDown(of("m3"), start)]).toEqual([stop, start]);
});

test("the leader leaves the primary's host only for one that answers and does not end", () => {
  const moved = (seen: Readonly<Record<string, Seen>>) => {
    const all = {
      m1: { postgres: primary(1, ["m2", "m3"]) },
      m2: { postgres: standby() },
      m3: { postgres: standby() },
      ...seen,
    };
    const decision = decideCluster(clusterView(clusterState(), all, { selfId: id("m1") }));
    return decision.kind === "transfer-leadership" ? decision.to : null;
  };
  expect(moved({})).toBe(id("m2"));
  expect(moved({ m2: { postgres: standby(), silentMs: 900 } })).toBe(id("m3"));
  expect(moved({ m2: ends("draining") })).toBe(id("m3"));
  expect(moved({ m2: ends("draining"), m3: ends("draining") })).toBeNull();
});

test("a cluster without a primary of its own has nothing to wait for", () => {
  expect(decided("m1", {}, {}, clusterState({ reign: null }))).toBe("go-on: null");
});

test.each([1, 20, 110, 175, 590, 3_600])(
  "a third of %p s is kept for the checkpoint, whatever transactions are given",
  (seconds) => {
    const { withdrawMs, drainMs, stopMs } = shutdownDeadlinesOf(seconds * 1_000, 3_600_000);
    expect(withdrawMs).toBeWithin(1, drainMs);
    expect(drainMs).toBeLessThan(stopMs);
    expect(stopMs).toBeLessThanOrEqual(Math.ceil((seconds * 2_000) / 3));
  },
);
