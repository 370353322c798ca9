/** WAL with sound page headers, links and checksums, for tests that need files which end at a chosen record. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { crc32c } from "../../src/base/crc32c.ts";
import type { TimelineId } from "../../src/base/ids.ts";
import type { Lsn } from "../../src/base/lsn.ts";
import {
  afterPageHeader,
  aligned,
  RECORD_HEADER_BYTES,
  XLOG_SWITCH,
} from "../../src/postgres/wal/wal-records.ts";
import { segmentName, type WalSizes } from "../../src/postgres/wal/wal-segments.ts";

const CHECKSUM_AT = 20;
const LOGICAL_MESSAGE_MANAGER = 21;
/** What a recycled file holds after the WAL. */
const STALE = 0xee;

/** It begins at position 0, so a position is also an offset in the stream. */
export class WalStream {
  readonly #form: WalSizes;
  readonly #bytes: Buffer;
  #end = 0;
  #previous = 0;

  constructor(form: WalSizes, segments: number) {
    this.#form = form;
    this.#bytes = Buffer.alloc(segments * form.segmentBytes);
  }

  /** Appends records of `length` bytes until the WAL reaches `lsn`. @returns where the last one ends. */
  growTo(lsn: number, length = 104, fill = 0xaa): number {
    while (this.#end < lsn) this.#append(length, fill);
    return this.#end;
  }

  /** Appends one record of `length` bytes. @returns where it ends. */
  add(length: number): number {
    this.#append(length, 0xaa);
    return this.#end;
  }

  /** Appends a WAL switch record, which is the stream's last. @returns where it ends. */
  addSwitch(): number {
    this.#append(RECORD_HEADER_BYTES, 0, [XLOG_SWITCH, 0]);
    return this.#end;
  }

  /** Writes the segment at `startLsn` as a standby has it that has received the WAL up to `endLsn`. @returns its path. */
  writeSegment(directory: string, timeline: number, startLsn: number, endLsn: number, rest = STALE): string {
    const { segmentBytes } = this.#form;
    const file = Buffer.alloc(segmentBytes, rest);
    this.#bytes.copy(file, 0, startLsn, endLsn);
    const path = join(directory, segmentName(timeline as TimelineId, startLsn as Lsn, segmentBytes));
    writeFileSync(path, file);
    return path;
  }

  #append(length: number, fill: number, kindAndManager = [0, LOGICAL_MESSAGE_MANAGER]): void {
    const record = Buffer.alloc(length, fill).fill(0, 0, RECORD_HEADER_BYTES);
    record.writeUInt32LE(length, 0);
    record.writeBigUInt64LE(BigInt(this.#previous), 8);
    record.set(kindAndManager, 16);
    const view = new DataView(record.buffer, record.byteOffset, length);
    const checksum = crc32c(view, 0, CHECKSUM_AT, crc32c(view, RECORD_HEADER_BYTES, length));
    record.writeUInt32LE(checksum, CHECKSUM_AT);
    const { pageBytes } = this.#form;
    for (let done = 0; done < length;) {
      if (this.#end % pageBytes === 0) this.#beginPage(done === 0 ? 0 : length - done);
      if (done === 0) this.#previous = this.#end;
      const count = record.copy(this.#bytes, this.#end, done, done + pageBytes - (this.#end % pageBytes));
      this.#end += count;
      done += count;
    }
    this.#end = aligned(this.#end);
  }

  #beginPage(continuedBytes: number): void {
    const page = this.#bytes.subarray(this.#end);
    page.writeUInt16LE(continuedBytes > 0 ? 1 : 0, 2);
    page.writeUInt32LE(1, 4);
    page.writeBigUInt64LE(BigInt(this.#end), 8);
    page.writeUInt32LE(continuedBytes, 16);
    const offset = this.#end % this.#form.segmentBytes;
    this.#end += afterPageHeader(offset, this.#form) - offset;
  }
}
