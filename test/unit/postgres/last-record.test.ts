/** The last record, wherever pages and segments end. The byte order is that of little-endian machines. */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { crc32c } from "../../../src/base/crc32c.ts";
import { endsWithShutdown } from "../../../src/postgres/wal/last-record.ts";
import { segmentName } from "../../../src/postgres/wal/wal-segments.ts";
import { lsn, timeline } from "../../support/situation.ts";

const FORM = { segmentBytes: 1024, pageBytes: 512 };
const [SHUTDOWN, ONLINE] = [0x00, 0x10];
const CHECKPOINT_BYTES = 114;
const directory = mkdtempSync(join(tmpdir(), "guacamole-last-record-"));
afterAll(() => rmSync(directory, { recursive: true }));

/** Writes records of these lengths and kinds. @returns where the last one ends. */
function writeWal(...records: readonly (readonly [length: number, kind: number])[]): number {
  const wal = Buffer.alloc(3 * FORM.segmentBytes);
  let [at, previous] = [FORM.segmentBytes, 0];
  const headerBytes = () => (at % FORM.segmentBytes === 0 ? 40 : 24);
  for (const [length, kind] of records) {
    const record = Buffer.alloc(length);
    record.writeUInt32LE(length);
    record.writeBigUInt64LE(BigInt(previous), 8);
    record[16] = kind;
    const view = new DataView(record.buffer, record.byteOffset, length);
    record.writeUInt32LE(crc32c(view, 0, 20, crc32c(view, 24, length)), 20);
    previous = at % FORM.pageBytes === 0 ? at + headerBytes() : at;
    for (const [done, byte] of record.entries()) {
      if (at % FORM.pageBytes === 0) {
        wal.writeUInt16LE(done === 0 ? 0 : 1, at + 2);
        wal.writeBigUInt64LE(BigInt(at), at + 8);
        wal.writeUInt32LE(done === 0 ? 0 : length - done, at + 16);
        at += headerBytes();
      }
      wal[at++] = byte;
    }
    at = Math.ceil(at / 8) * 8;
  }
  for (const start of [FORM.segmentBytes, 2 * FORM.segmentBytes])
    writeFileSync(
      join(directory, segmentName(timeline(1), lsn(start), FORM.segmentBytes)),
      wal.subarray(start, start + FORM.segmentBytes),
    );
  return at;
}

const isEnd = (at: number) => endsWithShutdown(directory, { timeline: timeline(1), lsn: lsn(at) }, FORM);

test("a shutdown is found at every place, and nothing else is taken for one", async () => {
  for (let before = 24; before < 1_300; before += 8) {
    const end = writeWal([before, ONLINE], [CHECKPOINT_BYTES, SHUTDOWN]);
    const seen = await Promise.all([end, end - 8, end + 8].map(isEnd));
    seen.push(await isEnd(writeWal([before, SHUTDOWN], [CHECKPOINT_BYTES, ONLINE])));
    expect({ before, seen }).toEqual({ before, seen: [true, false, false, false] });
  }
});
