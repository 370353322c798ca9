/**
 * Inspects WAL pages without a server. Page headers show where the WAL ends, and hashes of pages show whether
 * two directories have the same history.
 *
 * A file's name proves nothing, because PostgreSQL recycles old segments under future names. A page is
 * written only if its header has the LSN that belongs to its position in the file.
 */
import { createHash } from "node:crypto";
import { closeSync, existsSync, readdirSync, readSync } from "node:fs";
import { join } from "node:path";
import type { Lsn } from "../../base/lsn.ts";
import type { WalPage } from "../../cluster/failover/recorded-data.ts";
import { withFileIfExists } from "../../disk/with-file.ts";
import { ancestorsIn } from "./timeline-history.ts";
import { hasPageAt, openIfExists, parseWalSegment, type WalSegment, type WalSizes } from "./wal-segments.ts";

/**
 * Returns the newest WAL page that will not change any more, with the path of its file. Returns null if there
 * is no such page.
 */
export function newestWalPage(
  walDirectory: string,
  sizes: WalSizes,
  checkpointLsn: Lsn,
): { readonly page: WalPage; readonly file: string } | null {
  // PostgreSQL may still append to the last written page, so the page before it is taken.
  return readNewestWrittenSegment(
    walDirectory,
    sizes,
    checkpointLsn,
    2,
    ({ path, file, startLsn, written }) => {
      const offset = (written - 2) * sizes.pageBytes;
      return {
        page: { lsn: (startLsn + offset) as Lsn, hash: hashOf(file, offset, sizes.pageBytes) },
        file: path,
      };
    },
  );
}

/**
 * Returns the files that PostgreSQL may write next, unless it creates a new one: the last written segment,
 * and the first few unwritten ones.
 */
export function nextWalFiles(walDirectory: string, sizes: WalSizes, checkpointLsn: Lsn): readonly string[] {
  const { begun: reached } = classifySegments(walDirectory, sizes, checkpointLsn);
  const timeline = Math.max(...reached.map((segment) => segment.timeline));
  // A standby may still be on an earlier timeline than its newest file.
  const candidates = [reached, reached.filter((segment) => segment.timeline === timeline)].flatMap(
    (segments) => {
      const writtenIndex = segments.findIndex((segment) => !isUnwritten(walDirectory, segment, sizes));
      return writtenIndex === -1 ? segments : segments.slice(0, writtenIndex + 1);
    },
  );
  return [...new Set(candidates.map(({ name }) => join(walDirectory, name)))];
}

/**
 * Returns the end LSN of the last page that is at least partly written, on any timeline. Returns null if no
 * page is written.
 */
export function endOfWalPages(walDirectory: string, sizes: WalSizes, checkpointLsn: Lsn): Lsn | null {
  return readNewestWrittenSegment(
    walDirectory,
    sizes,
    checkpointLsn,
    1,
    ({ startLsn, written }) => (startLsn + written * sizes.pageBytes) as Lsn,
  );
}

/**
 * Calls `read` with the newest segment that has the required number of written pages. Returns null if no
 * segment has so many.
 */
function readNewestWrittenSegment<T>(
  walDirectory: string,
  sizes: WalSizes,
  checkpointLsn: Lsn,
  writtenPagesMin: number,
  read: (segment: { path: string; file: number; startLsn: Lsn; written: number }) => T,
): T | null {
  for (const segment of classifySegments(walDirectory, sizes, checkpointLsn).begun) {
    const { name, startLsn } = segment;
    const path = join(walDirectory, name);
    const file = openIfExists(path);
    if (file === null) continue;
    try {
      const written = countWrittenPages(walDirectory, file, segment, sizes);
      if (written >= writtenPagesMin) return read({ path, file, startLsn, written });
    } finally {
      closeSync(file);
    }
  }
  return null;
}

/** The segments of a directory, divided by whether PostgreSQL has reached them. */
export interface ClassifiedSegments {
  /**
   * The segments that PostgreSQL has reached, newest first. The newest few of each timeline may be unwritten.
   */
  readonly begun: readonly WalSegment[];
  /** The recycled segments that are still unused, and lie well beyond the end of their timeline. */
  readonly spare: readonly WalSegment[];
}

/**
 * The number of consecutive unwritten files that show the end of a timeline. Fewer may be damaged files, with
 * WAL after them.
 */
const UNWRITTEN_FILES_AT_END = 3;

/**
 * Divides the segments into reached and spare ones. It bisects, because PostgreSQL writes a timeline's
 * segments in order, and so opens only a few dozen files even of thousands.
 *
 * @param checkpointLsn the checkpoint in the control file. Files before it are never taken for the end of the
 * WAL, because PostgreSQL keeps running if somebody has emptied them, or if they are left over from an
 * earlier copy of the data.
 */
