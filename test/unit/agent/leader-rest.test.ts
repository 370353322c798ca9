import { expect, test } from "bun:test";
import { LeaderRest } from "../../../src/agent/leader-rest.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { decideCluster } from "../../../src/decision/decide-cluster.ts";
import { clusterState, clusterView, NOW_MS, primary, standby } from "../../support/situation.ts";

const STATE = clusterState();
const { suspectMs } = STATE.spec.timing;

/** The pause of a leader that saw a steady cluster a minute ago. */
function pauseMs(silentMs: number, state: ClusterState = STATE): number | null {
  const rest = new LeaderRest();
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
