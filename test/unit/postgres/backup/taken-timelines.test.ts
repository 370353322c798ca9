/** PostgreSQL counts through history files, so none may be missing below the newest. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  fillPlaceholder,
  fillTimelineGaps,
  removeTimelinePlaceholders,
  writeEarlierHistoryFiles,
} from "../../../../src/postgres/backup/taken-timelines.ts";
import { valueInAutoConf } from "../../../../src/postgres/parameters/auto-conf.ts";
import {
  newestTimelineWithHistory,
  PLACEHOLDER_HISTORY,
} from "../../../../src/postgres/wal/timeline-history.ts";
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
  await fillTimelineGaps(data, timeline(1), async (each) => each === 3 || each === 6);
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
  expect(readFileSync(fileOf(3), "utf8")).toBe(PLACEHOLDER_HISTORY);
  expect(newestTimelineWithHistory(data)).toBe(timeline(2));
  removeTimelinePlaceholders(data, timeline(1));
  expect(names()).toEqual(["00000002.history"]);
});

test("a clone gets its ancestors' histories as PostgreSQL wrote them, and placeholders between", () => {
  const third = "1\t0/100\tbefore 2026-01-01 00:00:00+00\n\n";
  const fourth = `${third}\n3\t0/200\tno recovery target specified\n`;
  writeFileSync(fileOf(6), `${fourth}\n4\t0/300\tno recovery target specified\n`);
  writeFileSync(fileOf(4), "");
  writeFileSync(fileOf(5), "1\t0/50\tanother server's\n");
  writeEarlierHistoryFiles(data);
  const texts = [2, 3, 4, 5].map((number) => readFileSync(fileOf(number), "utf8"));
  expect(texts).toEqual(["", third, fourth, "1\t0/50\tanother server's\n"]);
});
