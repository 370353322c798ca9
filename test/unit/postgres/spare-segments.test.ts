/** No file with WAL is deleted as spare (F21). */
import { afterEach, beforeEach, expect, test } from "bun:test";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TimelineId } from "../../../src/base/ids.ts";
import {
  movedSpareSegmentNames,
  moveSpareSegmentsAside,
  removeMovedSpareSegment,
} from "../../../src/postgres/wal/spare-segments.ts";
import { classifySegments, endOfWalPages, segmentsIn } from "../../../src/postgres/wal/wal-pages.ts";
import { segmentName, type WalSegment } from "../../../src/postgres/wal/wal-segments.ts";
import { removeSeparateWal } from "../../../src/supervisor/replication/separate-wal.ts";
import { lsn } from "../../support/situation.ts";

type Laid = readonly [name: string, bytes: Buffer];

const FORM = { segmentBytes: 4 * 512, pageBytes: 512 };
let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "spare-"));
});
afterEach(() => rmSync(directory, { recursive: true }));

const nameOf = (timeline: number, segment: number) =>
  segmentName(timeline as TimelineId, lsn(segment * FORM.segmentBytes), FORM.segmentBytes);
const range = (from: number, count: number) => Array.from({ length: count }, (_, at) => from + at);
const names = (segments: readonly WalSegment[]) => segments.map(({ name }) => name).sort();

/** The other pages are left from when the file was the first segment. */
function write(timeline: number, segment: number, pages: readonly number[]): Laid {
  const bytes = Buffer.alloc(FORM.segmentBytes, 1);
  for (const page of range(0, 4)) {
    const position = (pages.includes(page) ? segment : 1) * FORM.segmentBytes + page * FORM.pageBytes;
    bytes.writeBigUInt64LE(BigInt(position), page * FORM.pageBytes + 8);
  }
  writeFileSync(join(directory, nameOf(timeline, segment)), bytes);
  return [nameOf(timeline, segment), bytes];
}

function lay(timeline: number, from: number, written: number, spare: number): Laid[] {
  for (const segment of range(from + written, spare)) write(timeline, segment, []);
  return range(from, written).map((segment, at) =>
    write(timeline, segment, at === written - 1 ? [0] : [0, 1, 2, 3]),
  );
}

function empty() {
  rmSync(directory, { recursive: true });
  mkdirSync(directory);
}

async function removeAll() {
  const results = [];
  for (const name of movedSpareSegmentNames(directory))
    results.push(await removeMovedSpareSegment(directory, name, FORM));
  return results;
}

function expectWhole(files: readonly Laid[]) {
  for (const [name, bytes] of files) expect(readFileSync(join(directory, name)).equals(bytes)).toBe(true);
}

test("spare are the files from the fourth after the end of each timeline on", () => {
  for (const written of [0, 1, 2, 7, 20])
    for (const spare of [0, 1, 3, 4, 5, 33]) {
      empty();
      lay(1, 10, 5, 9);
      lay(2, 14, written, spare);
      const own = range(14 + written + 3, Math.max(0, spare - 3)).map((segment) => nameOf(2, segment));
      expect(names(classifySegments(directory, FORM, lsn(0)).spare)).toEqual([
        ...range(18, 6).map((each) => nameOf(1, each)),
        ...own,
      ]);
      const last = Math.max(14, 13 + written);
      expect(endOfWalPages(directory, FORM, lsn(0))).toBe(lsn(last * FORM.segmentBytes + FORM.pageBytes));
    }
});

test("wherever two files are wiped, or four have lost their first page, the WAL after them is not spare", () => {
  for (const at of range(10, 12))
    for (const [count, pages] of [
      [2, []],
      [4, [1, 2, 3]],
    ] as const) {
      empty();
      lay(1, 10, 16, 12);
      for (const segment of range(at, count)) write(1, segment, pages);
      expect(names(classifySegments(directory, FORM, lsn(0)).spare)[0]).toBe(nameOf(1, 29));
    }
});

test("however many files before the checkpoint are wiped, the WAL after them is found and is not spare", () => {
  for (const count of range(0, 30)) {
    empty();
    lay(1, 10, 40, 5);
    for (const segment of range(40 - count, count)) write(1, segment, []);
    const checkpoint = lsn(40 * FORM.segmentBytes + 100);
    expect(names(classifySegments(directory, FORM, checkpoint).spare)).toEqual([
      nameOf(1, 53),
      nameOf(1, 54),
    ]);
    expect(endOfWalPages(directory, FORM, checkpoint)).toBe(lsn(49 * FORM.segmentBytes + FORM.pageBytes));
  }
});

test("spare files go with the data that has its WAL on a disk of its own", async () => {
  const [data, disk] = [join(directory, "data"), join(directory, "disk")];
  for (const each of [data, disk]) mkdirSync(each);
  symlinkSync(disk, join(data, "pg_wal"));
  for (const name of [nameOf(1, 10), nameOf(1, 11), "notes"]) writeFileSync(join(disk, name), "");
  moveSpareSegmentsAside(disk, segmentsIn(disk, FORM).slice(1));
  await removeSeparateWal(data, join(directory, "other"));
  expect(readdirSync(disk)).toEqual(["notes"]);
});

test("whichever renames a power cut keeps, all WAL is in its place, and the next run ends the work", async () => {
  for (const kept of range(0, 2 ** 5)) {
    empty();
    const files = lay(1, 10, 4, 8);
    moveSpareSegmentsAside(
      directory,
      classifySegments(directory, FORM, lsn(0)).spare.filter((_, at) => (kept >> at) & 1),
    );
    expectWhole(files);
    moveSpareSegmentsAside(directory, classifySegments(directory, FORM, lsn(0)).spare);
    expect(await removeAll()).toEqual(Array(5).fill("removed"));
    expectWhole(files);
    expect(segmentsIn(directory, FORM)).toHaveLength(7);
  }
});

test("a file with WAL that was moved by mistake returns, and is never deleted", async () => {
  const files = [...lay(1, 10, 3, 2), write(1, 15, [1])];
  moveSpareSegmentsAside(directory, segmentsIn(directory, FORM));
  const again = write(1, 12, [0, 1]);
  expect(await removeAll()).toEqual(["kept", "kept", "kept", "removed", "removed", "kept"]);
  expectWhole(files.with(2, again));
  expect(movedSpareSegmentNames(directory)).toEqual([nameOf(1, 12)]);
});
