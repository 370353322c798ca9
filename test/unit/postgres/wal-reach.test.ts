/** How far a server gets with the WAL in its directory, and what a rewind leaves of it. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TimelineId } from "../../../src/base/ids.ts";
import type { Lsn } from "../../../src/base/lsn.ts";
import {
  preserveCommonWal,
  removeCommonWalLinks,
  restoreCommonWal,
} from "../../../src/postgres/replication/common-wal.ts";
import { repairShortSegments } from "../../../src/postgres/wal/short-segments.ts";
import { MOVED_SPARE_PREFIX } from "../../../src/postgres/wal/spare-segments.ts";
import {
  completeWalUntil,
  oldestSegmentStartLsn,
  readBackupStartLsn,
  unbrokenWalStartLsn,
} from "../../../src/postgres/wal/wal-range.ts";

const FORM = { segmentBytes: 4 * 8192, pageBytes: 8192 };
const lsn = (segment: number, offset = 0) => (segment * FORM.segmentBytes + offset) as Lsn;
let dataDirectory: string;
let walDirectory: string;
beforeEach(() => {
  dataDirectory = mkdtempSync(join(tmpdir(), "wal-"));
  walDirectory = join(dataDirectory, "pg_wal");
  mkdirSync(join(walDirectory, "archive_status"), { recursive: true });
});
afterEach(() => rmSync(dataDirectory, { recursive: true }));

const nameOf = (segment: number, timeline = 1) =>
  `${timeline.toString(16).padStart(8, "0")}00000000${segment.toString(16).padStart(8, "0")}`.toUpperCase();

/** `pages` of it were written as this segment; the rest says what stood there when the file had another name. */
function write(segment: number, pages = 4, timeline = 1): void {
  const bytes = Buffer.alloc(FORM.segmentBytes);
  for (let page = 0; page < 4; page += 1) {
    const position = (page < pages ? lsn(segment) : lsn(segment - 1)) + page * FORM.pageBytes;
    bytes.writeBigUInt64LE(BigInt(position), page * FORM.pageBytes + 8);
  }
  writeFileSync(join(walDirectory, nameOf(segment, timeline)), bytes);
}

const until = (from: Lsn) => completeWalUntil(walDirectory, from, FORM);

describe("the WAL of a server reaches", () => {
  test("up to the first missing segment", async () => {
    for (const segment of [3, 4, 6]) write(segment);
    expect(await until(lsn(3, 100))).toBe(lsn(5));
    expect(await until(lsn(6))).toBe(lsn(7));
    expect(await until(lsn(2, 8))).toBe(lsn(2));
  });

  test("up to a segment that is incomplete, or only has its name", async () => {
    write(3);
    write(4, 3);
    write(5);
    expect(await until(lsn(3))).toBe(lsn(4));
    write(4, 0);
    expect(await until(lsn(3))).toBe(lsn(4));
    writeFileSync(join(walDirectory, nameOf(4)), "");
    expect(await until(lsn(3))).toBe(lsn(4));
  });

  test("across changes of timelines, whichever of them has the complete segment", async () => {
    write(3);
    write(4, 2);
    write(4, 4, 2);
    write(5, 4, 2);
    expect(await until(lsn(3))).toBe(lsn(6));
  });

  test("nowhere without a directory", async () => {
    rmSync(walDirectory, { recursive: true });
    expect([oldestSegmentStartLsn(walDirectory, FORM.segmentBytes), await until(lsn(3, 7))]).toEqual([
      null,
      lsn(3),
    ]);
  });
});

test("the oldest WAL is that of the first segment, whatever timeline and other files there are", () => {
  expect(oldestSegmentStartLsn(walDirectory, FORM.segmentBytes)).toBeNull();
  write(7);
  write(5, 4, 2);
  writeFileSync(join(walDirectory, "00000002.history"), "");
  expect(oldestSegmentStartLsn(walDirectory, FORM.segmentBytes)).toBe(lsn(5));
});

test("a server offers its WAL from after the last gap before the redo point", () => {
  const start = (redoSegment: number) =>
    unbrokenWalStartLsn(walDirectory, lsn(redoSegment, 100), FORM.segmentBytes);
  expect(start(8)).toBeNull();
  for (const segment of [2, 5, 6]) write(segment);
  for (const segment of [7, 8, 9, 12]) write(segment, 4, 2);
  expect(start(8)).toBe(lsn(5));
  renameSync(join(walDirectory, nameOf(6)), join(walDirectory, `${nameOf(6)}.partial`));
  expect(start(8)).toBe(lsn(7));
  // Somebody has deleted the segment of the redo point.
  expect(start(10)).toBe(lsn(12));
});

