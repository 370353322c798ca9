/** PostgreSQL counts through history files, so none may be missing below the newest. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  bridgeTimelines,
  fillPlaceholder,
  releaseTimelines,
} from "../../../../src/postgres/backup/taken-timelines.ts";
import { valueInAutoConf } from "../../../../src/postgres/parameters/auto-conf.ts";
import { newestHistory, PLACEHOLDER } from "../../../../src/postgres/wal/timeline-history.ts";
import { timeline } from "../../../support/situation.ts";

let data = "";
const fileOf = (number: number) => join(data, "pg_wal", `0000000${number}.history`);
const names = () => readdirSync(join(data, "pg_wal")).sort();

beforeEach(() => {
  data = mkdtempSync(join(tmpdir(), "timelines-"));
  mkdirSync(join(data, "pg_wal"));
});
afterEach(() => rmSync(data, { recursive: true }));

test("a recovery by hand gets the numbers that the archive lacks, and none after its newest", async () => {
  await bridgeTimelines(data, timeline(1), async (each) => each === 3 || each === 6);
  expect(names()).toEqual(["00000002.history", "00000004.history", "00000005.history"]);
});

test("its archive is the one that the copy names last", () => {
  const text = "restore_command = 'old'\nrestore_command = 'cp ''a\\\\b/%f'' %p' # it's new\n";
  writeFileSync(join(data, "postgresql.auto.conf"), text);
  expect(valueInAutoConf(data, "restore_command")).toBe("cp 'a\\b/%f' %p");
});

test("a placeholder for the archive is not empty, and is no timeline", () => {
  writeFileSync(fileOf(2), "1\t0/100\tx\n");
  writeFileSync(fileOf(3), "");
  for (const number of [2, 3]) fillPlaceholder(fileOf(number));
  expect(readFileSync(fileOf(3), "utf8")).toBe(PLACEHOLDER);
  expect(newestHistory(data)).toBe(timeline(2));
  releaseTimelines(data, timeline(1));
  expect(names()).toEqual(["00000002.history"]);
});
