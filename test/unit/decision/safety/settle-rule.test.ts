import { describe, expect, test } from "bun:test";
import type {
  MemberStatus,
  PostgresStatus,
  PrimaryStatus,
  StandbyConnection,
} from "../../../../src/cluster/observation.ts";
import { LEASED_SYNC_STANDBYS } from "../../../../src/cluster/safety/epoch-state.ts";
import { connectionOf, followsEpoch, settleRule } from "../../../../src/decision/safety/settle-rule.ts";
import {
  clusterState,
  clusterView,
  cohort,
  epoch,
  id,
  lsn,
  primary,
  reign,
  standby,
  timeline,
} from "../../../support/situation.ts";

const PENDING = cohort(2, "m2", "m3");
const [SETTLED, WAITS] = ["cohort-settled", "cohort-settling"] as const;
/** This primary has had the pending rule since position 90. */
const READY = primary(2, ["m2", "m3"]);

function decide(postgres: PrimaryStatus, more: Partial<MemberStatus> = {}, rule = PENDING) {
  const present = reign({ pendingCohort: rule, cohortNumber: 3 });
  return settleRule(
    clusterView(clusterState({ reign: present }), { m1: { postgres, more } }),
    present,
    postgres,
    rule,
  );
}

/** Returns the decision's reason if the connection from m3 is replaced by these. */
function withConnections(...changes: Partial<StandbyConnection>[]) {
  const standbys = READY.standbys.flatMap((each) =>
    each.name === "guacamole:m3" ? changes.map((more) => ({ ...each, ...more })) : each,
  );
  return decide({ ...READY, standbys }).reason;
}

describe("F1: earlier rules are forgotten", () => {
  test("by a command that names the epoch, the rule and its announcement", () => {
    const change = { kind: "settle-cohort", epoch: epoch(1), cohort: PENDING, number: 3 } as const;
    expect(decide(READY)).toEqual({ kind: "propose", change, reason: SETTLED });
  });

  test("only when k standbys have flushed all WAL from before the new rule", () => {
    expect([lsn(90), lsn(89), null].map((flushedLsn) => withConnections({ flushedLsn }))).toEqual([
      SETTLED,
      WAITS,
      WAITS,
    ]);
    expect(withConnections()).toBe(WAITS);
    expect(withConnections({ name: "Guacamole:M3" })).toBe(SETTLED);
  });

  test("not for a standby that only the old rule names", () => {
    const rule = cohort(1, "m3");
    const withFlushed = (flushedLsn: number) => {
      const shown = primary(1, ["m3"]);
      const [m2, m3] = [READY.standbys[0], shown.standbys[0]] as [StandbyConnection, StandbyConnection];
      const standbys = [
        { ...m2, syncState: "async" },
        { ...m3, flushedLsn: lsn(flushedLsn) },
      ];
      return decide({ ...shown, standbys }, {}, rule).reason;
    };
    expect([withFlushed(90), withFlushed(89)]).toEqual([SETTLED, WAITS]);
  });

  test("not for standbys that have reported no position, wherever the rule began", () => {
    const standbys = READY.standbys.map((each) => ({ ...each, flushedLsn: null }));
    expect(
      decide({ ...READY, standbys, synchronous: { ...READY.synchronous, sinceLsn: lsn(0) } }).reason,
    ).toBe(WAITS);
  });

  test("not on the word of a connection whose name another one uses", () => {
    expect(withConnections({ rivals: ["another host"] })).toBe(WAITS);
    expect(withConnections({}, { rivals: ["another host"] })).toBe(WAITS);
  });

  test("only when the primary shows the setting, and each streaming WAL sender uses it", () => {
    expect(decide(primary(1, ["m2", "m3"])).reason).toBe(WAITS);
    expect(withConnections({ syncState: "async" })).toBe(WAITS);
    expect(withConnections({}, { name: "m4" })).toBe(WAITS);
    expect(withConnections({}, { name: "m4", syncState: "async" })).toBe(SETTLED);
    expect(withConnections({}, { name: "m4", state: "catchup" })).toBe(SETTLED);
  });

  test("not by a status from before the announcement", () => {
    for (const cohortKnown of [
      { epoch: epoch(1), number: 2 },
      { epoch: epoch(0), number: 3 },
    ])
      expect(decide(READY, { cohortKnown }).reason).toBe(WAITS);
    for (const seen of [{}, { m1: { postgres: READY } }])
      expect(
        settleRule(clusterView(clusterState({ reign: null }), seen), reign(), READY, PENDING).reason,
      ).toBe(WAITS);
  });
});

test("F6: a rule with a lease is settled only when the primary holds one for this epoch", () => {
  const leases = [{ epoch: epoch(1), remainingMs: 1 }, { epoch: epoch(0), remainingMs: 1 }, null];
  const reasons = leases.map((lease) => decide(primary(0, []), { lease }, LEASED_SYNC_STANDBYS).reason);
  expect(reasons).toEqual([SETTLED, WAITS, WAITS]);
});

test("F1: a standby has recorded the epoch only if its status says so", () => {
  const view = clusterView(clusterState(), {
    m2: { postgres: standby() },
    m3: { postgres: standby(), promises: { walEpoch: epoch(0) } },
  });
  expect(["m2", "m3", "m4"].map((name) => followsEpoch(view, reign(), id(name)))).toEqual([
    true,
    false,
    false,
  ]);
});

test("F28: a standby that is known to be on another timeline does not follow the epoch", () => {
  const follows = (postgres: PostgresStatus) =>
    followsEpoch(clusterView(clusterState(), { m2: { postgres } }), reign(), id("m2"));
  const startingOn = (number: number): PostgresStatus => ({
    kind: "starting",
    detail: "",
    recovery: { consistentAt: { timeline: timeline(number), lsn: lsn(40) }, newestTimeline: timeline(2) },
  });
  expect([standby({ timeline: timeline(1) }), startingOn(1)].map(follows)).toEqual([false, false]);
  const silent: PostgresStatus[] = [
    { kind: "starting", detail: "" },
    { kind: "unresponsive", detail: "" },
  ];
  for (const postgres of [startingOn(2), ...silent]) expect(follows(postgres)).toBe(true);
});

test("a member's connection is the one with its name", () => {
  const view = clusterView(clusterState(), {});
  expect(["m2", "m3", "m4"].map((name) => connectionOf(view, READY, id(name))?.name)).toEqual([
    "guacamole:m2",
    "guacamole:m3",
    undefined,
  ]);
});