test("a short segment is removed or extended, unless it has the beginning of finished WAL that recovery needs", () => {
  const cuts = { 2: 0, 3: 9_000, 4: 9_000, 5: 0, 7: 144, 9: 0 };
  for (const segment of [1, 2, 3, 4, 5, 6, 7, 9]) write(segment);
  for (const [segment, bytes] of Object.entries(cuts))
    truncateSync(join(walDirectory, nameOf(Number(segment))), bytes);
  writeFileSync(join(walDirectory, "archive_status", `${nameOf(2)}.ready`), "");
  const received = readFileSync(join(walDirectory, nameOf(7)));
  const repair = (fromLsn: number) => repairShortSegments(walDirectory, FORM, fromLsn).toSorted();

  expect(repair(lsn(4, 100))).toEqual([2, 3, 5, 7, 9].map((segment) => nameOf(segment)));
  const sizeOf = (segment: number) =>
    statSync(join(walDirectory, nameOf(segment)), { throwIfNoEntry: false })?.size;
  const whole = FORM.segmentBytes;
  expect([1, 2, 3, 4, 5, 7, 9].map(sizeOf)).toEqual([
    whole,
    undefined,
    undefined,
    9_000,
    undefined,
    whole,
    whole,
  ]);
  expect(readFileSync(join(walDirectory, nameOf(7))).subarray(0, 144)).toEqual(received);
  expect(readdirSync(join(walDirectory, "archive_status"))).toEqual([]);
  expect(repair(Infinity)).toEqual([nameOf(4)]);
});

test("a backup label says where recovery begins", () => {
  expect(readBackupStartLsn(dataDirectory)).toBeNull();
  const label =
    "START WAL LOCATION: 0/67A8C4A0 (file 00000007000000000000019E)\nCHECKPOINT LOCATION: 0/867E9028\n";
  writeFileSync(join(dataDirectory, "backup_label"), label);
  expect(readBackupStartLsn(dataDirectory)).toBe(0x67a8c4a0 as Lsn);
});

describe("a rewind", () => {
  const keptDirectory = () => join(dataDirectory, "kept");
  const names = () => readdirSync(walDirectory).filter((name) => name !== "archive_status");
  const statuses = () => readdirSync(join(walDirectory, "archive_status")).sort();
  const keep = (forkLsn: Lsn) =>
    preserveCommonWal({
      dataDirectory,
      hardLinkDirectory: keptDirectory(),
      segmentBytes: FORM.segmentBytes,
      forkTimeline: 2 as TimelineId,
      forkLsn,
    });
  const putBack = () =>
    restoreCommonWal({ dataDirectory, hardLinkDirectory: keptDirectory(), segmentBytes: FORM.segmentBytes });

  test("keeps the common segments from before the fork, with their archive status", () => {
    write(3);
    for (const segment of [4, 5, 6]) write(segment, 4, 2);
    write(4, 4, 3);
    writeFileSync(join(walDirectory, "archive_status", `${nameOf(3)}.done`), "");
    writeFileSync(join(walDirectory, "archive_status", `${nameOf(4, 2)}.ready`), "");
    keep(lsn(5, 300));
    const own = readFileSync(join(walDirectory, nameOf(4, 2)));
    // As pg_rewind does it: the source has neither, and another one of the same name.
    for (const name of names()) rmSync(join(walDirectory, name));
    for (const name of statuses()) rmSync(join(walDirectory, "archive_status", name));
    write(5, 4, 3);
    expect(putBack()).toBe(2);
    expect(names().sort()).toEqual([nameOf(3), nameOf(4, 2), nameOf(5, 3)]);
    expect(statuses()).toEqual([`${nameOf(3)}.done`, `${nameOf(4, 2)}.ready`]);
    expect(readFileSync(join(walDirectory, nameOf(4, 2))).equals(own)).toBe(true);
    removeCommonWalLinks(keptDirectory());
    expect(putBack()).toBe(0);
  });

  test("puts back no segment that was written through its hard link", () => {
    for (const segment of [1, 2, 3, 4]) write(segment);
    writeFileSync(join(walDirectory, "archive_status", `${nameOf(1)}.ready`), "");
    keep(lsn(5));
    // The source loses the first two files before and while they are copied, and the third is recycled.
    truncateSync(join(walDirectory, nameOf(1)), 0);
    truncateSync(join(walDirectory, nameOf(2)), FORM.pageBytes);
    renameSync(join(walDirectory, nameOf(3)), join(walDirectory, nameOf(9)));
    write(9);
    for (const name of names()) rmSync(join(walDirectory, name));
    for (const name of statuses()) rmSync(join(walDirectory, "archive_status", name));
    expect(putBack()).toBe(1);
    expect([names(), statuses()]).toEqual([[nameOf(4)], []]);
  });

  test("leaves the spare segments that are aside to be deleted later", () => {
    const aside = `${MOVED_SPARE_PREFIX}${nameOf(9, 2)}`;
    writeFileSync(join(walDirectory, aside), "");
    keep(lsn(5));
    rmSync(join(walDirectory, aside));
    expect(putBack()).toBe(0);
    expect(names()).toEqual([aside]);
  });

  test("keeps no segment that reaches beyond the fork, and replaces none", () => {
    write(4, 4, 2);
    write(5, 4, 2);
    keep(lsn(5));
    write(4, 1, 2);
    rmSync(join(walDirectory, nameOf(5, 2)));
    expect(putBack()).toBe(0);
    expect(names()).toEqual([nameOf(4, 2)]);
  });
});
