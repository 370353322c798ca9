import { expect, test } from "bun:test";
import { LeaderIdleTimer } from "../../../src/agent/leader-loop.ts";
import { idleCheckIntervalMsOf } from "../../../src/cluster/failover/timeouts.ts";
import { NEW_CLUSTER_SPEC } from "../../../src/cluster/spec/spec.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { decideCluster } from "../../../src/decision/decide-cluster.ts";
import { clusterState, clusterView, NOW_MS, primary, standby } from "../../support/situation.ts";

const STATE = clusterState();
const { suspectMs } = STATE.spec.timing;

/** The pause of a leader that saw a steady cluster a minute ago. */
function pauseMs(silentMs: number, state: ClusterState = STATE): number | null {
  const rest = new LeaderIdleTimer();
  const seen = (silentMs: number) => ({
    m1: { postgres: primary(1, ["m2", "m3"]) },
    m2: { postgres: standby() },
    m3: { postgres: standby(), silentMs },
  });
  const before = clusterView(STATE, seen(0));
  expect(rest.pauseMs({ ...before, nowMs: NOW_MS - 60_000 }, decideCluster(before))).toBeNull();
  const view = clusterView(state, seen(silentMs));
  return rest.pauseMs(view, decideCluster(view));
}

test("the leader sleeps until a member could have been silent for half of the time of suspicion", () => {
  expect(pauseMs(100)).toBe(suspectMs / 2 - 100);
  expect(pauseMs(suspectMs / 2)).toBeNull();
});

test("it does not rest after a change of the cluster state", () => {
  expect(pauseMs(100, clusterState())).toBeNull();
});

test("with a patient timing it sleeps through a look and through a note of the log, unless a member is not connected", () => {
  const state = clusterState({ spec: { ...STATE.spec, timing: NEW_CLUSTER_SPEC.timing } });
  const calmMs = idleCheckIntervalMsOf(state.spec.timing);
  const rest = new LeaderIdleTimer();
  const viewOf = (state: ClusterState, isConnected = true) =>
    clusterView(state, {
      m1: { postgres: primary(1, ["m2", "m3"]) },
      m2: { postgres: standby() },
      m3: { postgres: standby(), isConnected },
    });
  const steady = decideCluster(viewOf(state));
  rest.pauseMs({ ...viewOf(state), nowMs: NOW_MS - 60_000 }, steady);
  rest.pauseMs(viewOf(state), { ...steady, reason: "log-noted" });
  const noted = { ...state };
  expect(rest.pauseMs(viewOf(noted), steady)).toBeGreaterThan(2 * calmMs);
  expect([1, 2].map((looks) => rest.ignoresRoutineUpdates(NOW_MS + looks * calmMs))).toEqual([true, false]);
  expect(rest.pauseMs(viewOf(noted, false), steady)).toBe(500);
  expect(rest.ignoresRoutineUpdates(NOW_MS)).toBe(false);
});
