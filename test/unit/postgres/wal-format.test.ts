/** WAL with the magic number of a later major is left as it is. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TimelineId } from "../../../src/base/ids.ts";
import type { ControlData } from "../../../src/postgres/control-data.ts";
import { oldSegments } from "../../../src/postgres/wal/old-segments.ts";
import { terminateTornRecord } from "../../../src/postgres/wal/torn-record.ts";
import { requireKnownFormat, UnknownWalFormat } from "../../../src/postgres/wal/wal-format.ts";
import { lsn } from "../../support/situation.ts";

const FORM = { segmentBytes: 4 * 8192, pageBytes: 8192 };
const [KNOWN, LATER] = [0xd118, 0xd1ff];
const FIRST_RECORD_AT = 40;

let data: string;
const segment = () => join(data, "pg_wal", "000000010000000000000001");
beforeEach(() => {
  data = mkdtempSync(join(tmpdir(), "format-"));
  for (const name of ["pg_wal", "pg_replslot"]) mkdirSync(join(data, name));
});
afterEach(() => rmSync(data, { recursive: true }));

/** Its first page has the beginning of a record, and no other page is written. */
function write(magic: number): Buffer {
  const bytes = Buffer.alloc(FORM.segmentBytes);
  bytes.writeUInt16LE(magic, 0);
  bytes.writeBigUInt64LE(BigInt(FORM.segmentBytes), 8);
  bytes.writeUInt32LE(2 * FORM.pageBytes, FIRST_RECORD_AT);
  writeFileSync(segment(), bytes);
  return bytes;
}

test("a missing, an unwritten and a damaged file are left to their readers", () => {
  expect(() => requireKnownFormat(segment())).not.toThrow();
  for (const magic of [0, 0x7f7f]) {
    write(magic);
    expect(() => requireKnownFormat(segment())).not.toThrow();
  }
});

test("no page is written after a torn record", async () => {
  const fork = { timeline: 1 as TimelineId, lsn: lsn(FORM.segmentBytes + FIRST_RECORD_AT) };
  const end = () => terminateTornRecord(join(data, "pg_wal"), fork, FORM, () => true);
  const before = write(LATER);
  await expect(end()).rejects.toBeInstanceOf(UnknownWalFormat);
  expect(readFileSync(segment()).equals(before)).toBe(true);
  write(KNOWN);
  expect(await end()).toBe(lsn(FORM.segmentBytes + FORM.pageBytes));
});

test("no segment is offered for removal", () => {
  const sizes = { walSegmentBytes: FORM.segmentBytes, walPageBytes: FORM.pageBytes };
  const control = { ...sizes, redoLsn: lsn(3 * FORM.segmentBytes) } as ControlData;
  const old = () =>
    oldSegments(data, control, Infinity, { major: 18, isSummarizing: false, hasUnaskedSlots: false });
  write(LATER);
  expect(old).toThrow(UnknownWalFormat);
  write(KNOWN);
  expect(old()).toHaveLength(1);
});
