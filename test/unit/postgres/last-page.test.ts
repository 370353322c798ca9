/** What the last pages of a segment's file show: whether the file is complete, and where its WAL ends. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isCompleteSegment, readPageContents } from "../../../src/postgres/wal/last-page.ts";
import { RecoveryPages } from "../../../src/postgres/wal/recovery-pages.ts";
import { readRecordChain } from "../../../src/postgres/wal/replay-end.ts";
import { recordBytesBetween } from "../../../src/postgres/wal/wal-records.ts";
import { lsn, timeline } from "../../support/situation.ts";
import { WalStream } from "../../support/wal-stream.ts";

const PAGE = 8_192;
const SEGMENT = 4 * PAGE;
const FORM = { segmentBytes: SEGMENT, pageBytes: PAGE };
/** The start of the segment that the tests judge. */
const START = 6 * SEGMENT;
const END = START + PAGE + 1_000;

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "last-page-"));
});
afterEach(() => rmSync(directory, { recursive: true }));

/** Returns WAL whose last record begins at about `fromLsn`, and ends exactly at `endLsn`. */
function walWithRecord(fromLsn: number, endLsn: number): WalStream {
  const stream = new WalStream(FORM, 7);
  expect(stream.add(recordBytesBetween(stream.growTo(fromLsn), endLsn, FORM))).toBe(endLsn);
  return stream;
}

/** Writes the judged segment and the two before it, with zeros from `endLsn` on. */
function write(stream: WalStream, endLsn: number) {
  for (const startLsn of [START - 2 * SEGMENT, START - SEGMENT])
    stream.writeSegment(directory, 1, startLsn, startLsn + SEGMENT);
  return {
    path: stream.writeSegment(directory, 1, START, endLsn, 0),
    timeline: timeline(1),
    startLsn: lsn(START),
  };
}

const verdictsOn = async (file: ReturnType<typeof write>) => ({
  inDirectory: await isCompleteSegment(file, FORM),
  fetched: await isCompleteSegment({ ...file, isFetched: true }, FORM),
});
const COMPLETE = { inDirectory: true, fetched: true };
const INCOMPLETE = { inDirectory: false, fetched: false };

test.each([
  ["a short record", END - 500, END],
  ["a record from the page before", START + 500, END],
  ["a record that is longer than a segment", START - SEGMENT - 500, END],
  ["a record whose beginning has been removed", SEGMENT + 500, END],
  ["a long record that ends with a page", SEGMENT + 500, START + PAGE],
  ["a long record that ends 8 bytes before a page does", SEGMENT + 500, START + PAGE - 8],
  ["a long record that ends 16 bytes before a page does", SEGMENT + 500, START + PAGE - 16],
  ["a record that ends 8 bytes before the previous segment does", START - 500, START - 8],
  ["a record that ends 16 bytes before the previous segment does", START - 500, START - 16],
])("a switch after %s completes the file, and no part of it does", async (_title, fromLsn, endLsn) => {
  const stream = walWithRecord(fromLsn, endLsn);
  const switchEnd = stream.addSwitch();
  expect(await verdictsOn(write(stream, switchEnd))).toEqual(COMPLETE);
  for (const missingBytes of [8, 16, 24, 40])
    expect(await verdictsOn(write(stream, switchEnd - missingBytes))).toEqual(INCOMPLETE);
  const file = write(stream, switchEnd);
  truncateSync(file.path, switchEnd - START - 8);
  expect(await verdictsOn(file)).toEqual(INCOMPLETE);
});

test("a switch with a wrong checksum completes nothing", async () => {
  const stream = walWithRecord(START + 500, END);
  const file = write(stream, stream.addSwitch());
  writeFileSync(file.path, readFileSync(file.path).fill(1, END - START + 4, END - START + 5));
  expect(await verdictsOn(file)).toEqual(INCOMPLETE);
});

/** Writes WAL that ends at `END`, where the file's former segment had a switch record. */
function writeRecycled(fromLsn: number) {
  const formerStart = START - 4 * SEGMENT;
  const former = walWithRecord(formerStart + 500, formerStart + END - START);
  const formerPath = former.writeSegment(directory, 1, formerStart, former.addSwitch(), 0);
  const bytes = readFileSync(formerPath);
  rmSync(formerPath);
  const file = write(walWithRecord(fromLsn, END), END);
  readFileSync(file.path).copy(bytes, 0, 0, END - START);
  writeFileSync(file.path, bytes);
  return file;
}

test.each([
  ["on the same page", END - 500],
  ["on the page before", START + 500],
  ["in the segment before", START - 500],
  ["two segments before", START - SEGMENT - 500],
])("the old switch of a recycled file is no WAL, after a record that began %s", async (_title, fromLsn) => {
  const file = writeRecycled(fromLsn);
  expect(await isCompleteSegment(file, FORM)).toBe(false);
  expect((await readPageContents(file, START + PAGE, FORM)).bytes).toBe(END % PAGE);
  // Without the earlier files, nothing shows where a record from an earlier segment began.
  if (fromLsn > START) expect(await verdictsOn(file)).toEqual(INCOMPLETE);
});

test("a page's WAL includes the records after a long one, but no torn record", async () => {
  const stream = walWithRecord(SEGMENT + 500, END);
  const wholeLsn = stream.add(104);
  stream.add(PAGE);
  const { bytes, records } = await readPageContents(write(stream, START + 2 * PAGE), START + PAGE, FORM);
  expect([bytes, records.map(({ start }) => start)]).toEqual([wholeLsn % PAGE, [lsn(END)]]);
});

test("the bytes of a record are kept only if they are asked for", async () => {
  const stream = new WalStream(FORM, 7);
  const fromLsn = stream.growTo(START - SEGMENT);
  write(stream, stream.add(SEGMENT));
  await using pages = new RecoveryPages(directory, { timeline: timeline(1), ancestors: [] }, FORM);
  const keptBytes: number[] = [];
  const count = ({ chunks }: { readonly chunks: readonly Uint8Array[] }) =>
    keptBytes.push(Buffer.concat(chunks).length) > 0;
  await readRecordChain(pages, fromLsn, count);
  await readRecordChain(pages, fromLsn, count, () => true);
  expect(keptBytes).toEqual([0, SEGMENT]);
});
