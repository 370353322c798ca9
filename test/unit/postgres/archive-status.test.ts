import { afterAll, beforeAll, expect, jest, test } from "bun:test";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readlinkSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { exists, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TimelineId } from "../../../src/base/ids.ts";
import type { Lsn } from "../../../src/base/lsn.ts";
import { unlessMissingSync } from "../../../src/disk/missing.ts";
import {
  firstSegmentAfterArchiveGap,
  lastWalOnHistory,
  readArchiveStatusFiles,
  setArchiveStatusFile,
  unarchivedAmong,
} from "../../../src/postgres/backup/archive-status.ts";
import { type ArchiveFetch, fetchFromArchive } from "../../../src/postgres/backup/fetch-from-archive.ts";
import { haveSameWal, isTruncatedCopyOf } from "../../../src/postgres/wal/compare-wal.ts";

const SEGMENT = 2 ** 20;
const name = (timeline: number, segment: number) =>
  [timeline, 0, segment].map((part) => part.toString(16).toUpperCase().padStart(8, "0")).join("");

let directory = "";
beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), "guacamole-archive-"));
  mkdirSync(join(directory, "archive_status"));
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

test("what the archive may lack: of this history only, and in the order of PostgreSQL's archiver", () => {
  const history = {
    timeline: 4 as TimelineId,
    // Timeline 2 was left in the middle of its fifth segment.
    ancestors: [
      { timeline: 1 as TimelineId, endLsn: (3 * SEGMENT) as Lsn },
      { timeline: 2 as TimelineId, endLsn: (5.5 * SEGMENT) as Lsn },
    ],
    segmentBytes: SEGMENT,
  };
  const names = [
    ...[1, 2, 3].map((segment) => name(1, segment)),
    ...[3, 4, 5].map((segment) => name(2, segment)),
    name(3, 5),
    name(4, 5),
    `${name(2, 5)}.partial`,
    "00000002.history",
    "00000003.history",
    "00000004.history",
    "archive_status",
  ];
  const lacking = (lastWal: string | null) => unarchivedAmong(names.toReversed(), { ...history, lastWal });
  expect(lacking(name(2, 3))).toEqual(["00000004.history", name(2, 4), name(4, 5)].sort());
  expect(lacking(null)).toContain(name(1, 1));
  expect(lacking(null)).not.toContain(name(1, 3));
  // A lost primary may have archived more of its timeline than its successor ever had.
  expect(lacking(name(2, 9))).toEqual(["00000004.history", name(4, 5)]);
});

test("a file of a timeline that was given up vouches for the whole segments before the histories part", () => {
  const parents = (...ends: readonly (readonly [number, number])[]) =>
    ends.map(([timeline, end]) => ({ timeline: timeline as TimelineId, endLsn: (end * SEGMENT) as Lsn }));
  const own = { timeline: 4 as TimelineId, ancestors: parents([1, 3], [2, 5.5]), segmentBytes: SEGMENT };
  const vouched = (...ends: readonly (readonly [number, number])[]) =>
    lastWalOnHistory({ ...own, lastWal: name(5, 20), lastAncestors: parents(...ends) });
  // It left the common timeline first, or this server did, or this server is still on it.
  expect(vouched([1, 3], [2, 4.5])).toBe(name(2, 3));
  expect(vouched([1, 3], [2, 9])).toBe(name(2, 4));
  expect(vouched([1, 3], [2, 5.5], [4, 8])).toBe(name(4, 7));
  expect(vouched([1, 3], [3, 9])).toBe(name(1, 2));
  // Two sites may each have a timeline 2.
  expect(vouched([1, 2.5], [2, 5.5])).toBe(name(1, 1));
  expect(lastWalOnHistory({ ...own, lastWal: name(5, 20) })).toBeNull();
  expect(lastWalOnHistory({ ...own, lastWal: name(2, 9), lastAncestors: parents([1, 3]) })).toBe(name(2, 9));
});

test("a file has one mark at a time", () => {
  for (const mark of ["done", "ready", "ready", null, "ready", "done"] as const) {
    setArchiveStatusFile(directory, name(1, 1), mark);
    expect(readdirSync(join(directory, "archive_status"))).toEqual(
      mark === null ? [] : [`${name(1, 1)}.${mark}`],
    );
    expect(readArchiveStatusFiles(directory).get(name(1, 1)) ?? null).toBe(mark);
  }
});