export function classifySegments(
  walDirectory: string,
  sizes: WalSizes,
  checkpointLsn: Lsn,
): ClassifiedSegments {
  const all = segmentsIn(walDirectory, sizes).sort((one, other) => one.startLsn - other.startLsn);
  const timelines = [...Map.groupBy(all, ({ timeline }) => timeline).values()].map((segments) => {
    const isTimelineEnd = (index: number) =>
      segments
        .slice(index, index + UNWRITTEN_FILES_AT_END)
        .every((each) => isUnwritten(walDirectory, each, sizes));
    let from = segments.findLastIndex(({ startLsn }) => startLsn <= checkpointLsn) + 1;
    let end = segments.length;
    while (from < end) {
      const middle = Math.floor((from + end) / 2);
      if (isTimelineEnd(middle)) end = middle;
      else from = middle + 1;
    }
    return {
      begun: segments.slice(0, end + UNWRITTEN_FILES_AT_END),
      spare: segments.slice(end + UNWRITTEN_FILES_AT_END),
    };
  });
  return {
    begun: timelines
      .flatMap(({ begun: reached }) => reached)
      .sort((one, other) => other.startLsn - one.startLsn || other.timeline - one.timeline),
    spare: timelines.flatMap(({ spare }) => spare),
  };
}

/**
 * Checks whether a file holds no WAL that belongs to its name. A file that has vanished is taken as written,
 * because a checkpoint removes the oldest files.
 */
export function isUnwritten(
  walDirectory: string,
  segment: WalSegment,
  { segmentBytes, pageBytes }: WalSizes,
): boolean {
  // The second and the last page are checked too, in case the first page is damaged.
  const offsets = [0, pageBytes, segmentBytes - pageBytes];
  const isWritten = withFileIfExists(join(walDirectory, segment.name), (file) =>
    offsets.some((offset) => isPageWritten(walDirectory, file, offset, segment)),
  );
  return isWritten === false;
}

function isPageWritten(walDirectory: string, file: number, offset: number, segment: WalSegment): boolean {
  return (
    hasPageAt(file, offset, segment.startLsn) && !isFromParentTimeline(walDirectory, file, offset, segment)
  );
}

/**
 * Hashes the first `bytes` of the page at `lsn`, in every file that has this page. Several timelines may have
 * a page at the same LSN.
 */
export function hashWalPagesAt(
  walDirectory: string,
  lsn: Lsn,
  sizes: WalSizes,
  bytes = sizes.pageBytes,
): readonly WalPage[] {
  const offset = lsn % sizes.segmentBytes;
  const segments = segmentsIn(walDirectory, sizes).filter(({ startLsn }) => startLsn === lsn - offset);
  return segments.flatMap(({ name, startLsn }) => {
    const pages = withFileIfExists(join(walDirectory, name), (file) =>
      hasPageAt(file, offset, startLsn) ? [{ lsn, hash: hashOf(file, offset, bytes) }] : [],
    );
    return pages ?? [];
  });
}

/** Lists the segments in a directory, in no particular order. */
export function segmentsIn(walDirectory: string, { segmentBytes }: WalSizes) {
  const names = existsSync(walDirectory) ? readdirSync(walDirectory) : [];
  return names.flatMap((name) => parseWalSegment(name, segmentBytes) ?? []);
}

/**
 * Counts the pages of a segment that are at least partly written. It bisects, because pages are written in
 * order.
 */
export function countWrittenPages(
  walDirectory: string,
  file: number,
  segment: WalSegment,
  { segmentBytes, pageBytes }: WalSizes,
): number {
  if (!isPageWritten(walDirectory, file, 0, segment)) return 0;
  let writtenPages = 1;
  let tooManyPages = segmentBytes / pageBytes + 1;
  while (writtenPages + 1 < tooManyPages) {
    const middle = Math.floor((writtenPages + tooManyPages) / 2);
    if (isPageWritten(walDirectory, file, (middle - 1) * pageBytes, segment)) writtenPages = middle;
    else tooManyPages = middle;
  }
  return writtenPages;
}

/**
 * Checks whether a page is left over from the parent timeline. At a timeline switch, PostgreSQL recycles the
 * parent's later segments (`RemoveNonParentXlogFiles`). One of them can get the new timeline's name for the
 * same LSN, and then only the timeline in its page headers shows that the pages are old.
 */
function isFromParentTimeline(
  walDirectory: string,
  file: number,
  offset: number,
  { timeline, startLsn }: WalSegment,
): boolean {
  // `XLogPageHeaderData` begins with the magic number and the flags, followed by the timeline.
  const header = new Uint32Array(2);
  readSync(file, new Uint8Array(header.buffer), 0, header.byteLength, offset);
  if ((header[1] ?? 0) >= timeline) return false;
  const parent = ancestorsIn(walDirectory, timeline).at(-1);
  return parent !== undefined && startLsn + offset >= parent.endLsn;
}

function hashOf(file: number, offset: number, bytes: number): string {
  const page = Buffer.alloc(bytes);
  readSync(file, page, 0, bytes, offset);
  return hashOfWal(page);
}

/** Computes the hash that a `WalPage` holds. */
export function hashOfWal(bytes: Uint8Array): string {
  return createHash("sha256").update(bytes).digest("hex").slice(0, 32);
}
