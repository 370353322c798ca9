/**
 * Decodes the WAL records that matter for transactions and for dropped objects. The record layouts are those
 * of PostgreSQL 15 to 19 (`wal-format.ts`).
 *
 * @see xlogrecord.h, xact.h, standbydefs.h, heapam_xlog.h, dbcommands_xlog.h and tablespace.h
 */
import { IS_LITTLE } from "./recovery-pages.ts";
import type { WalRecord } from "./replay-end.ts";
import { INFO_AT, MANAGER_AT, RECORD_HEADER_BYTES } from "./wal-records.ts";

/** The decoded content of a WAL record. Times are microseconds since 1970. */
export type Meaning =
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
const OPERATION = 0x70;
const XID_AT = 4;
const GLOBAL_TABLESPACE = 1664;
/** PostgreSQL's timestamps begin at the year 2000. This is that moment in microseconds since 1970. */
const EPOCH_US = 946_684_800_000_000;

/** Decodes a record. Returns null if the record is of none of the kinds in `Meaning`. */
export function meaningOf(record: WalRecord, major: number): Meaning | null {
  const { header } = record;
  const [manager, info] = [header[MANAGER_AT], header[INFO_AT] ?? 0];
  const operation = info & OPERATION;
  const xid = IS_LITTLE ? header.readUInt32LE(XID_AT) : header.readUInt32BE(XID_AT);
  if (manager === XACT) return ofTransaction(new Body(record), info, xid, major);
  if (manager === STANDBY) return ofStandby(new Body(record), operation);
  if (manager === HEAP && operation === 0x70) return ofRow(new Body(record), "overwrite", xid);
  if (manager === HEAP && operation === 0x10) return ofRow(new Body(record), "delete", xid);
  // `ALTER DATABASE SET TABLESPACE` removes the old files after its commit, without a transaction id.
  if (xid === 0) return null;
  if (manager === DATABASE && operation === 0x00) return { kind: "copy", xid };
  const isRemoval = manager === DATABASE ? operation === 0x20 : manager === TABLESPACE && operation === 0x10;
  return isRemoval ? { kind: "removal", xid } : null;
}

function ofTransaction(body: Body, info: number, xid: number, major: number): Meaning | null {
  const operation = info & OPERATION;
  // The operations up to 0x40 are commit, prepare, abort, commit prepared and abort prepared. Higher ones
  // finish no transaction.
  if (operation > 0x40) return null;
  body.goToMainData();
  if (operation === 0x10) return { kind: "prepare", xid, atUs: body.skip(16).time() };
  const atUs = body.time();
  const has = info & 0x80 ? body.word() : 0;
  if (has & 0x001) body.skip(8);
  const subXids = has & 0x002 ? Array.from({ length: body.word() }, () => body.word()) : [];
  // The lists of dropped files, dropped statistics and invalidation messages precede the ID of a prepared
  // transaction.
  if (has & 0x004) body.skip(body.word() * 12);
  if (has & 0x100) body.skip(body.word() * (major < 18 ? 12 : 16));
  if (has & 0x008) body.skip(body.word() * 16);
  const kind = operation === 0x00 || operation === 0x30 ? "commit" : "abort";
  return { kind, atUs, xids: [has & 0x010 ? body.word() : xid, ...subXids] };
}

function ofStandby(body: Body, operation: number): Meaning | null {
  if (operation > 0x10) return null;
  body.goToMainData();
  if (operation === 0x10) {
    const isOverflowed = body.skip(8).byte() !== 0;
    return { kind: "running", isOverflowed, nextXid: body.skip(3).word(), oldestXid: body.word() };
  }
  const lock = () => ({ xid: body.word(), table: `${body.word()}/${body.word()}` });
  return { kind: "locks", locks: Array.from({ length: body.word() }, lock) };
}

function ofRow(body: Body, kind: "overwrite" | "delete", xid: number): Meaning | null {
  const page = body.goToMainData();
  if (page?.tablespace !== GLOBAL_TABLESPACE) return null;
  const item = body.skip(kind === "delete" ? 4 : 0).half();
  return { kind, xid, row: `${page.file}/${page.block}/${item}` };
}

interface Page {
  readonly tablespace: number;
  readonly file: number;
  readonly block: number;
}

/** A cursor that reads a record's bytes, starting after the record header. */
class Body {
  readonly #view: DataView;
  #at = RECORD_HEADER_BYTES;

  constructor({ parts }: WalRecord) {
    const bytes = parts.length === 1 && parts[0] !== undefined ? parts[0] : Buffer.concat(parts);
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  /**
   * Moves the cursor to the record's main data, which must exist.
   * @returns the first page that the record changes, or null if it changes none.
   */
  goToMainData(): Page | null {
    let first: Page | null = null;
    for (;;) {
      const id = this.byte();
      if (id >= 254) {
        // The main data is the last part of the record.
        this.#at = this.#view.byteLength - (id === 255 ? this.byte() : this.word());
        return first;
      }
      // Block ID 253 is followed by a replication origin, and 252 by the ID of the top-level transaction.
      if (id >= 252) this.skip(id === 253 ? 2 : 4);
      else first = [first, this.#page()].find((page) => page !== null) ?? null;
    }
  }

  /**
   * Reads a block reference. Returns null if it refers to the same relation file as the previous reference
   * (`BKPBLOCK_SAME_REL`).
   */
  #page(): Page | null {
    const flags = this.byte();
    this.skip(2);
    const image = flags & 0x10 ? this.skip(4).byte() : 0;
    // A compressed page image with a hole has an extra field for the hole's length.
    if (image & 0x01 && image & 0x1c) this.skip(2);
    if ((flags & 0x80) === 0)
      return { tablespace: this.word(), file: this.skip(4).word(), block: this.word() };
    this.skip(4);
    return null;
  }

  skip(bytes: number): this {
    this.#at += bytes;
    return this;
  }

  byte(): number {
    return this.#view.getUint8(this.skip(1).#at - 1);
  }

  half(): number {
    return this.#view.getUint16(this.skip(2).#at - 2, IS_LITTLE);
  }

  word(): number {
    return this.#view.getUint32(this.skip(4).#at - 4, IS_LITTLE);
  }

  time(): number {
    return Number(this.#view.getBigInt64(this.skip(8).#at - 8, IS_LITTLE)) + EPOCH_US;
  }
}
