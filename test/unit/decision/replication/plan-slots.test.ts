import { describe, expect, test } from "bun:test";
import type { Lsn } from "../../../../src/base/lsn.ts";
import type { ObservedSlot } from "../../../../src/cluster/replication/replication-slots.ts";
import { describeSlots, planSlots, type SlotsView } from "../../../../src/decision/replication/plan-slots.ts";
import { wording } from "../../../support/wording/wording.ts";

function slot(name: string, restartLsn: number, over: Partial<ObservedSlot> = {}): ObservedSlot {
  return {
    name,
    restartLsn: restartLsn as Lsn,
    keptBytes: 7,
    isActive: false,
    isPhysical: true,
    isLost: false,
    ...over,
  };
}

/** `create a, advance b to 5`. @param at the positions on the primary; null: this is it. */
function plan(
  seen: readonly ObservedSlot[],
  at: Readonly<Record<string, number>> | null,
  over: Partial<SlotsView> = {},
) {
  const positions = at === null ? null : new Map(Object.entries(at) as [string, Lsn][]);
  return planSlots({
    declared: ["a"],
    dropped: [],
    seen,
    positions,
    retainedElsewhere: new Set<string>(),
    redoLsn: 4 as Lsn,
    ...over,
  })
    .map((step) => {
      const how = step.kind === "create" && !step.isReserving ? " at its first use" : "";
      return `${step.kind} ${step.name}${step.kind === "advance" ? ` to ${step.toLsn}` : how}`;
    })
    .join(", ");
}

describe("declared replication slots", () => {
  test("are created on the primary, and then on standbys", () => {
    expect(plan([], null)).toBe("create a");
    expect(plan([], {})).toBe("");
    expect(plan([], { a: 5 })).toBe("create a");
  });

  test("get no position of their own on a new primary that lacks them, if another member still keeps WAL", () => {
    expect(plan([], null, { retainedElsewhere: new Set(["a"]) })).toBe("create a at its first use");
    expect(plan([slot("a", 3)], {})).toBe("");
  });

  test("are created on a standby only if they cover their user", () => {
    expect(plan([], { a: 3 })).toBe("");
    expect(plan([], { a: 4 })).toBe("create a");
  });

  test("are moved on by standbys to where the primary's are, and no further", () => {
    expect(plan([slot("a", 3)], { a: 5 })).toBe("advance a to 5");
    expect(plan([slot("a", 5)], { a: 5 })).toBe("");
    expect(plan([slot("a", 9)], { a: 5 })).toBe("");
    expect(plan([slot("a", 3)], {})).toBe("");
    expect(plan([slot("a", 3, { isActive: true })], { a: 5 })).toBe("");
    expect(plan([slot("a", 3)], null)).toBe("");
  });

  test("are made anew if their WAL is gone, unless somebody uses them", () => {
    expect(plan([slot("a", 3, { isLost: true })], null)).toBe("drop a");
    expect(plan([slot("a", 3, { isLost: true, isActive: true })], null)).toBe("");
  });

  test("are dropped everywhere once nobody declares or uses them", () => {
    const over = { declared: [], dropped: ["a"] };
    expect(plan([slot("a", 3)], null, over)).toBe("drop a");
    expect(plan([slot("a", 3)], { a: 5 }, over)).toBe("drop a");
    expect(plan([slot("a", 3, { isActive: true })], null, over)).toBe("");
    expect(plan([slot("a", 3, { isPhysical: false })], null, over)).toBe("");
  });

  test("are reported with what is wrong", () => {
    const seen = [slot("b", 3, { isPhysical: false }), slot("c", 4, { isActive: true })];
    const view = { declared: ["a", "b"], dropped: ["c", "d"], seen };
    const failures = new Map([["a", "all replication slots are in use"]]);
    expect(describeSlots(view, failures).map(({ name, problem }) => `${name}: ${problem}`)).toEqual([
      "a: all replication slots are in use",
      `b: ${wording("logical-replication-slot-has-this-name")}`,
      `c: ${wording("it-is-dropped-when")}`,
    ]);
    expect(describeSlots({ ...view, declared: ["c"], dropped: [] }, new Map())).toEqual([
      { name: "c", restartLsn: 4 as Lsn, keptBytes: 7, isActive: true },
    ]);
  });
});

test("a primary's slot that keeps no WAL is replaced once it is known that no other member keeps any", () => {
  const idle = [slot("a", 0, { restartLsn: null })];
  expect(plan(idle, null, { haveAllMembersReported: true })).toBe("drop a");
  expect(plan(idle, null)).toBe("");
  expect(plan(idle, null, { haveAllMembersReported: true, retainedElsewhere: new Set(["a"]) })).toBe("");
  expect(plan([slot("a", 5)], null, { haveAllMembersReported: true })).toBe("");
});
