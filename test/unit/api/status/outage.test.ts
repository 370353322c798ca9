import { expect, test } from "bun:test";
import { readSnapshot } from "../../../../src/api/http/read-snapshot.ts";
import { observeWritability, type WritabilityObservation } from "../../../../src/api/status/outage.ts";
import type { Epoch } from "../../../../src/base/ids.ts";
import type { ClusterState, FailoverRecord } from "../../../../src/cluster/state.ts";
import type { ClusterSnapshot } from "../../../../src/decision/cluster-snapshot.ts";
import { createFake, M1, M2, observed, PRIMARY, reignOf, stateOf, statusOf } from "../fixture.ts";

const WALL_MS = 1_000_000;
const WRITABLE = readSnapshot(createFake().ports);
const ALONE = { ...WRITABLE, selfStatus: statusOf(M1, { ...PRIMARY, standbys: [] }) };

/** What a member makes of these looks, each at its time. */
function outageAfter(...looks: readonly (readonly [nowMs: number, ClusterSnapshot])[]) {
  let seen: WritabilityObservation | null = null;
  for (const [nowMs, snapshot] of looks)
    seen = observeWritability(seen, { ...snapshot, nowMs }, WALL_MS + nowMs);
  return seen?.outage;
}

const since = (nowMs: number, isExact: boolean) => ({ sinceMs: WALL_MS + nowMs, isExact });
const inState = (base: ClusterSnapshot, over: Partial<ClusterState>) => ({ ...base, state: stateOf(over) });

const RECORD: FailoverRecord = {
  number: 1,
  kind: "automatic",
  epoch: 3 as Epoch,
  nextEpoch: null,
  from: "m1",
  to: null,
  reason: "member-lost",
  by: "leader",
  evidence: [],
  atMs: WALL_MS + 900,
  detectionMs: 700,
  phases: [],
  positions: [],
  passedOver: [],
  loss: null,
};
const FENCED = inState(WRITABLE, {
  reign: reignOf({ fence: { reason: "member-lost", preferredId: null, fencedAtWallMs: RECORD.atMs } }),
  failovers: [RECORD],
});
/** The change that has begun the present epoch. */
const BEFORE = { ...RECORD, epoch: 2 as Epoch, nextEpoch: 3 as Epoch };

test("there is none while writes are accepted, or before the cluster is initialized", () => {
  expect(outageAfter([0, ALONE], [500, WRITABLE])).toBeNull();
  expect(outageAfter([0, inState(WRITABLE, { initialization: null, reign: null })])).toBeNull();
});

test("it begins at the look that first finds writes refused, and anew after each write", () => {
  expect(outageAfter([0, WRITABLE], [500, ALONE], [9_000, ALONE])).toEqual(since(500, true));
  expect(outageAfter([0, ALONE], [500, WRITABLE], [700, ALONE])).toEqual(since(700, true));
});

test("a member that has started or was frozen meanwhile knows only the latest beginning", () => {
  expect(outageAfter([500, ALONE], [1_000, ALONE])).toEqual(since(500, false));
  expect(outageAfter([0, WRITABLE], [60_000, ALONE])).toEqual(since(60_000, false));
});

test("a failover's record moves it back to the first sign of the failure", () => {
  expect(outageAfter([0, WRITABLE], [1_000, FENCED])).toEqual(since(200, true));
  expect(outageAfter([5_000, FENCED])).toEqual(since(200, false));
  expect(outageAfter([5_000, inState(ALONE, { failovers: [BEFORE] })])).toEqual(since(200, false));
});

test("but not where the new primary was seen to accept writes, which the record lacks as yet", () => {
  const failovers = [BEFORE];
  expect(
    outageAfter([2_000, inState(WRITABLE, { failovers })], [2_500, inState(ALONE, { failovers })]),
  ).toEqual(since(2_500, true));
});

test("it does not reach back beyond writes that this member has missed", () => {
  const failovers = [{ ...BEFORE, phases: [{ phase: "writable", afterMs: 300 }] }] as const;
  expect(outageAfter([0, WRITABLE], [500, ALONE], [2_000, inState(ALONE, { failovers })])).toEqual(
    since(2_000, false),
  );
});

test("the primary's own report moves it back, unless the primary cannot be reached", () => {
  const down = statusOf(M1, { ...PRIMARY, standbys: [] }, { downMs: 300 });
  const seenFromStandby = (isConnected: boolean) => ({
    ...WRITABLE,
    selfId: M2,
    selfStatus: null,
    observations: new Map([[M1, observed(down, { statusAtMs: 900, isConnected })]]),
  });
  expect(outageAfter([0, WRITABLE], [1_000, seenFromStandby(true)])).toEqual(since(600, true));
  expect(outageAfter([0, WRITABLE], [1_000, seenFromStandby(false)])).toEqual(since(1_000, true));
});
