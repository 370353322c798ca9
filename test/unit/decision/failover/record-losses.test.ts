import { expect, test } from "bun:test";
import { apply } from "../../../../src/cluster/apply.ts";
import type { ClusterState, FailoverRecord } from "../../../../src/cluster/state.ts";
import type { ClusterView } from "../../../../src/decision/cluster-view.ts";
import {
  decideRecordLosses,
  dueLossCheckId,
  updatePrimariesSeen,
} from "../../../../src/decision/failover/record-losses.ts";
import { clusterState, clusterView, epoch, id, NOW_MS, primary, reign } from "../../../support/situation.ts";

const record = (from: number, isWritable = true): FailoverRecord => ({
  number: from,
  kind: "automatic",
  epoch: epoch(from),
  nextEpoch: epoch(from + 1),
  from: "m1",
  to: "m2",
  reason: "member-lost",
  by: "leader",
  evidence: [],
  atMs: NOW_MS - 200,
  detectionMs: null,
  phases: isWritable ? [{ phase: "writable", afterMs: 100 }] : [],
  positions: [],
  passedOver: [],
  loss: null,
});

const slots = ["kept", "gone"].map((name) => ({
  name,
  database: "shop",
  isKept: false,
  isLost: false,
  isActive: true,
}));
const BEFORE = clusterView(clusterState(), {
  m1: { postgres: primary(1, ["m2", "m3"]), more: { logical: { slots, membersWithSlot: [] } } },
});
const UNLOGGED = { count: 1, first: ["shop.public.carts"], unreadDatabases: 0 };

function after(
  failovers: FailoverRecord[],
  more: Partial<ClusterView> = {},
  over: Partial<ClusterState> = {},
) {
  const present = reign({ epoch: epoch(failovers.length + 1), primaryId: id("m2") });
  const state = clusterState({ reign: present, failovers, ...over });
  const seen = { m2: { postgres: primary(2, ["m3"]) } };
  const old = updatePrimariesSeen([], BEFORE.state, BEFORE.observations);
  const users = { [id("m2")]: { sessions: 0, slots: [{ name: "kept", isLogical: true }] } };
  const facts = { unlogged: { ...UNLOGGED, filled: 0 }, users };
  return clusterView(state, seen, {
    primariesSeen: updatePrimariesSeen(old, state, clusterView(state, seen).observations),
    priceLooks: [{ key: `history ${present.epoch}`, atMs: NOW_MS, facts }],
    ...more,
  });
}

function recorded(view: ClusterView) {
  const decision = decideRecordLosses(view);
  if (decision?.kind !== "propose") throw new Error("nothing is told");
  const { state } = apply(view.state, { id: "c", atMs: NOW_MS, by: "leader", change: decision.change });
  expect(state && decideRecordLosses({ ...view, state })).toBeNull();
  return state?.failovers?.at(-1)?.lost;
}

test("the record gets the new primary's unlogged tables, and the slots that it lacks", () => {
  expect(recorded(after([record(1)]))).toEqual({ emptied: UNLOGGED, slots: ["gone"] });
  expect(recorded(after([record(1, false), record(2)]))?.slots).toEqual(["gone"]);
});

test("the slots are not known to a leader that did not see the last primary", () => {
  expect(recorded(after([record(1)], { primariesSeen: [] }))?.slots).toBeNull();
  expect(recorded(after([record(1), record(2)]))?.slots).toBeNull();
});

test("the look comes after the first commit, soon or never", () => {
  const none = { priceLooks: [] };
  expect(dueLossCheckId(after([record(1)], none))).toBe("history 2");
  expect(dueLossCheckId(after([record(1, false)], none))).toBeNull();
  expect(dueLossCheckId(after([record(1)], { ...none, nowWallMs: NOW_MS + 60_000 }))).toBeNull();
});
