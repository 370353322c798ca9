/**
 * Finds the end of a data directory's WAL from the files, without a server and without PostgreSQL's programs.
 */
import { readdirSync, readSync } from "node:fs";
import { join } from "node:path";
import type { Lsn, Position } from "../../base/lsn.ts";
import { withFileIfExists } from "../../disk/with-file.ts";
import { readPageContents } from "./last-page.ts";
import { countWrittenPages } from "./wal-pages.ts";
import { parseWalSegment, type WalSegment, type WalSizes } from "./wal-segments.ts";

/** The offset of the segment size in `XLogLongPageHeaderData`. The page size follows it. */
const SEGMENT_SIZE_OFFSET = 32;

/**
 * Returns the end of the WAL that was written or received on the newest timeline, or null if no file has WAL.
 * @throws {Error} if a file cannot be read.
 */
export async function endOfWal(walDirectory: string): Promise<Position | null> {
  const names = readdirSync(walDirectory);
  // Segment names sort by timeline, and then by LSN.
  const newestFirst = names
    .filter((name) => /^[0-9A-F]{24}$/.test(name))
    .sort()
    .reverse();
  for (const name of newestFirst) {
    const path = join(walDirectory, name);
    const last = withFileIfExists(path, (file) => lastWrittenPage(walDirectory, file, name));
    if (last === null) continue;
    const { bytes } = await readPageContents({ ...last.segment, path }, last.lsn, last.sizes);
    return { timeline: last.segment.timeline, lsn: (last.lsn + bytes) as Lsn };
  }
  return null;
}

/**
 * Returns the last written page of one segment, or null if the file is preallocated or recycled and still
 * unwritten.
 */
function lastWrittenPage(
  walDirectory: string,
  file: number,
  name: string,
): { readonly segment: WalSegment; readonly sizes: WalSizes; readonly lsn: number } | null {
  const sizes = new Uint32Array(2);
  readSync(file, new Uint8Array(sizes.buffer), 0, sizes.byteLength, SEGMENT_SIZE_OFFSET);
  const [segmentBytes = 0, pageBytes = 0] = sizes;
  const segment = pageBytes === 0 ? null : parseWalSegment(name, segmentBytes);
  if (segment === null) return null;
  const walSizes: WalSizes = { segmentBytes, pageBytes };
  const writtenPages = countWrittenPages(walDirectory, file, segment, walSizes);
  if (writtenPages === 0) return null;
  return { segment, sizes: walSizes, lsn: segment.startLsn + (writtenPages - 1) * pageBytes };
}
