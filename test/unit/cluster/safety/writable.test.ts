import { expect, test } from "bun:test";
import type { PostgresStatus, StandbyConnection } from "../../../../src/cluster/observation.ts";
import { type EpochState, LEASED_SYNC_STANDBYS } from "../../../../src/cluster/safety/epoch-state.ts";
import {
  desiredSynchronousStandbyNames,
  isUnfencedPrimary,
  isWritable,
  syncStandbysInEffect,
} from "../../../../src/cluster/safety/writable.ts";
import {
  clusterState,
  cohort,
  epoch,
  id,
  lsn,
  primary,
  reign,
  standby,
  standbyName,
  status,
  timeline,
} from "../../../support/situation.ts";

const fence = { reason: "primary-failed", preferredId: null, fencedAtWallMs: 0 };
const stateOf = (more: Partial<EpochState> = {}) => clusterState({ reign: reign(more) });
const writable = (postgres: PostgresStatus, more: Partial<EpochState> = {}) =>
  isWritable(stateOf(more), id("m1"), postgres);

/** A primary whose only standby is m2. */
function primaryWith(more: Partial<StandbyConnection>) {
  const postgres = primary(1, ["m2"]);
  return { ...postgres, standbys: postgres.standbys.map((each) => ({ ...each, ...more })) };
}

test("only the appointed primary of an unfenced epoch is writable, once it is out of recovery", () => {
  const postgres = primary(1, ["m2"]);
  expect(writable(postgres)).toBe(true);
  expect(writable(postgres, { fence })).toBe(false);
  expect(writable(postgres, { primaryId: id("m3") })).toBe(false);
  expect(writable(standby())).toBe(false);
  expect(isWritable(clusterState({ reign: null }), id("m1"), postgres)).toBe(false);
});

test("F11: a primary is writable once k of its synchronous standbys stream, and have WAL of its timeline", () => {
  // The timeline began at 50.
  expect([lsn(51), lsn(50), null].map((flushedLsn) => writable(primaryWith({ flushedLsn })))).toEqual([
    true,
    false,
    false,
  ]);
  for (const more of [{ state: "catchup" }, { rivals: ["another host"] }, { name: "m4" }])
    expect(writable(primaryWith(more))).toBe(false);
  const two = { cohort: cohort(2, "m2", "m3") };
  expect([writable(primary(2, ["m2", "m3"]), two), writable(primary(2, ["m2"]), two)]).toEqual([true, false]);
  expect(writable(primary(0, []), { cohort: LEASED_SYNC_STANDBYS })).toBe(true);
});

test("F11: until the timeline is recorded, the primary's own history tells where it began", () => {
  const following = (...ends: number[]) => {
    const ancestors = ends.map((end, index) => ({ timeline: timeline(index + 1), endLsn: lsn(end) }));
    return writable(primary(1, ["m2"], { ancestors }), { lineage: null });
  };
  expect([following(), following(10, 20, 99), following(10, 20, 100)]).toEqual([true, true, false]);
});

test("F11: a primary that was restarted in place is writable once a standby has its shutdown checkpoint", () => {
  // The standby has flushed up to 100.
  const restartedAt = (at: number) =>
    isWritable(clusterState(), id("m1"), primary(1, ["m2"], { restartedAtLsn: lsn(at) }));
  expect([99, 100, 140].map(restartedAt)).toEqual([true, false, false]);
});

test("a pending rule is desired at once, and in effect when the primary has its setting", () => {
  const pending = { pendingCohort: cohort(1, "m3") };
  expect(desiredSynchronousStandbyNames(stateOf())).toBe('ANY 1 ("guacamole:m2","guacamole:m3")');
  expect(desiredSynchronousStandbyNames(stateOf(pending))).toBe('ANY 1 ("guacamole:m3")');
  expect(desiredSynchronousStandbyNames(clusterState({ reign: null }))).toBe("");
  const inEffect = (...names: string[]) =>
    syncStandbysInEffect(clusterState(), reign(pending), primary(1, names));
  expect([inEffect("m2", "m3"), inEffect("m3")]).toEqual([reign().cohort, pending.pendingCohort]);
});

test("while the rule changes, a primary is writable under the rule in effect or under the pending one", () => {
  const changing = { cohort: cohort(1, "m2"), pendingCohort: cohort(1, "m3") };
  expect(
    ["m2", "m3", "m4"].map((name) => writable(primaryWith({ name: standbyName(name) }), changing)),
  ).toEqual([true, true, false]);
  expect(writable({ ...primary(1, ["m3"]), standbys: primary(1, ["m2"]).standbys }, changing)).toBe(false);
});

test("a member is no unfenced primary once it has pledged, or knows of a fence or a newer epoch", () => {
  const of = (name: string, promises = {}) => status(name, { postgres: primary(1, []), promises });
  expect(isUnfencedPrimary(reign(), of("m1"))).toBe(true);
  for (const each of [of("m2"), of("m1", { pledgedEpoch: epoch(1) }), of("m1", { newestEpoch: epoch(2) })])
    expect(isUnfencedPrimary(reign(), each)).toBe(false);
  for (const each of [null, reign({ fence })]) expect(isUnfencedPrimary(each, of("m1"))).toBe(false);
});
