/**
 * Finds the end of a data directory's WAL from the files, without a server and without PostgreSQL's programs.
 */
import { readdirSync, readSync } from "node:fs";
import { join } from "node:path";
import type { Lsn, Position } from "../../base/lsn.ts";
import { withFileIfExists } from "../../disk/with-file.ts";
import { countWrittenPages } from "./wal-pages.ts";
import { validPartOfPage } from "./wal-records.ts";
import { parseWalSegment, type WalSizes } from "./wal-segments.ts";

/** The offset of the segment size in `XLogLongPageHeaderData`. The page size follows it. */
const SEGMENT_SIZE_OFFSET = 32;

/**
 * Returns the end of the WAL that was written or received on the newest timeline, or null if no file has WAL.
 * @throws {Error} if a file cannot be read.
 */
export function endOfWal(walDirectory: string): Position | null {
  const names = readdirSync(walDirectory);
  // Segment names sort by timeline, and then by LSN.
  const newestFirst = names
    .filter((name) => /^[0-9A-F]{24}$/.test(name))
    .sort()
    .reverse();
  for (const name of newestFirst) {
    const end = withFileIfExists(join(walDirectory, name), (file) =>
      endOfWalInSegment(walDirectory, file, name),
    );
    if (end !== null) return end;
  }
  return null;
}

/**
 * Returns the end of the WAL in one segment, or null if the file is preallocated or recycled and still
 * unwritten.
 */
function endOfWalInSegment(walDirectory: string, file: number, name: string): Position | null {
  const sizes = new Uint32Array(2);
  readSync(file, new Uint8Array(sizes.buffer), 0, sizes.byteLength, SEGMENT_SIZE_OFFSET);
  const [segmentBytes = 0, pageBytes = 0] = sizes;
  const segment = pageBytes === 0 ? null : parseWalSegment(name, segmentBytes);
  if (segment === null) return null;
  const { timeline, startLsn } = segment;
  const walSizes: WalSizes = { segmentBytes, pageBytes };
  const writtenPages = countWrittenPages(walDirectory, file, segment, walSizes);
  if (writtenPages === 0) return null;
  const lastPageOffset = (writtenPages - 1) * pageBytes;
  return {
    timeline,
    lsn: (startLsn + lastPageOffset + validPartOfPage(file, lastPageOffset, startLsn, walSizes).bytes) as Lsn,
  };
}
