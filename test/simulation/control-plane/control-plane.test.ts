/** Histories with a theme, which makes one kind of trouble frequent. Those without one are in `unthemed.test.ts`. */

import { expect, test } from "bun:test";
import { CLONE_REASONS } from "../../../src/decision/replication/clone-reasons.ts";
import { liveWhole } from "./history.ts";
import { ENOUGH_SEEDS, ONE_SEED, seeds } from "./seeds.ts";
import type { Theme } from "./world.ts";

/** Histories about something are an eighth as many, of each. */
const someSeeds = seeds.filter((seed) => ONE_SEED !== undefined || seed % 8 === 1);

test.each<Theme>([
  "leased",
  "promotions",
  "looks",
  "cohorts",
  "lock-outs",
  "sickness",
  "shut",
  "losses",
  "patient",
  "lan",
  "local-faults",
])("F1 to F10 in histories with a theme: %s", (theme) => {
  let failovers = 0;
  for (const seed of someSeeds) failovers += liveWhole(seed, theme).failovers;
  if (ONE_SEED === undefined) expect(failovers).toBeGreaterThan(someSeeds.length / 2);
});

test("F6: stale reads are allowed while a lease lasts, and the next reign has a lease of its own", () => {
  expect(liveWhole(545, "patient").failovers).toBeGreaterThan(1);
});

test(`F7 and F8 with little WAL kept: ${someSeeds.length} histories`, () => {
  let rebuilt = 0;
  for (const seed of someSeeds)
    rebuilt += liveWhole(seed, "short-wal").trace.filter((line) =>
      line.includes(CLONE_REASONS.walGone),
    ).length;
  if (someSeeds.length >= ENOUGH_SEEDS) expect(rebuilt).toBeGreaterThan(someSeeds.length);
});

test(`F1, F7 and F8 with clones from backups: ${someSeeds.length} histories`, () => {
  const lines = someSeeds.flatMap((seed) => liveWhole(seed, "backups").trace);
  if (someSeeds.length < ENOUGH_SEEDS) return;
  expect(lines.filter((line) => / from a backup(?!.*refused)/.test(line)).length).toBeGreaterThan(0);
  expect(lines.filter((line) => line.includes("cannot use its backup")).length).toBeGreaterThan(0);
});

test(`F1 with switchovers to members outside the cohort: ${someSeeds.length} histories`, () => {
  let named = 0;
  for (const seed of someSeeds) named += liveWhole(seed, "outsider").outsidersAppointed;
  // One that holds everything follows, and there are enough histories in which one does; among a few there may be none.
  if (someSeeds.length >= ENOUGH_SEEDS) expect(named).toBeGreaterThan(someSeeds.length / 10);
});

test(`F14 with copied hosts: ${someSeeds.length} histories`, () => {
  let copied = 0;
  let found = 0;
  for (const seed of someSeeds) {
    const { trace } = liveWhole(seed, "copies");
    copied += trace.filter((line) => line.includes("is copied")).length;
    found += trace.filter((line) => line.includes("cohort-name-shared")).length;
  }
  if (ONE_SEED === undefined) expect(copied).toBeGreaterThanOrEqual(someSeeds.length);
  // Most copies never count, or are cut off before both servers have spoken for a second: only then are they two (`DuplicateStandbyNameWatch`).
  if (someSeeds.length >= ENOUGH_SEEDS) expect(found).toBeGreaterThan(someSeeds.length / 10);
});

test(`F14 with virtual machines that are paused or set back to a snapshot: ${someSeeds.length} histories`, () => {
  let setBack = 0;
  let paused = 0;
  for (const seed of someSeeds) {
    const { trace } = liveWhole(seed, "snapshots");
    setBack += trace.filter((line) => line.includes("is set back")).length;
    paused += trace.filter((line) => line.includes("as if no time had passed")).length;
  }
  if (someSeeds.length >= ENOUGH_SEEDS) {
    expect(setBack).toBeGreaterThan(someSeeds.length / 30);
    expect(paused).toBeGreaterThan(someSeeds.length / 10);
  }
});

