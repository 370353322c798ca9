/**
 * Decodes the WAL records that matter for transactions and for dropped objects. The record layouts are those
 * of PostgreSQL 15 to 19 (`wal-format.ts`).
 *
 * @see xlogrecord.h, xact.h, standbydefs.h, heapam_xlog.h, dbcommands_xlog.h and tablespace.h
 */
import type { Lsn } from "../../base/lsn.ts";
import { IS_LITTLE_ENDIAN, type RecoveryPages } from "./recovery-pages.ts";
import { readRecordChain, type WalRecord } from "./replay-end.ts";
import { RECORD_HEADER_BYTES, RECORD_INFO_OFFSET, RESOURCE_MANAGER_OFFSET } from "./wal-records.ts";

/** The decoded content of a WAL record. Times are microseconds since 1970. */
export type DecodedRecord =
  /**
   * A transaction commits or aborts, with its subtransactions. A recovery to a time stops only before a
   * record of these two kinds.
   */
  | { readonly kind: "commit" | "abort"; readonly atUs: number; readonly xids: readonly number[] }
  | { readonly kind: "prepare"; readonly atUs: number; readonly xid: number }
  /** Exclusive locks: either newly acquired ones, or the periodic list of all that are held. */
  | { readonly kind: "locks"; readonly locks: readonly { readonly xid: number; readonly table: string }[] }
  /** A running-transactions record. `isOverflowed` means that its list of subtransactions is incomplete. */
  | {
      readonly kind: "running";
      readonly isOverflowed: boolean;
      readonly oldestXid: number;
      readonly nextXid: number;
    }
  /**
   * A row of a shared catalog is overwritten in place, or deleted. Only rows of `pg_database` are
   * overwritten: by `DROP DATABASE`, which deletes the row next, or by `VACUUM`.
   */
  | { readonly kind: "overwrite" | "delete"; readonly row: string; readonly xid: number }
  /**
   * `removal`: the files of a database or of a tablespace are removed. `copy`: the files of a database are
   * copied.
   */
  | { readonly kind: "removal" | "copy"; readonly xid: number };

/** The IDs of PostgreSQL's resource managers (rmgrlist.h). */
const [XACT, DATABASE, TABLESPACE, STANDBY, HEAP] = [1, 4, 5, 8, 10];
const OPERATION_MASK = 0x70;
const XID_OFFSET = 4;
const GLOBAL_TABLESPACE = 1664;
/** PostgreSQL's timestamps begin at the year 2000. This is that moment in microseconds since 1970. */
const POSTGRES_EPOCH_US = 946_684_800_000_000;

/** The resource managers of the records whose data `decodeRecord` reads. */
const DECODED_MANAGERS: readonly (number | undefined)[] = [XACT, STANDBY, HEAP];

/** Reads consecutive records as `readRecordChain` does, and decodes each for the callback. */
export function readDecodedChain(
  { pages, major }: { readonly pages: RecoveryPages; readonly major: number },
  fromLsn: Lsn,
  shouldContinue: (record: WalRecord, meaning: DecodedRecord | null) => boolean,
): Promise<Lsn | null> {
  return readRecordChain(
    pages,
    fromLsn,
    (record) => shouldContinue(record, decodeRecord(record, major)),
    (header) => DECODED_MANAGERS.includes(header[RESOURCE_MANAGER_OFFSET]),
  );
}

/** Decodes a record. Returns null if the record is of none of the kinds in `DecodedRecord`. */
function decodeRecord(record: WalRecord, major: number): DecodedRecord | null {
  const { header } = record;
  const [resourceManager, info] = [header[RESOURCE_MANAGER_OFFSET], header[RECORD_INFO_OFFSET] ?? 0];
  const operation = info & OPERATION_MASK;
  const xid = IS_LITTLE_ENDIAN ? header.readUInt32LE(XID_OFFSET) : header.readUInt32BE(XID_OFFSET);
  if (resourceManager === XACT) return decodeTransactionRecord(new RecordCursor(record), info, xid, major);
  if (resourceManager === STANDBY) return decodeStandbyRecord(new RecordCursor(record), operation);
  if (resourceManager === HEAP && operation === 0x70)
    return decodeRowRecord(new RecordCursor(record), "overwrite", xid);
  if (resourceManager === HEAP && operation === 0x10)
    return decodeRowRecord(new RecordCursor(record), "delete", xid);
  // `ALTER DATABASE SET TABLESPACE` removes the old files after its commit, without a transaction id.
  if (xid === 0) return null;
  if (resourceManager === DATABASE && operation === 0x00) return { kind: "copy", xid };
  const isRemoval =
    resourceManager === DATABASE ? operation === 0x20 : resourceManager === TABLESPACE && operation === 0x10;
  return isRemoval ? { kind: "removal", xid } : null;
}

