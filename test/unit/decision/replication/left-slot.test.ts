/** Only the very slot that a dropped subscription has left is dropped (L10). */
import { expect, test } from "bun:test";
import { asDrill } from "../../../../src/cluster/backup/drill.ts";
import type { Command } from "../../../../src/cluster/command.ts";
import { secretsOf } from "../../../../src/cluster/monitoring/without-secrets.ts";
import {
  leftoverSlotsOf,
  parsePublisherAccess,
  recordLeftoverSlot,
} from "../../../../src/cluster/replication/leftover-slots.ts";
import { subscriptionConninfoOf } from "../../../../src/cluster/replication/logical-replication.ts";
import type { LeftoverSlot, PublisherSlot } from "../../../../src/cluster/replication/subscriptions.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { judgeLeftoverSlot } from "../../../../src/decision/replication/judge-leftover-slot.ts";
import { stateOf } from "../../api/fixture.ts";

const ACCESS = {
  source: {
    hosts: ["10.1.0.1:5432", "[fd00::1]:6432"],
    database: "s'a les",
    user: "r",
    tls: "verify-full",
    caFile: "/ca",
  },
  password: "it's a \\ secret",
} as const;
const LEFT: LeftoverSlot = {
  ...ACCESS,
  database: "reports",
  subscription: "orders",
  slot: "orders",
  copySlots: "^pg_7_sync_[0-9]+_9$",
  system: "1",
  receivedLsn: 100,
};
const SLOT: PublisherSlot = {
  name: "orders",
  database: ACCESS.source.database,
  plugin: "pgoutput",
  isLost: false,
  isInUse: false,
  confirmedLsn: 100,
};
const publisher = (...slots: readonly Partial<PublisherSlot>[]) => ({
  system: "1",
  isStandby: false,
  slots: slots.map((each) => ({ ...SLOT, ...each })),
});

test("it is dropped with the slots of its copies", () => {
  const server = publisher({}, { name: "pg_7_sync_5_9" }, { name: "pg_8_sync_5_9" }, { name: "orders_2" });
  expect(judgeLeftoverSlot(LEFT, server, false)).toEqual({ drops: ["orders", "pg_7_sync_5_9"], stays: null });
});

test("one that keeps nothing, or is another database's, counts as gone", () => {
  for (const server of [publisher(), publisher({ isLost: true }), publisher({ database: "other" })])
    expect(judgeLeftoverSlot(LEFT, server, false)).toEqual({ drops: [], stays: null });
});

test("without proof it stays", () => {
  const stays = { drops: [], stays: expect.any(String) };
  for (const server of [
    publisher({ confirmedLsn: 101 }),
    { ...publisher(), system: "2" },
    { ...publisher(), isStandby: true },
  ])
    expect(judgeLeftoverSlot(LEFT, server, false)).toEqual(stays);
  expect(judgeLeftoverSlot({ ...LEFT, system: null }, publisher({}), false)).toEqual(stays);
  expect(judgeLeftoverSlot(LEFT, publisher({}), true)).toEqual(stays);
  expect(judgeLeftoverSlot(LEFT, publisher({ isInUse: true }), false)).toEqual({ ...stays, isTaken: true });
});

test("the way to the publisher is read from the subscription's connection string", () => {
  for (const access of [ACCESS, { source: { database: "sales" } }])
    expect(
      parsePublisherAccess(
        subscriptionConninfoOf({ ...access, publications: [] }, { socketDirectory: "/run", port: 5432 }),
      ),
    ).toEqual(access);
});

test("the record has each slot once, keeps its password secret, and is not a drill's", () => {
  const note = (state: ClusterState, leftSlot: LeftoverSlot, isGone = false) =>
    recordLeftoverSlot(state, { atMs: 1, by: "m1" } as Command, { kind: "note-left-slot", leftSlot, isGone })
      .state ?? state;
  const other = { ...LEFT, slot: "other" };
  const state = [LEFT, other, LEFT].reduce((each, left) => note(each, left), stateOf());
  expect(leftoverSlotsOf(state)).toEqual([other, LEFT]);
  expect(leftoverSlotsOf(note(state, LEFT, true))).toEqual([other]);
  expect(secretsOf(state)).toContain(ACCESS.password);
  expect(leftoverSlotsOf(asDrill(state))).toEqual([]);
});
