import { expect, test } from "bun:test";
import type { TimelineId } from "../../../src/base/ids.ts";
import type { Lsn } from "../../../src/base/lsn.ts";
import type { Lineage } from "../../../src/cluster/state.ts";
import { segmentName } from "../../../src/postgres/wal/wal-segments.ts";
import {
  timelinesIn,
  timelinesThatWentOn,
  whyNotTheEnd,
} from "../../../src/supervisor/backup/archive-end.ts";

const segmentBytes = 2 ** 24;
const timeline = (number: number) => number as TimelineId;
const at = (segments: number) => (segments * segmentBytes) as Lsn;
const wal = (number: number, segment: number) => segmentName(timeline(number), at(segment), segmentBytes);
const archiveOf = (files: readonly string[], texts: Readonly<Record<string, string>> = {}) => ({
  segmentBytes,
  fetch: async (name: string) => texts[name] ?? (files.includes(name) ? "" : null),
});
const FIRST: Lineage = { timeline: timeline(1), ancestors: [] };
const SECOND: Lineage = { timeline: timeline(2), ancestors: [{ timeline: timeline(1), endLsn: at(7.5) }] };

test("timelines are found behind numbers that were left out", async () => {
  const texts = { "00000002.history": "1\t0/7800000\tx", "0000000B.history": "1\t0/5000000\tx" };
  const found = await timelinesIn(archiveOf([], texts), timeline(1), timeline(1));
  expect(found.slice(0, 2)).toEqual([FIRST, SECOND]);
  expect(found.map((each) => Number(each.timeline))).toEqual([1, 2, 11]);
});

test("a timeline that a failover has ended did not go on, and one that a restore has left did", async () => {
  const ended = archiveOf([wal(1, 6), `${wal(1, 7)}.partial`]);
  expect(await timelinesThatWentOn(ended, SECOND, timeline(1))).toEqual([]);
  expect(await timelinesThatWentOn(archiveOf([wal(1, 7)]), SECOND, timeline(1))).toEqual(SECOND.ancestors);
});

test.each<[string, Lineage, readonly string[], string | null, number, string | null]>([
  ["the last file", FIRST, [], wal(1, 5), 6, null],
  ["a record that the last file cuts", FIRST, [], wal(1, 5), 5.999, null],
  ["a replaced timeline that goes on", SECOND, [wal(1, 9), wal(1, 10)], wal(2, 8), 9, null],
  ["no file at all", FIRST, [], null, 6, "returned no WAL"],
  ["the middle of the last file", FIRST, [], wal(1, 5), 5.25, "may be damaged"],
  ["a file that came later", FIRST, [wal(1, 6)], wal(1, 5), 6, `now returns ${wal(1, 6)}`],
  ["a missing file", FIRST, [wal(1, 7)], wal(1, 5), 6, `lacks ${wal(1, 6)}, but has ${wal(1, 7)}`],
  ["a long gap", FIRST, [wal(1, 261)], wal(1, 5), 6, `but has ${wal(1, 261)}`],
  ["a gap across a failover", SECOND, [wal(2, 7)], wal(1, 5), 6, `lacks ${wal(1, 6)}, but has ${wal(2, 7)}`],
  ["a timeline without WAL", SECOND, [], wal(1, 6), 7, `began at 0/7800000: the archive lacks ${wal(2, 7)}`],
  ["a missing history", FIRST, [wal(2, 6)], wal(1, 5), 6, "lacks 00000002.history"],
])("replay that ends at %s", async (_what, history, files, highestWal, end, why) => {
  const replayed = { highestWal, endLsn: Math.floor(at(end)) as Lsn };
  const found = await whyNotTheEnd(archiveOf(files), history, history.timeline, replayed);
  expect(found).toEqual(why === null ? null : expect.stringContaining(why));
});
