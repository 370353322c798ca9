/** m3 is being released, the primary waits for m2 alone already, and m2 receives nothing. */
import { expect, test } from "bun:test";
import type { PrimaryStatus } from "../../../../src/cluster/observation.ts";
import { formatSyncStandbys, isWritable } from "../../../../src/cluster/safety/writable.ts";
import { decideSyncStandbys } from "../../../../src/decision/failover/decide-sync-standbys.ts";
import {
  clusterState,
  clusterView,
  cohort,
  id,
  lsn,
  member,
  primary,
  reign,
  standby,
} from "../../../support/situation.ts";

const changing = reign({ cohort: cohort(1, "m2", "m3"), pendingCohort: cohort(1, "m2") });

function stateWith(onQuorumLoss: "block" | "degrade") {
  const { spec } = clusterState();
  const members = [
    member("m1"),
    member("m2"),
    member("m3", { tags: { ...member("m3").tags, isNoSync: true } }),
  ];
  return clusterState({
    reign: changing,
    members,
    spec: { ...spec, durability: { mode: "quorum", synchronousStandbys: 1, onQuorumLoss } },
  });
}

const waitingFor = (names: readonly string[], more: Partial<PrimaryStatus> = {}): PrimaryStatus =>
  primary(1, ["m3"], {
    synchronous: { names: formatSyncStandbys(stateWith("block"), cohort(1, ...names)), sinceLsn: lsn(90) },
    ...more,
  });

test("a standby of the former cohort makes the primary writable only while that has the former setting", () => {
  expect(isWritable(stateWith("block"), id("m1"), waitingFor(["m2", "m3"]))).toBe(true);
  expect(isWritable(stateWith("block"), id("m1"), waitingFor(["m2"]))).toBe(false);
});

test.each([
  ["degrade", 1_000, "cohort-weakening"],
  ["degrade", 0, "cohort-settling"],
  ["block", 1_000, "cohort-settling"],
] as const)("with '%s' and a commit that has waited %d ms: %s", (onQuorumLoss, commitWaitMs, reason) => {
  const postgres = waitingFor(["m2"], { commitWaitMs });
  const seen = {
    m1: { postgres },
    m2: { postgres: standby({ walReceiver: null }) },
    m3: { postgres: standby() },
  };
  expect(decideSyncStandbys(clusterView(stateWith(onQuorumLoss), seen), changing, postgres)?.reason).toBe(
    reason,
  );
});

test.each([
  ["has not reloaded", ["m2", "m3", "m4"], "quorum", "cohort-settling"],
  ["has reloaded, but its sender for m2 has not", ["m3", "m4"], "quorum", "cohort-settling"],
  ["has reloaded with all its senders", ["m3", "m4"], "async", "cohort-weakening"],
] as const)(
  "a pending rule is replaced only once it is in effect: the primary %s",
  (_, names, syncStateOfM2, reason) => {
    const withoutM2 = reign({ cohort: cohort(2, "m2", "m3", "m4"), pendingCohort: cohort(2, "m3", "m4") });
    const state = {
      ...stateWith("degrade"),
      reign: withoutM2,
      members: ["m1", "m2", "m3", "m4"].map((name) => member(name)),
    };
    const serving = primary(2, ["m2", "m4"]);
    const postgres = {
      ...serving,
      synchronous: { names: formatSyncStandbys(state, cohort(2, ...names)), sinceLsn: lsn(90) },
      standbys: serving.standbys.map((each) =>
        each.name === "guacamole:m2" ? { ...each, syncState: syncStateOfM2 } : each,
      ),
    };
    const view = clusterView(state, { m1: { postgres }, m4: { postgres: standby() } });
    expect(decideSyncStandbys(view, withoutM2, postgres)?.reason).toBe(reason);
  },
);

test.each([
  [1_000, "cohort-settling"],
  [2_000, "cohort-growing"],
] as const)("a pending rule whose only standby has stored no WAL for %d ms: %s", (stuckMs, reason) => {
  const state = { ...stateWith("block"), members: ["m1", "m2", "m3", "m4"].map((name) => member(name)) };
  const serving = primary(1, ["m2", "m4"]);
  const postgres = waitingFor(["m2"], {
    standbys: serving.standbys.map((each) =>
      each.name === "guacamole:m2"
        ? { ...each, stuckMs, flushedLsn: lsn(80) }
        : { ...each, syncState: "async" },
    ),
  });
  const view = clusterView(state, {
    m1: { postgres },
    m2: { postgres: standby() },
    m4: { postgres: standby() },
  });
  expect(decideSyncStandbys(view, changing, postgres)?.reason).toBe(reason);
});
