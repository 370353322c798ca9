import { expect, test } from "bun:test";
import type { ArchiveCheckProgress } from "../../../../src/cluster/backup/checked-wal.ts";
import type { TimelineLineage } from "../../../../src/cluster/safety/epoch-state.ts";
import {
  type ArchiveCheckView,
  decideNextFetch,
  type LastFetches,
  oldestRestorable,
  stillValidCheckProgress,
  timelineOfSegment,
  withFetchResult,
  withGoalAdvanced,
} from "../../../../src/decision/backup/check-archive.ts";
import { lsn, timeline } from "../../../support/situation.ts";

const segmentBytes = 10;
const lineage = (last: number, ...left: readonly [number, number][]): TimelineLineage => ({
  timeline: timeline(last),
  ancestors: left.map(([number, end]) => ({ timeline: timeline(number), endLsn: lsn(end) })),
});
const at = (position: number) => ({ timeline: timeline(2), lsn: lsn(position) });
const mark = (position: number) => ({ ...at(position), atMs: position });
const history = lineage(2, [1, 25]);
const NO_LOOKS: LastFetches = { first: null, other: null, failedAtMs: null };

/** Backups that begin at 10 on the first timeline and at 40 on the second, and WAL up to 60. */
function view(checked: Partial<ArchiveCheckProgress> = {}): ArchiveCheckView {
  return {
    history,
    segmentBytes,
    checked: { ...stillValidCheckProgress(null, "cp", { history, segmentBytes }), ...checked },
    backups: [
      { name: "old", endedAtMs: 15, start: { timeline: timeline(1), lsn: lsn(10) }, endLsn: 15 },
      { name: "new", endedAtMs: 45, start: at(40), endLsn: 45 },
    ],
    end: at(60),
  };
}

const WHOLE = { ranges: [{ from: 10, to: 60 }], histories: [timeline(2)], reached: mark(60) };

test("the newest backup's files come first, then those that an older one needs besides", () => {
  let { checked } = view();
  const fetched = [];
  for (;;) {
    const step = decideNextFetch(view(checked), NO_LOOKS, 0);
    if (step === null) break;
    fetched.push(step.file);
    checked = withFetchResult(view(checked), step.file, null);
  }
  expect<unknown>(fetched).toEqual([
    { lsn: 40 },
    { lsn: 50 },
    { history: 2 },
    { lsn: 10 },
    { lsn: 20 },
    { lsn: 30 },
  ]);
  expect(checked.ranges).toEqual([{ from: 10, to: 60 }]);
});

test("the first file is looked at once a minute, and so is one of the others, in turn", () => {
  const looks = { ...NO_LOOKS, first: { lsn: 10, atMs: 0 }, other: { file: { lsn: 30 }, atMs: 0 } };
  expect(decideNextFetch(view(WHOLE), looks, 59_999)).toBeNull();
  expect(decideNextFetch(view(WHOLE), looks, 60_000)).toEqual({ file: { lsn: 10 }, why: "first" });
  const next = [{ lsn: 30 }, { lsn: 50 }, { history: timeline(2) }].map(
    (file) =>
      decideNextFetch(
        view(WHOLE),
        { ...looks, first: { lsn: 10, atMs: 1 }, other: { file, atMs: 0 } },
        60_000,
      )?.file,
  );
  expect<unknown>(next).toEqual([{ lsn: 40 }, { history: 2 }, { lsn: 10 }]);
});

test("a missing file is asked for again after a while, and nothing behind it", () => {
  const checked = withFetchResult(view(), { lsn: 40 }, { member: "m2", why: "absent" });
  const looks = { ...NO_LOOKS, failedAtMs: 0 };
  expect(decideNextFetch(view(checked), looks, 9_999)).toBeNull();
  expect(decideNextFetch(view(checked), looks, 10_000)).toEqual({ file: { lsn: 40 }, why: "lacking" });
});

test("a mark is reached though the archive's end runs ahead", () => {
  const begun = withGoalAdvanced(view(), mark(60));
  const behind = withGoalAdvanced(view({ ...begun, ranges: [{ from: 40, to: 50 }] }), mark(80));
  expect(behind).toMatchObject({ reached: null, goal: mark(60) });
  const further = withGoalAdvanced(view({ ...behind, ranges: [{ from: 40, to: 60 }] }), mark(100));
  expect(further).toMatchObject({ reached: mark(60), goal: mark(100) });
});

test("a record holds up to a fork, and not for another command or a history that was left", () => {
  const { checked } = view(WHOLE);
  const on = (next: TimelineLineage, command = "cp") =>
    stillValidCheckProgress(checked, command, { history: next, segmentBytes });
  expect(on(lineage(3, [1, 25], [2, 65]))).toMatchObject(WHOLE);
  expect(on(lineage(3, [1, 25], [2, 45]))).toMatchObject({ ranges: [{ from: 10, to: 40 }], reached: null });
  expect(on(lineage(3, [1, 15]))).toMatchObject({ ranges: [], histories: [], reached: null });
  expect(on(history, "scp")).toMatchObject({ ranges: [], histories: [], reached: null });
});

test("a segment has the name of the newest timeline that began before its end", () => {
  const names = (of: TimelineLineage) =>
    [0, 10, 20, 30].map((each) => Number(timelineOfSegment(of, each, segmentBytes)));
  expect(names(lineage(4, [1, 15], [2, 30]))).toEqual([1, 2, 2, 4]);
  // A recovery that followed timeline 2 ended before that began.
  expect(names(lineage(3, [1, 35], [2, 15]))).toEqual([1, 3, 3, 3]);
});

test("a later file that is archived in the second of the backup's end makes it restorable", () => {
  const backups = [{ name: "new", endedAtMs: 5_300, start: at(40), endLsn: 45 }];
  const by = (position: number, atMs: number) =>
    oldestRestorable({ ...view({ ...WHOLE, reached: { ...at(position), atMs } }), backups })?.name;
  expect([by(60, 5_000), by(50, 5_000), by(60, 4_000)]).toEqual(["new", undefined, undefined]);
});
