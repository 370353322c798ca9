import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TimelineId } from "../../../src/base/ids.ts";
import { formatLsn, type Lsn } from "../../../src/base/lsn.ts";
import { historyFileName } from "../../../src/cluster/backup/archive.ts";
import { completeBegunSegments } from "../../../src/postgres/backup/begun-segments.ts";
import { segmentName } from "../../../src/postgres/wal/wal-segments.ts";

const FORM = { segmentBytes: 2 ** 21, pageBytes: 8_192 };
/** The third segment, so that no position is its own offset. */
const START = 2 * FORM.segmentBytes;

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "wal-"));
});
afterEach(() => rmSync(directory, { recursive: true }));

/** A segment as it was written up to `length`; behind that what its file held before: pages of an earlier segment. */
function segment(timeline: number, length: number, startLsn = START): string {
  const bytes = Buffer.alloc(FORM.segmentBytes, 0xee);
  for (let at = 0; at < FORM.segmentBytes; at += FORM.pageBytes) bytes.writeBigUInt64LE(BigInt(at), at + 8);
  bytes.fill(0xaa, 0, length);
  for (let at = 0; at < length; at += FORM.pageBytes) bytes.writeBigUInt64LE(BigInt(startLsn + at), at + 8);
  const path = join(directory, segmentName(timeline as TimelineId, startLsn as Lsn, FORM.segmentBytes));
  writeFileSync(path, bytes);
  return path;
}

/** Where each timeline was left, from the first on. */
function history(timeline: number, ...lengths: readonly number[]): void {
  const lines = lengths.map((length, at) => `${at + 1}\t${formatLsn((START + length) as Lsn)}\tno reason\n`);
  writeFileSync(join(directory, historyFileName(timeline as TimelineId)), lines.join(""));
}

const names = (...paths: readonly string[]) => paths.map((path) => path.slice(-24));
const begins = (path: string, length: number) => readFileSync(path).subarray(0, length);

describe("the segment in which a timeline began", () => {
  const FORK = 1_500_000;

  test("is completed up to the fork, and not beyond", () => {
    const parent = segment(1, 1_700_000);
    const own = segment(2, 300_000);
    const behind = readFileSync(own).subarray(FORK);
    history(2, FORK);
    expect(completeBegunSegments(directory, FORM, false)).toEqual(names(own));
    expect(begins(own, FORK).equals(begins(parent, FORK))).toBe(true);
    expect(readFileSync(own).subarray(FORK).equals(behind)).toBe(true);
    expect(completeBegunSegments(directory, FORM, true)).toEqual([]);
  });

  test("is not changed if it is complete, or if the parent's segment is incomplete, or if one is missing", () => {
    const own = segment(2, 1_600_000);
    history(2, FORK);
    const before = readFileSync(own);
    expect(completeBegunSegments(directory, FORM, true)).toEqual([]);
    segment(1, 1_000_000);
    expect(completeBegunSegments(directory, FORM, true)).toEqual([]);
    expect(readFileSync(own).equals(before)).toBe(true);
    rmSync(own);
    expect(completeBegunSegments(directory, FORM, true)).toEqual([]);
  });

  test("is not overwritten with the zeros with which a base backup ends in the page of the fork", () => {
    const parent = segment(1, FORK);
    writeFileSync(parent, readFileSync(parent).fill(0, FORK - 200));
    const own = segment(2, 1_600_000);
    history(2, FORK);
    const before = readFileSync(own);
    expect(completeBegunSegments(directory, FORM, true)).toEqual([]);
    expect(readFileSync(own).equals(before)).toBe(true);
  });

  test("is completed by way of its parent's, if several timelines began in it", () => {
    segment(1, 1_000_000);
    const second = segment(2, 100_000);
    const third = segment(3, 200_000);
    history(2, 900_000);
    // Nothing was written on the second.
    history(3, 900_000, 900_000);
    expect(completeBegunSegments(directory, FORM, true)).toEqual(names(second, third));
    expect(begins(third, 900_000).equals(begins(second, 900_000))).toBe(true);
  });

  test("is completed from an earlier timeline, if nothing was written in between and that file is missing", () => {
    const first = segment(1, 900_000);
    const third = segment(3, 200_000);
    history(3, 900_000, 900_000);
    expect(completeBegunSegments(directory, FORM, true)).toEqual(names(third));
    expect(begins(third, 900_000).equals(begins(first, 900_000))).toBe(true);
  });

  test("is completed if a host that lost power lost pages in the middle", () => {
    const parent = segment(1, FORK);
    const own = segment(2, FORK);
    const bytes = readFileSync(own);
    bytes.fill(0, 80_000, 90_000);
    writeFileSync(own, bytes);
    history(2, FORK);
    expect(completeBegunSegments(directory, FORM, false)).toEqual([]);
    expect(completeBegunSegments(directory, FORM, true)).toEqual(names(own));
    expect(begins(own, FORK).equals(begins(parent, FORK))).toBe(true);
  });

  test("needs nothing if the fork is at its start", () => {
    segment(1, 0);
    segment(2, 0);
    history(2, 0);
    expect(completeBegunSegments(directory, FORM, true)).toEqual([]);
  });
});
