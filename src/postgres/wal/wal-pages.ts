/** What the pages of the WAL show without a server: where it ends, and of which history it is. */
import { createHash } from "node:crypto";
import { closeSync, existsSync, readdirSync, readSync } from "node:fs";
import { join } from "node:path";
import type { Lsn } from "../../base/lsn.ts";
import type { WalPage } from "../../cluster/failover/noted-data.ts";
import { ancestorsIn } from "./timeline-history.ts";
import { hasPageAt, openIfThere, parseWalSegment, type WalForm, type WalSegment } from "./wal-segments.ts";

/** The newest page that will not change, with its file. Null: there is none. */
export function newestWalPage(
  walDirectory: string,
  form: WalForm,
  checkpointLsn: Lsn,
): { readonly page: WalPage; readonly file: string } | null {
  // The last one that was written may be written further.
  return inNewestSegment(walDirectory, form, checkpointLsn, 2, ({ path, file, startLsn, written }) => {
    const at = (written - 2) * form.pageBytes;
    return { page: { lsn: (startLsn + at) as Lsn, hash: hashOf(file, at, form.pageBytes) }, file: path };
  });
}

/** The files of which PostgreSQL writes one next, unless it makes a new one: the last that it wrote, and the first few that it has not. */
export function nextWalFiles(walDirectory: string, form: WalForm, checkpointLsn: Lsn): readonly string[] {
  const { begun } = sortWal(walDirectory, form, checkpointLsn);
  const timeline = Math.max(...begun.map((segment) => segment.timeline));
  // A standby may still be on an earlier timeline than its newest file.
  const last = [begun, begun.filter((segment) => segment.timeline === timeline)].flatMap((segments) => {
    const written = segments.findIndex((segment) => !isUnwritten(walDirectory, segment, form));
    return written === -1 ? segments : segments.slice(0, written + 1);
  });
  return [...new Set(last.map(({ name }) => join(walDirectory, name)))];
}

/** The end of the last page that was begun, on any timeline. Null: there is none. */
export function endOfWalPages(walDirectory: string, form: WalForm, checkpointLsn: Lsn): Lsn | null {
  return inNewestSegment(
    walDirectory,
    form,
    checkpointLsn,
    1,
    ({ startLsn, written }) => (startLsn + written * form.pageBytes) as Lsn,
  );
}

function inNewestSegment<T>(
  walDirectory: string,
  form: WalForm,
  checkpointLsn: Lsn,
  writtenMin: number,
  read: (segment: { path: string; file: number; startLsn: Lsn; written: number }) => T,
): T | null {
  for (const segment of sortWal(walDirectory, form, checkpointLsn).begun) {
    const { name, startLsn } = segment;
    const path = join(walDirectory, name);
    const file = openIfThere(path);
    if (file === null) continue;
    try {
      const written = countWritten(walDirectory, file, segment, form);
      if (written >= writtenMin) return read({ path, file, startLsn, written });
    } finally {
      closeSync(file);
    }
  }
  return null;
}

/** The segments of a directory, by whether PostgreSQL has come to them. */
export interface SortedWal {
  /** The newest first. The first few of each timeline may be unwritten. */
  readonly begun: readonly WalSegment[];
  /** Recycled files that wait for their turn, well beyond the end of their timeline. */
  readonly spare: readonly WalSegment[];
}

/** So many unwritten files in a row are the end of a timeline. Fewer may be damaged files, with WAL after them. */
const UNWRITTEN_AT_END = 3;

/**
 * Opens a few dozen files, also of thousands: PostgreSQL writes the segments of a timeline in their order.
 *
 * @param checkpointLsn of the control file. Files before it are never taken for the end: PostgreSQL runs on when somebody has emptied
 *   them, or when they are left from an earlier copy of the data.
 */