test(`F16 and F10 with hosts that get new addresses: ${someSeeds.length} histories`, () => {
  let moved = 0;
  let followed = 0;
  for (const seed of someSeeds) {
    const { trace } = liveWhole(seed, "moves");
    moved += trace.filter((line) => line.includes(" moves to ")).length;
    followed += trace.filter((line) => line.includes("recover set-address")).length;
  }
  if (ONE_SEED === undefined) expect(moved).toBeGreaterThan(someSeeds.length);
  if (someSeeds.length >= ENOUGH_SEEDS) expect(followed).toBeGreaterThan(someSeeds.length / 4);
});

test(`F1 to F10 and U1 while operators stop and start members: ${someSeeds.length} histories`, () => {
  let stops = 0;
  for (const seed of someSeeds) stops += liveWhole(seed, "stops").stops;
  if (ONE_SEED === undefined) expect(stops).toBeGreaterThan(someSeeds.length / 2);
});

test(`F7 with backups that somebody restores by hand: ${someSeeds.length} histories`, () => {
  let restored = 0;
  let adopted = 0;
  for (const seed of someSeeds) {
    const { trace } = liveWhole(seed, "restores");
    restored += trace.filter((line) => line.includes("a backup is restored")).length;
    adopted += trace.filter((line) => line.includes("agreed accept-loss (somebody decides")).length;
  }
  if (someSeeds.length >= ENOUGH_SEEDS) {
    expect(restored).toBeGreaterThan(someSeeds.length / 2);
    expect(adopted).toBeGreaterThan(0);
  }
});

test(`F8 with recoveries, and former hosts that join: ${someSeeds.length} histories`, () => {
  const lines = someSeeds.flatMap((seed) => liveWhole(seed, "recoveries").trace);
  if (someSeeds.length < ENOUGH_SEEDS) return;
  for (const what of ["is recovered as primary", "is recovered as it is", "primary-goes-on", "joins again"])
    expect(lines.filter((line) => line.includes(what))).not.toEqual([]);
});

test(`F7 and F12 with data volumes that come late or from a snapshot: ${someSeeds.length} histories`, () => {
  let [late, setBack] = [0, 0];
  for (const seed of someSeeds) {
    const { trace } = liveWhole(seed, "volumes");
    late += trace.filter((line) => line.includes("volume is late")).length;
    setBack += trace.filter((line) => line.includes("comes from a snapshot")).length;
  }
  if (someSeeds.length >= ENOUGH_SEEDS)
    expect(Math.min(late, setBack)).toBeGreaterThan(someSeeds.length / 10);
});

test("F1 and F12: a failover that only a primary with a volume from a snapshot could end waits for the right volume", () => {
  // In this history one standby is behind, and the other one has just been rewound.
  liveWhole(273, "volumes");
});

test(`U4 and U9 with a backup tool, slots for members, and little WAL kept: ${someSeeds.length} histories`, () => {
  let continued = 0;
  for (const seed of someSeeds) continued += liveWhole(seed, "slots").backupsContinued;
  // Between two looks of the members, or after a clone, the next primary has no slot yet.
  if (someSeeds.length >= ENOUGH_SEEDS) expect(continued).toBeGreaterThan(someSeeds.length / 10);
});

test(`L1 with a consumer of logical replication: ${someSeeds.length} histories`, () => {
  let received = 0;
  for (const seed of someSeeds) received += liveWhole(seed, "consumers").changesReceived;
  if (ONE_SEED === undefined) expect(received).toBeGreaterThan(someSeeds.length * 10);
});

test(`F1 to F10 with standbys that follow other standbys, or replay late: ${someSeeds.length} histories`, () => {
  let [cascades, delays] = [0, 0];
  for (const seed of someSeeds) {
    const life = liveWhole(seed, "cascades");
    cascades += life.cascades;
    delays += life.delays;
  }
  // What some histories have much of, a few may lack.
  if (someSeeds.length * 3 >= ENOUGH_SEEDS)
    expect(Math.min(cascades, delays)).toBeGreaterThan(someSeeds.length);
});

test("members know each other at every step while the CA is replaced, and the next step comes", () => {
  let former = 0;
  for (const seed of someSeeds) former += liveWhole(seed, "authorities").formerAuthorities;
  if (ONE_SEED === undefined) expect(former).toBeGreaterThanOrEqual(someSeeds.length);
});
