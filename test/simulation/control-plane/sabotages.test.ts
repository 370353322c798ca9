/**
 * The simulation notices each rule that is left out on purpose. The history that showed it last is tried first, so that all of them
 * fit into `make test`. A change of the simulation or of a decision gives other histories; then the search takes minutes, until
 * `make record` has written down what it finds.
 */

import { afterAll, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { live } from "./history.ts";
import { SABOTAGES, type Sabotage } from "./sabotage.ts";
import { InvariantBroken, type Theme } from "./world.ts";

const SEEDS = Array.from({ length: 300 }, (_, index) => index + 1);
const FILE = join(import.meta.dir, "sabotage-seeds.json");
const isRecording = process.env["RECORD"] === "1";
const known: Partial<Record<Sabotage, number>> = JSON.parse(readFileSync(FILE, "utf8"));

/** What only happens in histories about something. */
const THEMES: Partial<Readonly<Record<Sabotage, Theme>>> = {
  "trust-a-named-outsider": "outsider",
  "give-a-standby-name-twice": "cohorts",
  "read-the-files-beside-a-receiver": "shut",
  "keep-no-leases": "leased",
  "count-a-lease-from-its-receipt": "leased",
  "count-a-lease-by-the-wall-clock": "leased",
  "appoint-before-the-lease-ends": "leased",
  "forget-whom-a-supervisor-promoted": "promotions",
  "show-what-no-standby-has": "promotions",
  "take-a-silence-for-wal-that-is-gone": "short-wal",
  "give-a-named-member-a-backup": "backups",
  "sign-before-all-trust": "authorities",
  "take-the-first-step-for-the-last": "authorities",
  "forget-where-logs-end": "snapshots",
  "take-unknown-for-oldest": "volumes",
  "ignore-noted-data": "volumes",
  "take-the-primarys-word": "volumes",
  "report-no-new-address": "moves",
  "forget-where-others-are": "moves",
  "move-slots-on-too-far": "slots",
  "move-slots-past-their-members": "slots",
  "send-consumers-what-no-standby-has": "consumers",
  "recover-in-the-old-epoch": "recoveries",
};

function shows(seed: number, sabotage: Sabotage): boolean {
  try {
    live(seed, sabotage, THEMES[sabotage]);
    return false;
  } catch (error) {
    if (error instanceof InvariantBroken) return true;
    throw error;
  }
}

const sound = new Set<string>();

/** Without a sabotage. Many are found in the same history. */
function liveOnce(seed: number, theme: Theme | undefined): void {
  if (sound.has(`${seed} ${theme}`)) return;
  live(seed, "none", theme);
  sound.add(`${seed} ${theme}`);
}

test.each([...SABOTAGES])(`finds the sabotage '%s' within ${SEEDS.length} histories`, (sabotage) => {
  const found = [...new Set([known[sabotage] ?? 1, ...SEEDS])].find((seed) => shows(seed, sabotage));
  if (found === undefined) throw new Error("no history breaks a promise");
  // A history that breaks a promise anyway says nothing about the sabotage.
  expect(() => liveOnce(found, THEMES[sabotage])).not.toThrow();
  if (isRecording) known[sabotage] = found;
});

test("a history is recorded for each sabotage (make record)", () => {
  expect(SABOTAGES.filter((sabotage) => known[sabotage] === undefined)).toEqual([]);
});

afterAll(() => {
  // With the list of names, in their order, and without those that are gone.
  if (isRecording) writeFileSync(FILE, `${JSON.stringify(known, [...SABOTAGES], 2)}\n`);
});
