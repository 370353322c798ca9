import { describe, expect, test } from "bun:test";
import type { TimelineId } from "../../../../src/base/ids.ts";
import type { Lsn } from "../../../../src/base/lsn.ts";
import { err } from "../../../../src/base/result.ts";
import { planLogicalReplication } from "../../../../src/cluster/adopt/consumers.ts";
import type { HostFacts } from "../../../../src/cluster/adopt/host.ts";
import { combineParts } from "../../../../src/cluster/adopt/part.ts";
import type { FoundSlot, SlotFacts } from "../../../../src/cluster/adopt/slot-facts.ts";
import { planSlots } from "../../../../src/cluster/adopt/slots.ts";
import { planStandbys } from "../../../../src/cluster/adopt/standbys.ts";
import { droppedSlotsAtInitialization } from "../../../../src/cluster/replication/apply-slots.ts";
import { isNeededForAdoption } from "../../../../src/cluster/replication/replication-slots.ts";
import { historyOf, SLOTS } from "../../../support/adopt/slots-and-rules.ts";
import { takeoverOf } from "../../../support/adopt/takeover.ts";
import { regex, wording, wordingLike } from "../../../support/wording/wording.ts";

function slot(name: string, from: string | null = null, more: Partial<FoundSlot> = {}): FoundSlot {
  const user = from === null ? null : { name: "walreceiver", address: from };
  const flags = { isFailover: false, isSynced: false, isLost: false };
  return { name, database: null, plugin: null, ...flags, keptBytes: 0, user, ...more };
}

const logical = (name: string, more: Partial<FoundSlot> = {}) =>
  slot(name, null, { database: "orders", plugin: "pgoutput", ...more });

/** The host of member `number`, whose server streams `through` a slot. */
function host(
  number: number,
  all: readonly FoundSlot[],
  through: string | null = null,
  settings: SlotFacts["settings"] = {},
) {
  const own = { ...SLOTS.settings, primary_slot_name: through ?? "", ...settings };
  const slots = { ...SLOTS, all, receiver: { slot: through }, settings: own };
  const commits = { synchronousStandbyNames: "", synchronousCommit: "on" };
  const streams = { delayMs: 0, receiver: null, port: 5432, senders: [] };
  return { slots, replication: { ...commits, ...streams, addresses: [`10.0.0.${number}`] } };
}

function underPatroni(hosts: readonly Partial<HostFacts>[], ...permanent: readonly string[]) {
  const slots = permanent.map((name) => ({ name, type: "physical", database: null, plugin: null }) as const);
  const unread = { dynamic: err("unread"), local: err("unread"), copyFile: "" };
  return hosts.map((each, at) => ({
    ...each,
    patroni: { name: `db-${at + 1}`, memberSlot: `db_${at + 1}`, slots, ...unread },
  }));
}

function planned(hosts: readonly Partial<HostFacts>[], version = "17.10") {
  const takeover = takeoverOf({ version }, [{}, {}], hosts);
  const { state } = takeover;
  const plan = combineParts([planSlots(takeover), planLogicalReplication(takeover)]);
  const nameOf = (id: string) => state.members.find((member) => member.id === id)?.name;
  const dropped = plan.formerSlots.map(
    ({ name, memberIds, isCopy }) => `${name} ${isCopy ? "on" : "after"} ${memberIds.map(nameOf).join()}`,
  );
  return { ...plan, state, dropped, spec: plan.spec(state.spec) };
}

describe("physical slots at a takeover", () => {
  test("go if they are a member's, are declared if somebody else uses them, and are asked about otherwise", () => {
    const primary = host(1, [slot("two", "10.0.0.2"), slot("barman", "10.0.0.2"), slot("idle")]);
    const plan = planned([
      primary,
      host(2, [slot("three", "10.0.0.3"), slot("far", "10.9.9.9")], "two"),
      host(3, [], "three"),
    ]);
    expect(plan.dropped).toEqual(["two after m2", "three after m3"]);
    expect(plan.spec.replication?.slots).toEqual(["barman"]);
    expect(plan.toDo).toEqual([
      expect.stringMatching(
        regex`${wording("nothing-uses-replication-slot-on-now", "idle", "m1")}.*'guacamole slot add idle'.*pg_drop_replication_slot\('idle'\)`,
      ),
      expect.stringMatching(regex`${wordingLike("slot-which-uses-stays", "far", /.*/, "m2")}$`),
    ]);
  });

  test.each([
    ["an outsider streams through it", [slot("two", "10.9.9.9")], []],
    [
      "an outsider streams through one of that name elsewhere",
      [slot("two", "10.0.0.2")],
      [slot("two", "10.9.9.9")],
    ],
    ["a program on the member's host does", [slot("two", "10.0.0.2")], [slot("two", "10.0.0.2")]],
  ])("are neither dropped nor declared if %s", (_, first, third) => {
    const plan = planned([host(1, first), host(2, [], "two"), host(3, third)]);
    expect([plan.dropped, plan.spec.replication]).toEqual([[], undefined]);
    expect(plan.toDo.join()).toContain(wording("slot-seems", "two", "m2"));
  });

  test("of Patroni's members go on every host, and its permanent ones are declared, in use or not", () => {
    const hosts = [
      host(1, [slot("db_2", "10.0.0.2"), slot("db_3"), slot("barman")]),
      host(2, [slot("db_1"), slot("db_3"), slot("barman")], "db_2"),
      host(3, [slot("db_1"), slot("db_2"), slot("barman")]),
    ];
    const plan = planned(underPatroni(hosts, "barman", "db_1"));
    expect(plan.dropped.sort()).toEqual(["db_1 after m1", "db_2 after m2", "db_3 after m3"]);
    expect([plan.spec.replication?.slots, plan.toDo]).toEqual([["barman"], []]);
  });

  test("stay until their member streams, and only those of the last attempt go", () => {
    const { state, formerSlots } = planned([host(1, [slot("two", "10.0.0.2")]), host(2, [], "two")]);
    const { droppedSlots = [] } = droppedSlotsAtInitialization(state, formerSlots);
    const awaited = (data: "none" | "ready") =>
      droppedSlots.map((each) =>
        isNeededForAdoption({ members: state.members.map((member) => ({ ...member, data })) }, each),
      );
    expect([awaited("none"), awaited("ready")]).toEqual([[true], [false]]);
    expect(droppedSlotsAtInitialization({ ...state, droppedSlots })).toEqual({ droppedSlots: [] });
    expect(droppedSlotsAtInitialization(state)).toEqual({});
  });
});

