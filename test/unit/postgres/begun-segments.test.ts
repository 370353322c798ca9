import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import type { TimelineId } from "../../../src/base/ids.ts";
import { formatLsn, type Lsn } from "../../../src/base/lsn.ts";
import { historyFileName } from "../../../src/cluster/backup/archive.ts";
import { completeTimelineStartSegments } from "../../../src/postgres/backup/timeline-start-segments.ts";
import { WalStream } from "../../support/wal-stream.ts";

const PAGE = 8_192;
const FORM = { segmentBytes: 2 ** 21, pageBytes: PAGE };
/** The second segment, so that no position is its own offset. */
const START = FORM.segmentBytes;

const wal = new WalStream(FORM, 2);
wal.growTo(START - 1_000, 900);
/** The ends of records, in their order. The first record comes from the segment before, and fills three pages. */
const LARGE_END = wal.growTo(START + 1, 30_000);
const EARLY = wal.growTo(START + 300_000);
const MIDDLE = wal.growTo(START + 900_000);
const IN_FORK_PAGE = wal.growTo(START + 183 * PAGE + 1_000);
const LATER_IN_FORK_PAGE = wal.growTo(IN_FORK_PAGE + 300);
const FORK = wal.growTo(LATER_IN_FORK_PAGE + 300);
const END = wal.growTo(START + 1_700_000);

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "wal-"));
});
afterEach(() => rmSync(directory, { recursive: true }));

const segment = (timeline: number, endLsn: number, rest?: number) =>
  wal.writeSegment(directory, timeline, START, endLsn, rest);

/** Where each timeline was left, from the first on. */
function history(timeline: number, ...ends: readonly number[]): void {
  const lines = ends.map((end, at) => `${at + 1}\t${formatLsn(end as Lsn)}\tno reason\n`);
  writeFileSync(join(directory, historyFileName(timeline as TimelineId)), lines.join(""));
}

const loseSector = (path: string, at: number) =>
  writeFileSync(path, readFileSync(path).fill(0, at, at + 512));
const complete = async (isStopped = true) => completeTimelineStartSegments(directory, FORM, isStopped);
const names = (...paths: readonly string[]) => paths.map((path) => basename(path));

function isSameUpTo(one: string, other: string, lsn: number): boolean {
  const [first, second] = [one, other].map((path) => readFileSync(path).subarray(0, lsn - START));
  return Bun.deepEquals(first, second);
}

async function expectUntouched(path: string): Promise<void> {
  const before = readFileSync(path);
  expect([await complete(true), await complete(false)]).toEqual([[], []]);
  expect(readFileSync(path).equals(before)).toBe(true);
}

describe("the segment in which a timeline began", () => {
  test.each([
    ["early", EARLY],
    ["in the page of the fork", IN_FORK_PAGE],
    ["inside a record", START + PAGE],
    ["before its first page", START],
  ])("is completed up to the fork, and not beyond, if it ends %s", async (_where, end) => {
    const parent = segment(1, END);
    const own = segment(2, end);
    const behind = readFileSync(own).subarray(FORK - START);
    history(2, FORK);
    expect(await complete(false)).toEqual(names(own));
    expect(isSameUpTo(own, parent, FORK)).toBe(true);
    expect(behind.equals(readFileSync(own).subarray(FORK - START))).toBe(true);
    await expectUntouched(own);
  });

  test("is not changed if it is complete, or if the parent's segment is incomplete, or if one is missing", async () => {
    const own = segment(2, END);
    history(2, FORK);
    await expectUntouched(own);
    segment(1, MIDDLE);
    await expectUntouched(own);
    rmSync(own);
    expect(await complete()).toEqual([]);
  });

  test.each([
    ["the zeros of a base backup", 0],
    ["the rest of a recycled file", 0xee],
  ])("is not overwritten with %s, where the parent's ends in the page of the fork", async (_what, rest) => {
    segment(1, IN_FORK_PAGE, rest);
    history(2, FORK);
    await expectUntouched(segment(2, END));
    await expectUntouched(segment(2, LATER_IN_FORK_PAGE, 0xdd));
  });

  test("gets only the whole records of a parent that ends before the fork", async () => {
    const parent = segment(1, IN_FORK_PAGE);
    const own = segment(2, EARLY, 0xdd);
    history(2, FORK);
    expect(await complete()).toEqual(names(own));
    expect(isSameUpTo(own, parent, IN_FORK_PAGE)).toBe(true);
    expect(readFileSync(own)[IN_FORK_PAGE - START]).toBe(0xdd);
  });

  test.each([
    ["in the middle", 81_920 + 512],
    ["in the record that began in the segment before", PAGE + 512],
  ])("takes a sector that a power failure lost %s from the parent, but never a hole", async (_where, at) => {
    wal.writeSegment(directory, 1, 0, START);
    history(2, FORK);
    const [parent, own] = [segment(1, FORK), segment(2, FORK)];
    loseSector(own, at);
    expect(await complete(false)).toEqual([]);
    expect(await complete(true)).toEqual(names(own));
    expect(isSameUpTo(own, parent, FORK)).toBe(true);
    loseSector(parent, at);
    await expectUntouched(own);
  });

  test("is completed if all before the fork is the end of one record", async () => {
    const [parent, own] = [segment(1, LARGE_END), segment(2, START + PAGE)];
    history(2, LARGE_END);
    expect(await complete()).toEqual(names(own));
    expect(isSameUpTo(own, parent, LARGE_END)).toBe(true);
  });

  test("is completed by way of its parent's, if several timelines began in it", async () => {
    const first = segment(1, END);
    const second = segment(2, LARGE_END);
    const third = segment(3, EARLY);
    history(2, MIDDLE);
    // Nothing was written on the second.
    history(3, MIDDLE, MIDDLE);
    expect(await complete()).toEqual(names(second, third));
    expect(isSameUpTo(third, first, MIDDLE)).toBe(true);
  });

  test("is completed from an earlier timeline, if nothing was written in between and that file is missing", async () => {
    const first = segment(1, MIDDLE);
    const third = segment(3, EARLY);
    history(3, MIDDLE, MIDDLE);
    expect(await complete()).toEqual(names(third));
    expect(isSameUpTo(third, first, MIDDLE)).toBe(true);
  });

  test("needs nothing if the fork is at its start", async () => {
    segment(1, START);
    history(2, START);
    await expectUntouched(segment(2, START));
  });
});
