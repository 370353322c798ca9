import { describe, expect, test } from "bun:test";
import { SlotAvoidanceWatch } from "../../../../src/agent/replication/slot-watch.ts";
import {
  type LogicalSlot,
  memberSlotOf,
  type ObservedLogicalSlot,
  type ObservedMemberSlot,
  whyNoSlotSync,
} from "../../../../src/cluster/replication/logical-slots.ts";
import type { EpochState } from "../../../../src/cluster/safety/epoch-state.ts";
import {
  describeLogicalSlots,
  planLogicalSlots,
} from "../../../../src/decision/replication/plan-logical-slots.ts";
import { slotsToAwait } from "../../../../src/decision/replication/slots-to-await.ts";
import {
  clusterState,
  cohort,
  id,
  memberView,
  observation,
  primary,
  reign,
  standby,
} from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";

const SLOT = { m1: memberSlotOf(id("m1")), m2: memberSlotOf(id("m2")), m3: memberSlotOf(id("m3")) };
const others = [id("m2"), id("m3")];

const ofMember = (name: string, over: Partial<ObservedMemberSlot> = {}): ObservedMemberSlot => ({
  name,
  isActive: false,
  isLost: false,
  keptBytes: 0,
  ...over,
});
const logical = (over: Partial<ObservedLogicalSlot> = {}): ObservedLogicalSlot => ({
  name: "orders",
  database: "shop",
  isActive: false,
  isKept: true,
  isLost: false,
  isCopy: false,
  ...over,
});

/** @param onPrimary the logical slots there. Null: this is the primary. */
function view(
  members: readonly ObservedMemberSlot[],
  slots: readonly ObservedLogicalSlot[],
  onPrimary: readonly LogicalSlot[] | null,
) {
  return { others, seen: { version: "18.6", members, logical: slots }, primary: onPrimary };
}

const planned = (...args: Parameters<typeof view>) =>
  planLogicalSlots(view(...args)).map(({ kind, name }) => `${kind} ${name}`);

describe("slots of members", () => {
  test("are on every server, for each other member, and keep nothing before their first use", () => {
    expect(planLogicalSlots(view([ofMember(SLOT.m2)], [], null))).toEqual([
      { kind: "create", name: SLOT.m3, isReserving: false },
    ]);
    expect(planned([ofMember(SLOT.m2), ofMember(SLOT.m3)], [], [])).toEqual([]);
  });

  test("of removed members, of those that were away for long, and without WAL, are dropped", () => {
    const away = ofMember(SLOT.m2, { keptBytes: 2 ** 30 });
    const lost = ofMember(SLOT.m3, { isLost: true });
    expect(planned([ofMember(SLOT.m1), away, lost], [], null)).toEqual([
      `drop ${SLOT.m1}`,
      `drop ${SLOT.m2}`,
      `drop ${SLOT.m3}`,
    ]);
    expect(planned([{ ...away, isActive: true }, ofMember(SLOT.m3)], [], null)).toEqual([]);
  });

  test("of a former primary keep no WAL there", () => {
    const used = ofMember(SLOT.m2, { keptBytes: 1 });
    expect(planned([used, ofMember(SLOT.m3)], [], [])).toEqual([`drop ${SLOT.m2}`]);
    expect(planned([used, ofMember(SLOT.m3)], [], null)).toEqual([]);
  });
});

