/** A declared logical slot is not made anew where its mark may have been lost. */
import { expect, test } from "bun:test";
import {
  slotsBeforeLossAfterSpecChange,
  slotsBeforeLossAtPromotion,
} from "../../../../src/cluster/replication/slots-before-loss.ts";
import type { ObservedLogicalReplication } from "../../../../src/cluster/roles/catalog.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { planDeclaredSlot } from "../../../../src/decision/replication/plan-declared-slots.ts";
import { clusterState, id, reign } from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";

const declared = (cdc: object | null) => ({
  revision: 1,
  databases: { sales: { since: 1, logicalSlots: { cdc } } },
});
const stateWith = (more: Partial<ClusterState>): ClusterState =>
  clusterState({ spec: { ...clusterState().spec, declared: declared({}) }, ...more });
const leased = { reign: reign({ cohort: { k: 0, standbyIds: [], isLeased: true } }) };
const accepted = { acceptedLoss: { memberId: id("m2") } as NonNullable<ClusterState["acceptedLoss"]> };

test("the slots are named at a restore or an accepted loss, and at an async failover", () => {
  for (const more of [accepted, leased])
    expect(slotsBeforeLossAtPromotion(stateWith(more), id("m2"), false)).toEqual({
      slotsBeforeLoss: ["cdc"],
    });
});

test("not where nothing is lost", () => {
  expect(slotsBeforeLossAtPromotion(stateWith({}), id("m2"), false)).toEqual({});
  expect(slotsBeforeLossAtPromotion(stateWith(leased), id("m2"), true)).toEqual({});
  expect(slotsBeforeLossAtPromotion(stateWith(leased), id("m1"), false)).toEqual({});
});

test("a slot stays named until it is removed", () => {
  const state = stateWith({ slotsBeforeLoss: ["cdc"] });
  expect(slotsBeforeLossAfterSpecChange(state, declared({}))).toEqual({ slotsBeforeLoss: ["cdc"] });
  expect(slotsBeforeLossAfterSpecChange(state, declared(null))).toEqual({ slotsBeforeLoss: [] });
});

test("such a slot without a mark is lost, and another one is created", () => {
  const observed = {
    slots: [],
    subscribedSlots: [],
    slotMarks: new Set(),
  } as unknown as ObservedLogicalReplication;
  const plan = (isBeforeLoss: boolean) =>
    planDeclaredSlot(
      {
        inside: "sales",
        slot: "cdc",
        observed,
        declaredSlots: new Set(["cdc"]),
        wasDeclaredBeforeDataLoss: isBeforeLoss,
      },
      {},
    );
  expect(plan(true)).toMatchObject({
    steps: [],
    unmet: [{ reason: expect.stringContaining(wording("was-lost-by-change")) }],
  });
  expect(plan(false).steps).toMatchObject([{ statement: { kind: "create-logical-slot" } }]);
});
