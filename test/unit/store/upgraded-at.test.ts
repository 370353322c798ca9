import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { FEATURE_LEVEL } from "../../../src/cluster/feature-level.ts";
import { startIncarnation } from "../../../src/store/incarnation.ts";
import { recordUpgradeTime } from "../../../src/store/upgraded-at.ts";

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "upgraded-"));
});
afterEach(() => rmSync(directory, { recursive: true }));

const start = (wallMs: number): number =>
  recordUpgradeTime(directory, startIncarnation(directory, wallMs), wallMs);
/** As a member of release 0.2.0 does it. */
const startOlder = (wallMs: number): void => void startIncarnation(directory, wallMs);

test("a member that never ran an older release counts as upgraded for ever", () => {
  expect([start(1_000), start(2_000)]).toEqual([0, 0]);
});

test("the day for a downgrade starts with the first start after an older release, also after a downgrade", () => {
  startOlder(1_000);
  expect([start(2_000), start(3_000)]).toEqual([2_000, 2_000]);
  startOlder(4_000);
  expect([start(5_000), start(6_000)]).toEqual([5_000, 5_000]);
});

test("after a release of the level before, that day starts anew, whatever that release noted", () => {
  const startFormer = (wallMs: number): void => {
    const noted = {
      featureLevel: FEATURE_LEVEL - 1,
      atMs: 0,
      life: startIncarnation(directory, wallMs).number,
    };
    writeFileSync(join(directory, "upgraded.json"), JSON.stringify(noted));
  };
  startFormer(1_000);
  expect([start(2_000), start(3_000)]).toEqual([2_000, 2_000]);
  startFormer(4_000);
  expect(start(5_000)).toBe(5_000);
});

test("a damaged file makes that day start now", () => {
  startOlder(1_000);
  start(2_000);
  writeFileSync(join(directory, "upgraded.json"), "{");
  expect(start(3_000)).toBe(3_000);
});
