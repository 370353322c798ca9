import { expect, test } from "bun:test";
import {
  DISCONNECT_GRACE_MS,
  electionMsOf,
  failureTimeoutsOf,
} from "../../../../src/cluster/failover/timeouts.ts";
import { DEFAULT_FAILOVER, NEW_CLUSTER_SPEC } from "../../../../src/cluster/spec/spec.ts";
import { stopBudgetMs } from "../../../../src/supervisor/safety/lease.ts";
import { LAN_SPEC } from "../../../support/situation.ts";

test("lan has the times that were released", () => {
  expect(failureTimeoutsOf(LAN_SPEC)).toMatchObject({
    hostMs: 1_000,
    diskMs: 3_000,
    frozenMs: 700,
    serverMs: 4_000,
    refusalMs: 4_000,
    commitsMs: 3_000,
    cutOffMs: 2_000,
    leaseMs: 4_000,
  });
});

test.each([1_000, 6_500, 60_000])("no limit is shorter than a patience of %d ms", (suspectMs) => {
  const patience = failureTimeoutsOf({
    ...NEW_CLUSTER_SPEC,
    timing: { ...NEW_CLUSTER_SPEC.timing, suspectMs },
  });
  const { relayedContactMs: _endsNothing, unheardMs, ...others } = patience;
  const limits = { ...others, disconnectMs: unheardMs + DISCONNECT_GRACE_MS };
  expect(Object.entries(limits).filter(([, ms]) => ms < suspectMs)).toEqual([]);
});

test("the limit for disks reaches all that a stalled disk stops, and no dead host", () => {
  const patience = failureTimeoutsOf({
    ...NEW_CLUSTER_SPEC,
    failover: { ...DEFAULT_FAILOVER, diskStallMs: 60_000 },
  });
  expect(patience).toMatchObject({ diskMs: 60_000, serverMs: 60_000, leaseMs: 63_000, hostMs: 6_500 });
});

test("suspectMs reaches all that a lost network stops, also without the patience", () => {
  const patience = failureTimeoutsOf({
    ...LAN_SPEC,
    timing: { ...LAN_SPEC.timing, suspectMs: 30_000 },
  });
  expect(Math.min(patience.cutOffMs, patience.commitsMs, patience.streamMs, patience.leaseMs)).toBe(30_000);
});

test.each([2_000, 2_500, 4_000])(
  "a lease of %d ms outlasts the election after a silent leader",
  (leaseMs) => {
    const timing = { ...NEW_CLUSTER_SPEC.timing, leaseMs };
    // The last stamp is a twelfth of the lease old, and the next one needs as long.
    expect(electionMsOf(timing) + leaseMs / 6).toBeLessThan(leaseMs - stopBudgetMs(leaseMs));
  },
);

test("a lost host costs half a second beyond the heartbeat timeout, and only where that prevents stale reads", () => {
  const at = (suspectMs: number) =>
    failureTimeoutsOf({ ...NEW_CLUSTER_SPEC, timing: { ...NEW_CLUSTER_SPEC.timing, suspectMs } });
  expect(at(6_500)).toMatchObject({ unheardMs: 6_200, lostPrimaryMs: 7_000 });
  expect(at(1_000)).toMatchObject({ unheardMs: 2_000, lostPrimaryMs: 1_000 });
  expect(failureTimeoutsOf(LAN_SPEC)).toMatchObject({ unheardMs: 2_000, lostPrimaryMs: 1_000 });
});
