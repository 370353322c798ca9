import { expect, test } from "bun:test";
import type { Epoch } from "../../../../src/base/ids.ts";
import { writeDowntimeMsOf } from "../../../../src/cluster/failover/write-downtime.ts";
import type { FailoverRecord } from "../../../../src/cluster/state.ts";

function record(number: number, atMs: number, detectionMs: number | null, afterMs?: number): FailoverRecord {
  return {
    ...{ number, atMs, detectionMs, epoch: number as Epoch, nextEpoch: (number + 1) as Epoch },
    ...{ kind: "automatic", from: "m1", to: "m2", reason: "member-lost", by: "leader", loss: null },
    ...{ evidence: [], positions: [], passedOver: [] },
    phases: afterMs === undefined ? [] : [{ phase: "writable", afterMs }],
  };
}

const pauses = (...records: readonly FailoverRecord[]) =>
  records.map((each) => writeDowntimeMsOf(records, each));

test("a pause has a part before the fence, and one after it", () => {
  expect(pauses(record(1, 5_000, 1_300, 500), record(2, 9_000, 0, 200))).toEqual([1_800, 200]);
});

test("it is unknown without its beginning or its end", () => {
  expect(pauses(record(1, 5_000, null, 500), record(2, 9_000, 100))).toEqual([null, null]);
});

test("it goes on through a primary that never accepted a write", () => {
  expect(pauses(record(1, 5_000, 1_000), record(2, 9_000, 50, 300))).toEqual([null, 5_300]);
});
