/**
 * Each major of PostgreSQL may lay out its WAL anew, and says so by another magic number in each page. In a format that this release does not know,
 * guacamole reads only the headers of pages and records, which their addresses and checksums confirm. Whoever would read a record's data, write a page or
 * remove a file asks here first.
 */
import { closeSync, readSync } from "node:fs";
import { openIfThere } from "./wal-segments.ts";

/** `XLOG_PAGE_MAGIC` (`xlog_internal.h`) of each tested major. */
const MAGICS = [0xd110, 0xd113, 0xd116, 0xd118, 0xd122];

export class UnknownWalFormat extends Error {}

/** All magic numbers begin with the digit D. A file that is missing, unwritten or no segment has no format. @throws {UnknownWalFormat} */
export function requireKnownFormat(segmentPath: string): void {
  const file = openIfThere(segmentPath);
  if (file === null) return;
  // A typed array has the byte order of the machine, as the WAL has.
  const start = new Uint16Array(1);
  try {
    readSync(file, start, 0, start.byteLength, 0);
  } finally {
    closeSync(file);
  }
  const [magic = 0] = start;
  if (magic >> 12 !== 0xd || MAGICS.includes(magic)) return;
  throw new UnknownWalFormat(
    `${segmentPath} has the WAL format ${magic.toString(16).toUpperCase()}, which this release of guacamole does not know`,
  );
}