describe("logical slots of a former primary", () => {
  const members = [ofMember(SLOT.m2), ofMember(SLOT.m3)];

  test("make room for copies of the present primary's", () => {
    expect(planned(members, [logical()], [logical()])).toEqual(["drop orders"]);
  });

  test("stay if the present primary lacks them, while they are used, and if they were never to be copied", () => {
    expect(planned(members, [logical()], [])).toEqual([]);
    expect(planned(members, [logical({ isActive: true })], [logical()])).toEqual([]);
    expect(planned(members, [logical({ isKept: false })], [logical()])).toEqual([]);
    expect(planned(members, [logical({ isCopy: true })], [logical()])).toEqual([]);
    expect(planned(members, [logical()], null)).toEqual([]);
  });

  test("are no place where a consumer could continue, unlike copies", () => {
    const kept = (slot: ObservedLogicalSlot, onPrimary: readonly LogicalSlot[] | null) =>
      describeLogicalSlots(view(members, [slot], onPrimary)).slots[0]?.isKept;
    expect(kept(logical(), [logical()])).toBe(false);
    expect(kept(logical({ isCopy: true }), [logical()])).toBe(true);
    expect(kept(logical({ isCopy: true, isLost: true }), [logical()])).toBe(false);
    expect(kept(logical(), null)).toBe(true);
  });
});

describe("consumers wait for", () => {
  const state = clusterState();
  const awaited = (slotted: readonly string[], extra: Partial<EpochState>) => {
    const seen = primary(1, ["m2", "m3", "m4"]);
    const standbys = seen.standbys.map((each) =>
      slotted.includes(each.name.slice(-2)) ? { ...each, usesSlot: true as const } : each,
    );
    return slotsToAwait(state, reign(extra), { ...seen, standbys }).map((name) => name.slice(-2));
  };

  test("as many standbys as commits do, and best for those that stream through their slots", () => {
    expect(awaited(["m2", "m3"], { cohort: cohort(1, "m2", "m3") })).toEqual(["02"]);
    expect(awaited(["m3"], { cohort: cohort(1, "m2", "m3") })).toEqual(["03"]);
    expect(awaited([], { cohort: cohort(1, "m2", "m3") })).toEqual(["02"]);
    expect(awaited(["m2", "m3"], { cohort: cohort(2, "m2", "m3") })).toEqual(["02", "03"]);
  });

  test("enough of both cohorts during a change, one that is in both if possible", () => {
    const change = { cohort: cohort(1, "m2", "m3"), pendingCohort: cohort(1, "m3", "m4") };
    expect(awaited(["m2", "m3", "m4"], change)).toEqual(["02", "03"]);
    expect(awaited(["m3"], change)).toEqual(["03"]);
  });

  test("nobody where commits wait for nobody, and for ever where commits do", () => {
    expect(awaited(["m2"], { cohort: cohort(0, "m2") })).toEqual([]);
    expect(awaited([], { cohort: cohort(1) })).toEqual(["dy"]);
  });
});

test("whyNoCopies() names the release that helps", () => {
  expect(whyNoSlotSync("18.6")).toBeNull();
  expect(whyNoSlotSync("17.10 (Debian 17.10-1)")).toBeNull();
  expect(whyNoSlotSync("19beta1")).toBeNull();
  expect(whyNoSlotSync("17.9")).toContain(wording("in-postgresql-copying-them-can", "17", "10"));
  expect(whyNoSlotSync("18.3")).toContain(wording("in-postgresql-copying-them-can", "18", "4"));
  expect(whyNoSlotSync("15.18 (Debian 15.18-0+deb12u1)")).toContain(wording("and-newer-can", "17"));
});

test("a standby that gets nothing through its slot for half a second does without it for a while", () => {
  const logicalStatus = { membersWithSlot: [id("m2")], slots: [] };
  const seen = (status: "streaming" | "waiting") =>
    memberView({
      postgres: standby({ walReceiver: { upstream: "m1:5432", status } }),
      primary: observation("m1", { postgres: primary(1, []), more: { logical: logicalStatus } }),
    });
  const watch = new SlotAvoidanceWatch();
  watch.observe(seen("waiting"), 0);
  watch.observe(seen("streaming"), 400);
  watch.observe(seen("waiting"), 600);
  watch.observe(seen("waiting"), 1_000);
  expect(watch.isAvoided(1_000)).toBe(false);
  watch.observe(seen("waiting"), 1_100);
  expect(watch.isAvoided(1_100)).toBe(true);
  expect(watch.isAvoided(31_100)).toBe(false);
});
