import { expect, test } from "bun:test";
import { apply } from "../../../../src/cluster/apply.ts";
import { withProof } from "../../../../src/cluster/failover/held-cancels.ts";
import type { ClusterView } from "../../../../src/decision/cluster-view.ts";
import { decideCluster } from "../../../../src/decision/decide-cluster.ts";
import {
  clusterState,
  clusterView,
  epoch,
  pledgedStandby,
  primary,
  type Seen,
  standby,
  status,
} from "../../../support/situation.ts";

const withModule = (isLoaded: boolean, postgres: Seen["postgres"] = primary(1, ["m2", "m3"])): Seen => ({
  postgres,
  silentMs: 60_000,
  isConnected: false,
  more: { cancelHold: withProof({ isLoaded }, false, true) },
});

/** Returns what the history records of the module when the lost m1 is replaced. */
function recordedOf(m1: Seen | null, extra: Partial<ClusterView> = {}) {
  const command = { id: "fence", atMs: 1, by: "leader" };
  const change = { kind: "fence", epoch: epoch(1), reason: "member-lost", preferredId: null } as const;
  const state = apply(clusterState(), { ...command, change }).state ?? expect.unreachable();
  const pledged = { postgres: pledgedStandby(100), promises: { pledgedEpoch: epoch(1) } };
  const seen = { ...(m1 && { m1 }), m2: pledged, m3: pledged };
  const decision = decideCluster(clusterView(state, seen, { fenceSinceMs: 0, ...extra }));
  if (decision.kind !== "propose") return expect.unreachable(decision.reason);
  const record = apply(state, { ...command, id: "appoint", change: decision.change }).state?.failovers?.[0];
  expect(record?.to).toBeString();
  return record?.hadCancelHold;
}

test("a failover records the module only if the old primary was seen with it", () => {
  expect(recordedOf(withModule(true))).toBe(true);
  expect(recordedOf(withModule(false))).toBeUndefined();
  expect(recordedOf(null)).toBeUndefined();
});

test("a server that was started after the primary's failure says nothing about the primary", () => {
  const seenAsPrimary = (isLoaded: boolean) => ({
    primariesSeen: [{ epoch: epoch(1), status: status("m1", withModule(isLoaded)) }],
  });
  expect(recordedOf(withModule(true, standby()))).toBeUndefined();
  expect(recordedOf(withModule(true, standby()), seenAsPrimary(false))).toBeUndefined();
  expect(recordedOf(withModule(false, standby()), seenAsPrimary(true))).toBe(true);
});

test("a module counts once its primary was writable, and until a server without it is seen", () => {
  const isProven = (isLoaded: boolean, wasProven: boolean, isWritable: boolean) =>
    withProof({ isLoaded }, wasProven, isWritable).isProven === true;
  expect([isProven(true, false, false), isProven(true, false, true)]).toEqual([false, true]);
  expect([isProven(true, true, false), isProven(false, true, true)]).toEqual([true, false]);
});
