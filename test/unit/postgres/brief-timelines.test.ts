import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import type { TimelineId } from "../../../src/base/ids.ts";
import type { Lsn } from "../../../src/base/lsn.ts";
import { copyBriefSegment, needsCopy } from "../../../src/postgres/wal/brief-segment-files.ts";
import { briefSegmentsOf } from "../../../src/postgres/wal/brief-timelines.ts";

const SEGMENT = 2 ** 20;
const PAGE = 8_192;
const SIZES = { segmentBytes: SEGMENT, pageBytes: PAGE };

/** The timelines 1, 2 and so on end at these positions, and the present one is 9. */
const segmentsOf = (...ends: number[]) =>
  briefSegmentsOf(
    {
      timeline: 9 as TimelineId,
      ancestors: ends.map((end, index) => ({ timeline: (index + 1) as TimelineId, endLsn: end as Lsn })),
    },
    SEGMENT,
  );

test.each<[string, number[], string[]]>([
  ["one promotion", [SEGMENT + 100], []],
  ["two promotions in different segments", [SEGMENT + 100, 2 * SEGMENT + 100], []],
  ["two promotions in one segment", [SEGMENT + 100, SEGMENT + 200], ["2 from 9"]],
  ["three of them", [SEGMENT + 100, SEGMENT + 200, SEGMENT + 300], ["2 from 9", "3 from 9"]],
  ["a timeline without WAL", [SEGMENT + 100, SEGMENT + 100], ["2 from 9"]],
  ["a later promotion elsewhere", [SEGMENT + 100, SEGMENT + 200, 3 * SEGMENT + 100], ["2 from 3"]],
  ["a timeline that begins with the segment", [SEGMENT, SEGMENT + 200], []],
  ["a timeline that fills the segment", [SEGMENT + 100, 2 * SEGMENT], []],
  ["a timeline that is left before it began", [SEGMENT + 100, SEGMENT + 300, SEGMENT + 200], []],
])("the files that a WAL sender may lack after %s", (_, ends, expected) => {
  const found = segmentsOf(...ends).map(
    ({ name, last }) => `${Number(name.slice(0, 8))} from ${last.timeline}`,
  );
  expect(found).toEqual(expected);
});

describe("the copy of a brief timeline's segment", () => {
  const [SOURCE, COPY] = ["000000090000000000000000", "000000020000000000000000"];
  const END = 2 * PAGE + 200;
  const segment = defined(segmentsOf(100, END)[0], "a brief timeline");
  let directory = "";
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "brief-"));
    mkdirSync(join(directory, "archive_status"));
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  /** Writes the last timeline's file with these pages, and an end-of-recovery record at the timeline's start. */
  function writeSource(pages: readonly number[], hasFirstRecord = true): Buffer {
    const bytes = Buffer.alloc(SEGMENT, 0xee);
    for (const page of pages) bytes.writeBigUInt64LE(BigInt(page * PAGE), page * PAGE + 8);
    if (hasFirstRecord) bytes.fill(0, END, END + 24).writeUInt32LE(42, END);
    bytes[END + 16] = 0x90;
    writeFileSync(join(directory, SOURCE), bytes);
    return bytes;
  }
  const files = () => readdirSync(directory, { recursive: true }).map(String).sort();

  test("ends with its timeline, counts as archived, and replaces what an interrupted copy has left", async () => {
    const expected = writeSource([0, 1, 2, 3]).fill(0, END);
    writeFileSync(join(directory, "xlogtemp.0"), "cut");
    expect(await copyBriefSegment(directory, segment, SIZES, () => true)).toBe(true);
    expect(readFileSync(join(directory, COPY)).equals(expected)).toBe(true);
    expect(files()).toEqual([COPY, SOURCE, "archive_status", `archive_status/${COPY}.done`]);
    expect(needsCopy(directory, segment, SIZES)).toBe(false);
  });

  test("waits until the last timeline's first record has arrived", () => {
    expect(needsCopy(directory, segment, SIZES)).toBe(false);
    writeSource([0, 1]);
    expect(needsCopy(directory, segment, SIZES)).toBe(false);
    writeSource([0, 1, 2], false);
    expect(needsCopy(directory, segment, SIZES)).toBe(false);
  });

  test("is not made from a damaged file", async () => {
    writeSource([0, 2]);
    await expect(copyBriefSegment(directory, segment, SIZES, () => true)).rejects.toThrow("damaged");
    expect(files()).toEqual([SOURCE, "archive_status"]);
  });

  test("does not get its name without its status", async () => {
    writeSource([0, 1, 2]);
    rmSync(join(directory, "archive_status"), { recursive: true });
    await expect(copyBriefSegment(directory, segment, SIZES, () => true)).rejects.toThrow("ENOENT");
    expect(files()).toEqual([SOURCE]);
  });

  test("leaves PostgreSQL the space for its next segments", async () => {
    writeSource([0, 1, 2]);
    const huge = 2 ** 50;
    const copying = copyBriefSegment(directory, segment, { ...SIZES, segmentBytes: huge }, () => true);
    await expect(copying).rejects.toThrow("free space");
  });

  test("is discarded if a checkpoint recycles its source meanwhile, or if the data is replaced", async () => {
    writeSource([0, 1, 2]);
    let checks = 0;
    expect(await copyBriefSegment(directory, segment, SIZES, () => ++checks === 1)).toBe(false);
    const copying = copyBriefSegment(directory, segment, SIZES, () => {
      if (files().includes("xlogtemp.0")) rmSync(join(directory, SOURCE));
      return true;
    });
    expect(await copying).toBe(false);
    expect(files()).toEqual(["archive_status"]);
  });
});
