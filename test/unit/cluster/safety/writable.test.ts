import { expect, test } from "bun:test";
import { isWritable } from "../../../../src/cluster/safety/writable.ts";
import { clusterState, id, lsn, primary } from "../../../support/situation.ts";

test("F11: a primary that was restarted in place is writable once a standby has its shutdown checkpoint", () => {
  // The standby has flushed up to 100.
  const restartedAt = (at: number) =>
    isWritable(clusterState(), id("m1"), primary(1, ["m2"], { restartedAtLsn: lsn(at) }));
  expect([99, 100, 140].map(restartedAt)).toEqual([true, false, false]);
});
