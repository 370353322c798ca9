import { expect, test } from "bun:test";
import type { TimelineId } from "../../../src/base/ids.ts";
import type { Lsn } from "../../../src/base/lsn.ts";
import type { TimelineLineage } from "../../../src/cluster/safety/epoch-state.ts";
import type { FetchFailure } from "../../../src/postgres/backup/fetch-from-archive.ts";
import { segmentName } from "../../../src/postgres/wal/wal-segments.ts";
import {
  type Archive,
  checkNoLaterTimelines,
  divergedAncestors,
  timelinesIn,
  whyNotArchiveEnd,
} from "../../../src/supervisor/backup/archive-end.ts";
import { wording } from "../../support/wording/wording.ts";

const segmentBytes = 2 ** 24;
const timeline = (number: number) => number as TimelineId;
const at = (segments: number) => (segments * segmentBytes) as Lsn;
const wal = (number: number, segment: number) => segmentName(timeline(number), at(segment), segmentBytes);
const failure = (name: string, words = "404 Not Found", exitCode: number | null = 1): FetchFailure => ({
  exitCode,
  said: `${performance.now()} GET /wal/${name}: ${words}`,
});
const archiveOf = (
  files: readonly string[],
  texts: Readonly<Record<string, string | FetchFailure>> = {},
): Archive => ({
  segmentBytes,
  fetch: async (name: string) => texts[name] ?? (files.includes(name) ? "" : failure(name)),
  list: async () => [],
});
const FIRST: TimelineLineage = { timeline: timeline(1), ancestors: [] };
const SECOND: TimelineLineage = {
  timeline: timeline(2),
  ancestors: [{ timeline: timeline(1), endLsn: at(7.5) }],
};

test("timelines are found behind numbers that were left out", async () => {
  const texts = { "00000002.history": "1\t0/7800000\tx", "0000000B.history": "1\t0/5000000\tx" };
  const found = await timelinesIn(archiveOf([], texts), timeline(1), timeline(1));
  expect(found.slice(0, 2)).toEqual([FIRST, SECOND]);
  expect(found.map((each) => Number(each.timeline))).toEqual([1, 2, 11]);
});

test("a timeline that a failover has ended did not go on, and one that a restore has left did", async () => {
  const ended = archiveOf([wal(1, 6), `${wal(1, 7)}.partial`]);
  expect(await divergedAncestors(ended, SECOND, timeline(1))).toEqual([]);
  expect(await divergedAncestors(archiveOf([wal(1, 7)]), SECOND, timeline(1))).toEqual(SECOND.ancestors);
});

test.each<[string, TimelineLineage, readonly string[], string | null, number, string | null]>([
  ["the last file", FIRST, [], wal(1, 5), 6, null],
  ["a record that the last file cuts", FIRST, [], wal(1, 5), 5.999, null],
  ["a replaced timeline that goes on", SECOND, [wal(1, 9), wal(1, 10)], wal(2, 8), 9, null],
  ["no file at all", FIRST, [], null, 6, wording("returned-no-wal")],
  ["the middle of the last file", FIRST, [], wal(1, 5), 5.25, wording("may-be-damaged")],
  ["a file that came later", FIRST, [wal(1, 6)], wal(1, 5), 6, wording("now-returns", wal(1, 6))],
  ["a missing file", FIRST, [wal(1, 7)], wal(1, 5), 6, wording("lacks-but-has", wal(1, 6), wal(1, 7))],
  [
    "a long gap",
    FIRST,
    [wal(1, 261)],
    wal(1, 5),
    6,
    wording("archive-has-gap-it-lacks-but-has", wal(1, 261)),
  ],
  [
    "a gap across a failover",
    SECOND,
    [wal(2, 7)],
    wal(1, 5),
    6,
    wording("lacks-but-has", wal(1, 6), wal(2, 7)),
  ],
  [
    "a timeline without WAL",
    SECOND,
    [],
    wal(1, 6),
    7,
    wording("began-at-archive-lacks", "0/7800000", wal(2, 7)),
  ],
  ["a missing history", FIRST, [wal(2, 6)], wal(1, 5), 6, "lacks 00000002.history"],
])("replay that ends at %s", async (_what, history, files, highestWal, end, why) => {
  const replayed = { highestWal, endLsn: Math.floor(at(end)) as Lsn };
  const timelines = { highest: history.timeline, taken: history.timeline };
  const found = await whyNotArchiveEnd(archiveOf([...files, highestWal ?? ""]), history, timelines, replayed);
  expect(found?.why ?? null).toEqual(why === null ? null : expect.stringContaining(why));
});

