import type { Brand } from "./brand.ts";
import type { TimelineId } from "./ids.ts";
import { err, ok, type Result } from "./result.ts";

/**
 * A position in PostgreSQL's write-ahead log, in bytes.
 *
 * An LSN is a plain number, so that it can be compared, subtracted and sent as JSON. A number is exact up to
 * 2^53 bytes (8 PiB of WAL during the life of a database), and `parseLsn` refuses larger LSNs.
 */
export type Lsn = Brand<number, "Lsn">;

/** A position in the WAL's history. An LSN means nothing without its timeline. */
export interface Position {
  readonly timeline: TimelineId;
  readonly lsn: Lsn;
}

export const LSN_ZERO = 0 as Lsn;

/** Parses an LSN in PostgreSQL's notation, such as `16/B374D848`. */
export function parseLsn(text: string): Result<Lsn, string> {
  const match = /^([0-9A-Fa-f]{1,8})\/([0-9A-Fa-f]{1,8})$/.exec(text);
  if (match === null) return err(`'${text}' is not an LSN (16/B374D848 is)`);
  const value = Number.parseInt(match[1] ?? "", 16) * 2 ** 32 + Number.parseInt(match[2] ?? "", 16);
  return Number.isSafeInteger(value) ? ok(value as Lsn) : err(`LSN ${text} is beyond 2^53 bytes`);
}

/** Formats an LSN in PostgreSQL's notation. */
export function formatLsn(lsn: Lsn): string {
  const high = Math.floor(lsn / 2 ** 32);
  return `${high.toString(16).toUpperCase()}/${(lsn % 2 ** 32).toString(16).toUpperCase()}`;
}

/**
 * Compares two positions that have a common history. The position on the later timeline is ahead, and on the
 * same timeline the higher LSN is ahead.
 *
 * @returns a negative number if `a` is behind `b`, zero if they are equal, and a positive number if `a` is
 * ahead.
 */
export function comparePositions(a: Position, b: Position): number {
  return a.timeline - b.timeline || a.lsn - b.lsn;
}

/** Formats a position as `timeline:lsn`, for instance `3:0/5000148`. */
export function formatPosition({ timeline, lsn }: Position): string {
  return `${timeline}:${formatLsn(lsn)}`;
}

/** The smallest `wal_block_size` with which PostgreSQL can be built. */
const PAGE_BYTES_MIN = 1_024;

/**
 * Checks whether a flushed or received LSN may lie in the middle of a WAL record. PostgreSQL flushes and
 * sends WAL up to the end of a record, or up to the end of a page. So the rest of a record can be missing
 * only if the LSN is at a page boundary.
 */
export function mayBeInsideRecord(lsn: Lsn): boolean {
  return lsn % PAGE_BYTES_MIN === 0;
}