test("a file is fetched as PostgreSQL does it, and compared where anything was written", async () => {
  const form = { segmentBytes: 4 * 8192, pageBytes: 8192 };
  const wal = name(1, 2);
  const segment = (last: string, text = "WAL") => {
    const bytes = Buffer.alloc(form.segmentBytes);
    for (const page of [0, 1, 2]) {
      bytes.writeBigUInt64LE(BigInt(2 * form.segmentBytes + page * 8192), page * 8192 + 8);
      bytes.write(text, page * 8192 + 100);
    }
    bytes.write(last, 3 * 8192 + 100);
    return bytes;
  };
  writeFileSync(join(directory, "here"), segment("of an earlier use"));
  const isSame = async (there: Buffer) => {
    writeFileSync(join(directory, wal), there);
    const fetch = { dataDirectory: directory, wal, path: "there" };
    expect(await fetchFromArchive({ ...fetch, restoreCommand: "test %% = % && cp %f %p" })).toBe(true);
    return haveSameWal(join(directory, "here"), join(directory, "there"), wal, form);
  };
  expect(await isSame(segment("nothing"))).toBe(true);
  expect(await isSame(segment("nothing", "other"))).toBe(false);
  // A copy that was cut short, as by the death of whoever made it.
  expect(await isSame(segment("nothing").subarray(0, 8192))).toBe(false);
  const missing = { dataDirectory: directory, wal: name(1, 3), path: "there", restoreCommand: "cp %f %p" };
  expect(await fetchFromArchive(missing)).toBe(false);
});

test("a tool fetches ahead only for a caller that wants the next files too", async () => {
  const restoreCommand = 'echo "$PGBACKREST_ARCHIVE_ASYNC,$WALG_DOWNLOAD_CONCURRENCY" > %p';
  const seen = async (more: Partial<ArchiveFetch>) => {
    await fetchFromArchive({ dataDirectory: directory, wal: "", path: "seen", restoreCommand, ...more });
    return (await Bun.file(join(directory, "seen")).text()).trim();
  };
  expect(await seen({})).toBe("n,1");
  expect(await seen({ isSequential: true })).toBe(",");
  expect(await seen({ restoreCommand: `${restoreCommand} # --spool-path=/spool` })).toBe(",1");
});

test("what a lost primary archived beyond the fork closes no gap of the next timeline", () => {
  const history = {
    timeline: 4 as TimelineId,
    ancestors: [{ timeline: 3 as TimelineId, endLsn: (8.5 * SEGMENT) as Lsn }],
    segmentBytes: SEGMENT,
    lastWal: name(3, 18),
  };
  expect(firstSegmentAfterArchiveGap([name(4, 8), name(4, 9)], history)).toBeNull();
  expect(firstSegmentAfterArchiveGap([name(4, 14), name(4, 15)], history)).toBe(name(4, 14));
});

test.each([
  ["waits for a restore_command that works for minutes", 6, true],
  ["ends one that tries again for ever", 20, false],
])("a job %s", async (_, halfMinutesMax, isFetched) => {
  const [working, done] = [join(directory, "working"), join(directory, "done")];
  await rm(done, { force: true });
  const restoreCommand = "until test -e done; do touch working; sleep 0.01; done";
  const { signal } = new AbortController();
  jest.useFakeTimers();
  try {
    let isOver = false;
    const fetched = fetchFromArchive({ dataDirectory: directory, wal: "", path: "", restoreCommand, signal });
    void fetched.then(() => {
      isOver = true;
    });
    for (let halfMinutes = 0; halfMinutes < halfMinutesMax; halfMinutes += 1) {
      await rm(working, { force: true });
      while (!isOver && !(await exists(working)));
      jest.advanceTimersByTime(30_000);
    }
    writeFileSync(done, "");
    expect(await fetched).toBe(isFetched);
  } finally {
    jest.useRealTimers();
  }
});

test("a comparison with a missing file leaves no file open", () => {
  const [present, missing] = [join(directory, "present"), join(directory, "missing")];
  writeFileSync(present, "");
  // Files of earlier tests may be closed at any moment, so only this one is looked for.
  const openFiles = () =>
    readdirSync("/proc/self/fd").map((fd) => unlessMissingSync(() => readlinkSync(`/proc/self/fd/${fd}`)));
  const sizes = { segmentBytes: SEGMENT, pageBytes: 8192 };
  expect(() => haveSameWal(present, missing, name(1, 2), sizes)).toThrow("ENOENT");
  expect(() => isTruncatedCopyOf(present, missing)).toThrow("ENOENT");
  expect(openFiles()).not.toContain(realpathSync(present));
});