const [LAST, NEXT] = [wal(1, 5), wal(1, 6)];
const failing = (name: string, words?: string, exitCode?: number | null) =>
  archiveOf([LAST], { [name]: failure(name, words, exitCode) });
const listing = (...names: string[]) => ({ ...archiveOf([LAST]), list: async () => names });
const answering = (fetch: Archive["fetch"]) => ({ ...archiveOf([]), fetch });
const returnedOnce = [LAST];

test.each<[string, Archive, string | null]>([
  ["is away", archiveOf([]), wording("archive-cannot-be-read-any")],
  [
    "goes away during the search",
    answering(async (name) => (returnedOnce.pop() === name ? "" : failure(name))),
    wording("archive-cannot-be-read-any"),
  ],
  [
    "has other words for the next file",
    failing(NEXT, "404 No Access"),
    wording("archive-may-have-damaged", NEXT),
  ],
  ["has another status for it", failing(NEXT, "403 Not Found"), wording("archive-may-have-damaged", NEXT)],
  ["has another exit code for it", failing(NEXT, undefined, 42), wording("exit-code", "42")],
  ["fails for a later file", failing(wal(1, 9), "denied"), wording("archive-may-have-damaged", wal(1, 9))],
  [
    "fails for a history",
    failing("00000003.history", "denied"),
    wording("archive-may-have-damaged", "00000003.history"),
  ],
  [
    "hangs for every other name",
    answering(async (name) => (name === LAST ? "" : failure(name, "", null))),
    wording("hangs-or-is-killed"),
  ],
  [
    "has a history that it did not return before",
    archiveOf([LAST, "00000004.history"]),
    wording("but-restore-command-now-returns"),
  ],
  ["lists what was replayed", listing(wal(1, 4), LAST), null],
  ["lists a later file", listing(LAST, wal(1, 50)), wording("but-archive-listing-has", wal(1, 50))],
  ["lists a later timeline", listing(wal(30, 2)), wording("but-archive-listing-has", wal(30, 2))],
  [
    "cannot be listed",
    { ...listing(), list: () => Promise.reject(new Error("EIO")) },
    wording("not-known", "EIO"),
  ],
])("the end of an archive that %s", async (_what, archive, why) => {
  const timelines = { highest: timeline(1), taken: timeline(1) };
  const found = await whyNotArchiveEnd(archive, FIRST, timelines, { highestWal: LAST, endLsn: at(6) });
  expect(found?.why ?? null).toEqual(why === null ? null : expect.stringContaining(why));
});

const endOf = (archive: Archive) =>
  whyNotArchiveEnd(
    archive,
    FIRST,
    { highest: timeline(1), taken: timeline(1) },
    { highestWal: LAST, endLsn: at(6) },
  );

test.each([32, 33, 100, 1_000, 50_000])(
  "without a listing a gap of %d files shows if an eighth of that follows it",
  async (gap) => {
    const behind = Array.from({ length: Math.ceil(gap / 8) }, (_, index) => wal(1, 6 + gap + index));
    const doubt = await endOf({ ...archiveOf([LAST, ...behind]), list: null });
    expect(doubt?.why).toContain(wording("archive-end-archive-has-gap-it-lacks", NEXT));
  },
);

test("files that a server archives during the search are no gap", async () => {
  const files = [LAST];
  const growing = answering(async (name) => {
    const answer = files.includes(name) ? "" : failure(name);
    if (name === NEXT) files.push(NEXT, wal(1, 7));
    return answer;
  });
  expect((await endOf(growing))?.lateWal).toBe(NEXT);
});

test("a target that is reached counts only if no later timeline is unreadable or listed", async () => {
  const why = async (archive: Archive) =>
    (await checkNoLaterTimelines(archive, { highest: timeline(1), taken: timeline(1) }))?.why;
  expect(await why(listing(LAST, NEXT))).toBeUndefined();
  expect(await why(failing("00000002.history", "Permission denied"))).toContain(
    wording("archive-may-have-damaged", "00000002.history"),
  );
  expect(await why(listing(wal(2, 6)))).toContain(wording("but-archive-listing-has", wal(2, 6)));
});
