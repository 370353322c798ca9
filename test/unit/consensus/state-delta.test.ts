import { expect, test } from "bun:test";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { applyStateDelta, stateDeltaOf } from "../../../src/consensus/state-delta.ts";
import { stateOf } from "../api/fixture.ts";

/** As from one thread to the other. */
function told(before: ClusterState | null, known: ClusterState | null, after: ClusterState): ClusterState {
  return applyStateDelta(known, structuredClone(stateDeltaOf(before, after)));
}

test("a receiver of all changes has the complete state, and unchanged parts keep their identity", () => {
  const first = stateOf({ pauses: [] });
  const { pauses: _, ...rest } = first;
  const second: ClusterState = { ...rest, failoverCount: 9, acceptedLoss: null };
  const knownFirst = told(null, null, first);
  expect(knownFirst).toEqual(first);
  const knownSecond = told(first, knownFirst, second);
  expect(knownSecond).toEqual(second);
  expect(Object.keys(knownSecond).sort()).toEqual(Object.keys(second).sort());
  expect(knownSecond.spec).toBe(knownFirst.spec);
  expect(stateDeltaOf(first, second)).toEqual({
    changed: { failoverCount: 9, acceptedLoss: null },
    gone: ["pauses"],
  });
});
