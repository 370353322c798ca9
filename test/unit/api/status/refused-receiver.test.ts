import { expect, test } from "bun:test";
import { describeObstacles } from "../../../../src/api/status/describe-obstacles.ts";
import type { ClusterSnapshot } from "../../../../src/decision/cluster-snapshot.ts";
import { M2, M3, observed, STANDBY, stateOf, statusOf } from "../fixture.ts";

function hintFor(error: string): string | null | undefined {
  const receiver = { error, needsRestart: false, instance: "running" };
  const observations = new Map([[M2, observed(statusOf(M2, STANDBY, { obstacles: { receiver } }))]]);
  const snapshot = { selfId: M3, selfStatus: null, state: stateOf(), observations };
  return describeObstacles(snapshot as unknown as ClusterSnapshot)[0]?.hint;
}

test("a standby's installation is not blamed for a file that its upstream lacks", () => {
  expect(hintFor('FATAL: could not load library "libpqwalreceiver.so"')).toContain("installation");
  const hint = hintFor(
    "FATAL: could not receive data from WAL stream: ERROR: requested WAL segment 000000030000000000000005 has already been removed",
  );
  expect(hint).toContain("clone");
  expect(hint).not.toContain("installation");
});