export function sortWal(walDirectory: string, form: WalForm, checkpointLsn: Lsn): SortedWal {
  const all = segmentsIn(walDirectory, form).sort((one, other) => one.startLsn - other.startLsn);
  const timelines = [...Map.groupBy(all, ({ timeline }) => timeline).values()].map((segments) => {
    const isEnd = (at: number) =>
      segments.slice(at, at + UNWRITTEN_AT_END).every((each) => isUnwritten(walDirectory, each, form));
    let from = segments.findLastIndex(({ startLsn }) => startLsn <= checkpointLsn) + 1;
    let end = segments.length;
    while (from < end) {
      const middle = Math.floor((from + end) / 2);
      if (isEnd(middle)) end = middle;
      else from = middle + 1;
    }
    return {
      begun: segments.slice(0, end + UNWRITTEN_AT_END),
      spare: segments.slice(end + UNWRITTEN_AT_END),
    };
  });
  return {
    begun: timelines
      .flatMap(({ begun }) => begun)
      .sort((one, other) => other.startLsn - one.startLsn || other.timeline - one.timeline),
    spare: timelines.flatMap(({ spare }) => spare),
  };
}

/** Whether the file holds no WAL of its position. A file that is gone was written: a checkpoint removes the oldest. */
export function isUnwritten(
  walDirectory: string,
  segment: WalSegment,
  { segmentBytes, pageBytes }: WalForm,
): boolean {
  const file = openIfThere(join(walDirectory, segment.name));
  if (file === null) return false;
  try {
    // The other two pages speak for a file whose first is damaged.
    return ![0, pageBytes, segmentBytes - pageBytes].some((at) => isWritten(walDirectory, file, at, segment));
  } finally {
    closeSync(file);
  }
}

function isWritten(walDirectory: string, file: number, at: number, segment: WalSegment): boolean {
  return hasPageAt(file, at, segment.startLsn) && !isAbandoned(walDirectory, file, at, segment);
}

/** What each file has in the first `bytes` of a page. Several timelines may have it. */
export function walPagesAt(
  walDirectory: string,
  lsn: Lsn,
  form: WalForm,
  bytes = form.pageBytes,
): readonly WalPage[] {
  const at = lsn % form.segmentBytes;
  const segments = segmentsIn(walDirectory, form).filter(({ startLsn }) => startLsn === lsn - at);
  return segments.flatMap(({ name, startLsn }) => {
    const file = openIfThere(join(walDirectory, name));
    if (file === null) return [];
    try {
      return hasPageAt(file, at, startLsn) ? [{ lsn, hash: hashOf(file, at, bytes) }] : [];
    } finally {
      closeSync(file);
    }
  });
}

/** In no order. */
export function segmentsIn(walDirectory: string, { segmentBytes }: WalForm) {
  const names = existsSync(walDirectory) ? readdirSync(walDirectory) : [];
  return names.flatMap((name) => parseWalSegment(name, segmentBytes) ?? []);
}

/** How many pages of a segment have been begun. They are written in their order. */
export function countWritten(
  walDirectory: string,
  file: number,
  segment: WalSegment,
  { segmentBytes, pageBytes }: WalForm,
): number {
  if (!isWritten(walDirectory, file, 0, segment)) return 0;
  let written = 1;
  let unwritten = segmentBytes / pageBytes + 1;
  while (written + 1 < unwritten) {
    const middle = Math.floor((written + unwritten) / 2);
    if (isWritten(walDirectory, file, (middle - 1) * pageBytes, segment)) written = middle;
    else unwritten = middle;
  }
  return written;
}

/**
 * At a change of timeline, PostgreSQL uses the parent's later segments again. One of them can get the name of its own position, and then
 * only the timeline in its pages shows that they are old (`RemoveNonParentXlogFiles`).
 */
function isAbandoned(
  walDirectory: string,
  file: number,
  at: number,
  { timeline, startLsn }: WalSegment,
): boolean {
  // XLogPageHeaderData: magic and flags, then the timeline.
  const header = new Uint32Array(2);
  readSync(file, new Uint8Array(header.buffer), 0, header.byteLength, at);
  if ((header[1] ?? 0) >= timeline) return false;
  const parent = ancestorsIn(walDirectory, timeline).at(-1);
  return parent !== undefined && startLsn + at >= parent.endLsn;
}

function hashOf(file: number, at: number, bytes: number): string {
  const page = Buffer.alloc(bytes);
  readSync(file, page, 0, bytes, at);
  return hashOfWal(page);
}

/** As in `WalPage`. */
export function hashOfWal(bytes: Uint8Array): string {
  return createHash("sha256").update(bytes).digest("hex").slice(0, 32);
}
