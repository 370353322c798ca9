import { expect, test } from "bun:test";
import { describeRecentFailover } from "../../../../src/api/status/describe-recent-failover.ts";
import type { FailoverRecord } from "../../../../src/cluster/state.ts";
import { REASONS } from "../../../../src/decision/reasons.ts";
import { epoch, lsn, timeline } from "../../../support/situation.ts";
import { reignOf, stateOf } from "../fixture.ts";

const RECORD: FailoverRecord = {
  ...{ number: 1, kind: "manual", epoch: epoch(2), nextEpoch: epoch(3), from: "m1", to: "m2" },
  ...{ reason: "loss-accepted", by: "ada", evidence: [], atMs: 0, detectionMs: null, phases: [] },
  ...{ positions: [], passedOver: [], loss: null },
};

test("a restore is not called a failover, but an accepted loss after it is", () => {
  const tookOverAt = { epoch: epoch(3), timeline: timeline(3), lsn: lsn(100), isRestored: true } as const;
  const textOf = (record: FailoverRecord) =>
    describeRecentFailover(stateOf({ failovers: [record], reign: reignOf({ tookOverAt }) }), 0)?.text;
  expect(textOf(RECORD)).toStartWith("Restore");
  expect(textOf(RECORD)).not.toContain(REASONS["loss-accepted"]);
  expect(textOf({ ...RECORD, epoch: epoch(3), nextEpoch: epoch(4) })).toStartWith("Failover");
});