describe("logical slots at a takeover", () => {
  const LOGICAL = { wal_level: "logical" };

  test("that Patroni copied on 16 are declared, lose their copies, and are said to be lost at a failover", () => {
    const each = [logical("debezium", { plugin: "wal2json" })];
    const hosts = [host(1, each, null, LOGICAL), host(2, each), host(3, [logical("own")])];
    const plan = planned(underPatroni(hosts, "debezium"), "16.4");
    expect(plan.dropped).toEqual(["debezium on m2"]);
    expect(plan.spec.declared?.databases?.["orders"]?.logicalSlots).toEqual({
      debezium: { plugin: "wal2json" },
    });
    expect(plan.changes).toContainEqual(
      expect.objectContaining({ after: wording("lost-when-primary-changes") }),
    );
    expect(plan.toDo).toEqual([expect.stringContaining(wording("on-standby-stays-there", "own", "m3"))]);
  });

  test("that PostgreSQL copied keep their copies only where it goes on with that", () => {
    const copy = logical("orders", { isFailover: true, isSynced: true });
    const hosts = [host(1, [logical("orders", { isFailover: true })], null, LOGICAL), host(2, [copy])];
    expect(planned(hosts)).toMatchObject({ dropped: [], warnings: [], toDo: [] });
    expect(planned(hosts, "17.5")).toMatchObject({
      dropped: ["orders on m2"],
      warnings: [expect.stringContaining("17.10")],
    });
  });

  test("switch hot_standby_feedback on, which the plan names and the spec does not deny", () => {
    const off = { ...LOGICAL, hot_standby_feedback: "off" };
    const takeover = takeoverOf(
      { version: "18.4" },
      [{}, null],
      [host(1, [], null, off), host(2, [], null, off)],
    );
    const { changes, spec } = combineParts([planLogicalReplication(takeover)]);
    const named = changes.filter(
      ({ subject, after }) => subject === "hot_standby_feedback" && after === "on",
    );
    expect(named.map(({ member }) => member)).toEqual(["m1", "m2"]);
    const parameters = { cluster: off };
    expect(spec({ ...takeover.state.spec, postgres: { parameters } }).postgres).toEqual({
      parameters: { cluster: LOGICAL },
    });
  });

  test("need room for the slots through which standbys stream", () => {
    const full = (max: string) =>
      planned([
        host(1, [logical("a"), slot("two", "10.0.0.2")], null, { ...LOGICAL, max_replication_slots: max }),
        host(2, [], "two"),
      ]);
    expect(full("2").obstacles.join()).toContain(wording("max-replication-slots", "3"));
    expect(full("3").obstacles).toEqual([]);
  });
});

describe("a standby before the takeover", () => {
  const judged = (history: HostFacts["history"]) =>
    planStandbys(takeoverOf({}, [{}, null], [{}, { history }]));

  test.each([
    [wording("it-was-primary-itself"), historyOf(false)],
    [
      wording("it-is-on-timeline-which-cluster-primary", "3"),
      historyOf(true, { newestTimeline: 3 as TimelineId }),
    ],
    [wording("so-far-behind"), { ...historyOf(true), newestLsn: 1 as Lsn }],
    [wording("its-control-file"), null],
  ])("is in the way: %s", (why, history) => {
    expect(judged(history).obstacles).toEqual([
      expect.stringMatching(regex`m2 .*${why}.*${wording("to-have-it-cloned-stop")}`),
    ]);
  });

  test("is warned of if it is behind, and not if it keeps up", () => {
    expect(judged({ ...historyOf(true), newestLsn: (2 ** 29) as Lsn }).warnings?.join()).toContain(
      "m2 is 512",
    );
    expect(judged(historyOf(true))).toEqual({ obstacles: [], warnings: [] });
  });
});
