import { expect, test } from "bun:test";
import type { Observation } from "../../../../src/cluster/observation.ts";
import { abortBlockedStop, planPoolerDrain } from "../../../../src/decision/pooler/planned-stop.ts";
import { clusterState, epoch, id, observation, primary, standby } from "../../../support/situation.ts";

const switchover = { operationId: "op", epoch: epoch(1), targetId: id("m2") };
const plain = observation("m2", { postgres: standby() });
const pooler = { state: "serving", address: "10.0.0.2:6432", clients: 0, waiting: 0 } as const;
const observing = (seen: Observation) => new Map([[id("m2"), seen]]);
const VIEW = {
  state: clusterState({ switchover }),
  selfId: id("m1"),
  postgres: primary(1, ["m2", "m3"]),
  observations: observing({ ...plain, status: { ...plain.status, pooler } }),
};

test("a cluster without poolers stops as ever", () => {
  expect(planPoolerDrain({ ...VIEW, observations: observing(plain) })).toEqual([]);
});

test("Q2: only a primary that commits gives up for a transaction, and not if it is to interrupt", () => {
  expect(planPoolerDrain(VIEW)).toEqual([
    { kind: "drain-poolers", withinMs: 2_000, stopId: "op", mayGiveUp: true },
  ]);
  const others = [
    { postgres: primary(1, []) },
    { state: clusterState({ switchover: { ...switchover, interrupts: true } }) },
    { selfId: id("m3"), postgres: standby() },
  ];
  for (const other of others)
    expect(planPoolerDrain({ ...VIEW, ...other })).toMatchObject([{ mayGiveUp: false }]);
});

test("the first transactions are named, and a stop that is over is not given up", () => {
  const holdUps = [1, 2, 3, 4, 5].map((pid) => ({
    ...{ pid, role: "app", database: "orders", client: "10.1.0.7", application: "", pooler: "m2" },
  }));
  expect(abortBlockedStop(VIEW.state, "op", holdUps)).toMatchObject({
    kind: "abort-switchover",
    reason: expect.stringContaining("pid 3 (app on orders, from 10.1.0.7 through m2) and 2 more"),
  });
  expect(abortBlockedStop(VIEW.state, "earlier", holdUps)).toBeNull();
});