function decodeTransactionRecord(
  cursor: RecordCursor,
  info: number,
  xid: number,
  major: number,
): DecodedRecord | null {
  const operation = info & OPERATION_MASK;
  // The operations up to 0x40 are commit, prepare, abort, commit prepared and abort prepared. Higher ones
  // finish no transaction.
  if (operation > 0x40) return null;
  cursor.goToMainData();
  if (operation === 0x10) return { kind: "prepare", xid, atUs: cursor.skip(16).timestampUs() };
  const atUs = cursor.timestampUs();
  const xinfo = info & 0x80 ? cursor.uint32() : 0;
  if (xinfo & 0x001) cursor.skip(8);
  const subXids = xinfo & 0x002 ? Array.from({ length: cursor.uint32() }, () => cursor.uint32()) : [];
  // The lists of dropped files, dropped statistics and invalidation messages precede the ID of a prepared
  // transaction.
  if (xinfo & 0x004) cursor.skip(cursor.uint32() * 12);
  if (xinfo & 0x100) cursor.skip(cursor.uint32() * (major < 18 ? 12 : 16));
  if (xinfo & 0x008) cursor.skip(cursor.uint32() * 16);
  const kind = operation === 0x00 || operation === 0x30 ? "commit" : "abort";
  return { kind, atUs, xids: [xinfo & 0x010 ? cursor.uint32() : xid, ...subXids] };
}

function decodeStandbyRecord(cursor: RecordCursor, operation: number): DecodedRecord | null {
  if (operation > 0x10) return null;
  cursor.goToMainData();
  if (operation === 0x10) {
    const isOverflowed = cursor.skip(8).byte() !== 0;
    return { kind: "running", isOverflowed, nextXid: cursor.skip(3).uint32(), oldestXid: cursor.uint32() };
  }
  const readLock = () => ({ xid: cursor.uint32(), table: `${cursor.uint32()}/${cursor.uint32()}` });
  return { kind: "locks", locks: Array.from({ length: cursor.uint32() }, readLock) };
}

function decodeRowRecord(
  cursor: RecordCursor,
  kind: "overwrite" | "delete",
  xid: number,
): DecodedRecord | null {
  const page = cursor.goToMainData();
  if (page?.tablespace !== GLOBAL_TABLESPACE) return null;
  const itemOffset = cursor.skip(kind === "delete" ? 4 : 0).uint16();
  return { kind, xid, row: `${page.file}/${page.block}/${itemOffset}` };
}

interface BlockReference {
  readonly tablespace: number;
  readonly file: number;
  readonly block: number;
}

/** A cursor that reads a record's bytes, starting after the record header. */
class RecordCursor {
  readonly #view: DataView;
  #offset = RECORD_HEADER_BYTES;

  constructor({ chunks: parts }: WalRecord) {
    const bytes = parts.length === 1 && parts[0] !== undefined ? parts[0] : Buffer.concat(parts);
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  /**
   * Moves the cursor to the record's main data, which must exist.
   * @returns the first page that the record changes, or null if it changes none.
   */
  goToMainData(): BlockReference | null {
    let firstPage: BlockReference | null = null;
    for (;;) {
      const blockId = this.byte();
      if (blockId >= 254) {
        // The main data is the last part of the record.
        this.#offset = this.#view.byteLength - (blockId === 255 ? this.byte() : this.uint32());
        return firstPage;
      }
      // Block ID 253 is followed by a replication origin, and 252 by the ID of the top-level transaction.
      if (blockId >= 252) this.skip(blockId === 253 ? 2 : 4);
      else firstPage = [firstPage, this.#readBlockReference()].find((page) => page !== null) ?? null;
    }
  }

  /**
   * Reads a block reference. Returns null if it refers to the same relation file as the previous reference
   * (`BKPBLOCK_SAME_REL`).
   */
  #readBlockReference(): BlockReference | null {
    const flags = this.byte();
    this.skip(2);
    const imageFlags = flags & 0x10 ? this.skip(4).byte() : 0;
    // A compressed page image with a hole has an extra field for the hole's length.
    if (imageFlags & 0x01 && imageFlags & 0x1c) this.skip(2);
    if ((flags & 0x80) === 0)
      return { tablespace: this.uint32(), file: this.skip(4).uint32(), block: this.uint32() };
    this.skip(4);
    return null;
  }

  skip(bytes: number): this {
    this.#offset += bytes;
    return this;
  }

  byte(): number {
    return this.#view.getUint8(this.skip(1).#offset - 1);
  }

  uint16(): number {
    return this.#view.getUint16(this.skip(2).#offset - 2, IS_LITTLE_ENDIAN);
  }

  uint32(): number {
    return this.#view.getUint32(this.skip(4).#offset - 4, IS_LITTLE_ENDIAN);
  }

  timestampUs(): number {
    return Number(this.#view.getBigInt64(this.skip(8).#offset - 8, IS_LITTLE_ENDIAN)) + POSTGRES_EPOCH_US;
  }
}
