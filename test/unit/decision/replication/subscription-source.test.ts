/** Which server a subscription may be led to (L8). */

import { expect, test } from "bun:test";
import { ok } from "../../../../src/base/result.ts";
import type { PublisherSlot } from "../../../../src/cluster/replication/subscriptions.ts";
import { planSubscription } from "../../../../src/decision/replication/plan-subscriptions.ts";
import { wording } from "../../../support/wording/wording.ts";

const SLOT = {
  name: "s",
  database: "shop",
  plugin: "pgoutput",
  isLost: false,
  confirmedLsn: 1,
};
const SPEC = { source: { hosts: ["10.0.0.2:5432"], database: "shop", user: "r" }, publications: ["p"] };

/** The declaration names another host with the publisher's system identifier, and with these slots. */
function planWith(slots: readonly PublisherSlot[], isConnected: boolean) {
  const present = {
    isEnabled: true,
    isSafe: true,
    isConnected,
    source: "host=10.0.0.1 port=5432 user=r dbname=shop",
    publications: ["p"],
    slot: "s",
    sharesSlotWith: null,
    ownership: {
      role: "own",
      owner: "role" as const,
      runsAsOwner: false,
      powerfulOwners: [],
      tableOwners: [],
      memberOf: [],
      closedSchemas: [],
      isReady: true,
    },
    tables: [],
    comment: "",
    record: { system: "7", tables: {} },
  };
  const server = { major: 18, system: "7", isSelf: false, isStandby: false, slots, lsn: 1 };
  const published = { publications: ["p"], tables: {}, formerTables: null };
  const observed = {
    place: { socketDirectory: "/run", port: 5432 },
    subscriptions: new Map([["s", present]]),
    publishers: new Map([["s", ok({ ...server, ...published, filled: [], hidden: [], obstacles: [] })]]),
    publications: { present: new Map(), locked: [], declared: new Map() },
    slots: [],
    subscribedSlots: [],
    identities: { publications: [], tables: [] },
    slotMarks: new Set<string>(),
  };
  const view = { inside: "copy", subscription: "s", observed, major: 18, isHeld: false };
  return planSubscription({ ...view, declaredSlots: new Set() }, SPEC);
}

test("it gets another address of the server that it receives from", () => {
  const [step] = planWith([{ ...SLOT, isInUse: true }], true).steps;
  expect(step?.statement).toMatchObject({ source: expect.stringContaining("10.0.0.2") });
});

test("it is not led to a copy of its publisher, with or without its slot", () => {
  expect(planWith([{ ...SLOT, isInUse: false }], true)).toMatchObject({
    steps: [],
    unmet: [{ reason: expect.stringContaining(wording("may-be-copy")) }],
  });
  expect(planWith([], false)).toMatchObject({
    steps: [],
    unmet: [{ reason: expect.stringContaining(wording("do-not-have-its-own-slot")) }],
  });
});
