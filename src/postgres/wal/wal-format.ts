/**
 * Guards against WAL formats that this release does not know. Each major version of PostgreSQL may change the
 * layout of its WAL, and shows that by another magic number in each page.
 *
 * In an unknown format, guacamole reads only the headers of pages and records, which their addresses and
 * checksums confirm. Code that reads a record's data, writes a page or removes a file calls
 * `requireKnownFormat` first.
 */
import { readSync } from "node:fs";
import { withFileIfExists } from "../../disk/with-file.ts";

/** The `XLOG_PAGE_MAGIC` (`xlog_internal.h`) of each tested major version. */
const KNOWN_PAGE_MAGICS = [0xd110, 0xd113, 0xd116, 0xd118, 0xd122];

export class UnknownWalFormat extends Error {}

/**
 * Throws if a segment has an unknown magic number. All magic numbers begin with the hexadecimal digit D, so a
 * file that is missing, unwritten or not a segment has no format, and passes.
 * @throws {UnknownWalFormat}
 */
export function requireKnownFormat(segmentPath: string): void {
  // A typed array has the byte order of the machine, as the WAL has.
  const magicField = new Uint16Array(1);
  withFileIfExists(segmentPath, (file) => readSync(file, magicField, 0, magicField.byteLength, 0));
  const [magic = 0] = magicField;
  if (magic >> 12 !== 0xd || KNOWN_PAGE_MAGICS.includes(magic)) return;
  throw new UnknownWalFormat(
    `${segmentPath} has the WAL format ${magic.toString(16).toUpperCase()}, which this release of guacamole does not know`,
  );
}
