import { expect, test } from "bun:test";
import type { PostgresStatus } from "../../../../src/cluster/observation.ts";
import type { EpochState, Fence } from "../../../../src/cluster/safety/epoch-state.ts";
import { decideMember } from "../../../../src/decision/decide-member.ts";
import type { MemberView } from "../../../../src/decision/member-view.ts";
import { clusterState, id, memberView, primary, reign, standby } from "../../../support/situation.ts";

const UNKNOWN = { kind: "unknown", detail: "it waits for its disk" } as const;
const FENCED = { fence: {} as Fence };
const WRITES: PostgresStatus = { ...UNKNOWN, bySql: primary(1, []) };

function actionsOf(change: Partial<EpochState>, extra: Partial<MemberView> = {}): readonly unknown[] {
  const state = { ...clusterState(), reign: { ...reign(), ...change } };
  const view = memberView({ state, selfId: id("m1"), postgres: UNKNOWN, waitsForDisk: true, ...extra });
  return decideMember(view).actions;
}

test("a primary whose supervisor waits for a disk is stopped when its reign is fenced or replaced", () => {
  const stop = [{ kind: "stop", mode: "immediate" }];
  expect(actionsOf(FENCED)).toEqual(stop);
  expect(actionsOf({ primaryId: id("m2") }, { postgres: WRITES })).toEqual(stop);
});

test("a rightful primary is not, nor a standby, nor a server whose supervisor is only away", () => {
  expect(actionsOf({}, { postgres: WRITES })).toEqual([]);
  expect(actionsOf(FENCED, { selfId: id("m2"), postgres: { ...UNKNOWN, bySql: standby() } })).toEqual([]);
  expect(actionsOf(FENCED, { waitsForDisk: false })).toEqual([]);
});
