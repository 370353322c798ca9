/**
 * Completes the segment in which a timeline began. It exists under two names: the parent timeline's, up to the fork, and the new
 * timeline's. A standby that follows a new primary receives the new file from its start, although it has replayed the old one long ago.
 * If that primary is lost before the new file is as complete as the old one, PostgreSQL finds no way back: at a start, and at the end
 * of a recovery, it reads only the newest timeline's file, and takes its end for the end of all WAL. Acknowledged WAL after that point
 * in the old file would be lost (F1). So the new file is completed from the old one, as PostgreSQL itself does when it begins a
 * timeline.
 *
 * @see https://www.postgresql.org/docs/current/continuous-archiving.html#BACKUP-TIMELINES
 */
import { closeSync, fsyncSync, readdirSync, readFileSync, readSync, writeSync } from "node:fs";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import { LSN_ZERO, type Lsn } from "../../base/lsn.ts";
import { type History, RecoveryPages } from "../wal/recovery-pages.ts";
import { firstRecordFrom, readChain, recordBefore } from "../wal/replay-end.ts";
import { parseTimelineHistory } from "../wal/timeline-history.ts";
import { hasPageAt, openIfThere, segmentName, type WalForm } from "../wal/wal-segments.ts";

/**
 * Completes such segments durably. Nobody may receive WAL meanwhile; a server may run.
 *
 * @param isStopped the machine may have lost the last received pages in any order, so every page is checked. For a running server the
 *   end is enough, because WAL arrives in order.
 * @returns the names of completed segments: usually none.
 */
export async function completeBegunSegments(
  walDirectory: string,
  form: WalForm,
  isStopped: boolean,
): Promise<readonly string[]> {
  const names = new Set(readdirSync(walDirectory));
  const completed: string[] = [];
  // History files are never removed, and there is one per failover. Only timelines with a segment here matter.
  const timelines = new Set([...names].flatMap((name) => SEGMENT.exec(name)?.[1] ?? []));
  // A parent's own segment may have to be completed first.
  for (const digits of [...timelines].toSorted()) {
    const history = `${digits}.history`;
    if (!names.has(history)) continue;
    const ancestors = parseTimelineHistory(readFileSync(join(walDirectory, history), "utf8"));
    const beganAt = ancestors.at(-1)?.endLsn ?? LSN_ZERO;
    const startLsn = (beganAt - (beganAt % form.segmentBytes)) as Lsn;
    const nameOf = (timeline: TimelineId) => segmentName(timeline, startLsn, form.segmentBytes);
    const own = { timeline: Number.parseInt(digits, 16) as TimelineId, ancestors };
    // If nothing was written on a timeline, a server that skipped it has no file of it.
    const left = ancestors.findLast(
      ({ timeline, endLsn }) => endLsn > startLsn && endLsn <= beganAt && names.has(nameOf(timeline)),
    );
    if (left === undefined || !names.has(nameOf(own.timeline))) continue;
    const parent = { timeline: left.timeline, ancestors: ancestors.slice(0, ancestors.indexOf(left)) };
    const segment = { walDirectory, form, startLsn, forkLsn: left.endLsn, own, parent };
    if (await complete(segment, isStopped)) completed.push(nameOf(own.timeline));
  }
  return completed;
}

const SEGMENT = /^([0-9A-F]{8})[0-9A-F]{16}$/;

interface BegunSegment {
  readonly walDirectory: string;
  readonly form: WalForm;
  readonly startLsn: Lsn;
  /** Up to here the two files should be the same. */
  readonly forkLsn: Lsn;
  readonly own: History;
  readonly parent: History;
}

/**
 * Either file may be the shorter one: the new one can come whole from the archive, while the parent's ends early, in zeros or in what a
 * recycled file held. So only the parent's whole records are copied, and only to where the new file's whole records have ended.
 */
async function complete(segment: BegunSegment, isStopped: boolean): Promise<boolean> {
  const { walDirectory, form, startLsn, forkLsn } = segment;
  const pathOf = ({ timeline }: History) =>
    join(walDirectory, segmentName(timeline, startLsn, form.segmentBytes));
  const pageOf = (at: number) => at - (at % form.pageBytes);
  const length = forkLsn - startLsn;
  const lastPageAt = pageOf(length - 1);
  const own = openIfThere(pathOf(segment.own), "r+");
  const parent = openIfThere(pathOf(segment.parent));
  try {
    if (own === null || parent === null) return false;
    if (!isStopped && firstDifference(own, parent, lastPageAt, length) === null) return false;
    const differsAt = firstDifference(own, parent, 0, length);
    if (differsAt === null) return false;
    for (let at = 0; at < length; at += form.pageBytes) if (!hasPageAt(parent, at, startLsn)) return false;
    const from = await endOfRecords(segment, segment.own, pageOf(differsAt));
    const to = await endOfRecords(segment, segment.parent, lastPageAt);
    if (from >= to) return false;
    // The end is written last, so that an interrupted copy is noticed and repeated.
    copy(parent, own, from, Math.min(lastPageAt, to));
    copy(parent, own, Math.max(from, lastPageAt), to);
    return true;
  } finally {
    for (const file of [own, parent]) if (file !== null) closeSync(file);
  }
}

/** How far a timeline's file has whole records, judged from the page at `pageAt` on. The offset lies between that page and the fork. */
async function endOfRecords(segment: BegunSegment, history: History, pageAt: number): Promise<number> {
  const { walDirectory, form, startLsn, forkLsn } = segment;
  await using pages = new RecoveryPages(walDirectory, history, form);
  const pageLsn = startLsn + pageAt;
  const first = (await recordBefore(pages, pageLsn)) ?? (await firstRecordFrom(pages, pageLsn));
  if (first === null) return pageAt;
  const endLsn = (await readChain(pages, first, ({ end }) => end < forkLsn)) ?? first;
  return Math.max(pageLsn, Math.min(endLsn, forkLsn)) - startLsn;
}

const CHUNK_BYTES = 2 ** 20;

/** The offset of the first byte in which two files differ. Null: they are the same. */
function firstDifference(a: number, b: number, from: number, to: number): number | null {
  for (let at = from; at < to; at += CHUNK_BYTES) {
    const end = Math.min(at + CHUNK_BYTES, to);
    const [one, other] = [readPart(a, at, end), readPart(b, at, end)];
    if (one.equals(other)) continue;
    const index = one.findIndex((byte, each) => byte !== other[each]);
    return at + (index === -1 ? one.length : index);
  }
  return null;
}

/** Durably. */
function copy(source: number, target: number, from: number, to: number): void {
  for (let at = from; at < to; at += CHUNK_BYTES) {
    const bytes = readPart(source, at, Math.min(at + CHUNK_BYTES, to));
    let written = 0;
    while (written < bytes.length)
      written += writeSync(target, bytes, written, bytes.length - written, at + written);
  }
  fsyncSync(target);
}

function readPart(file: number, from: number, to: number): Buffer {
  const bytes = Buffer.alloc(to - from);
  return bytes.subarray(0, readSync(file, bytes, 0, bytes.length, from));
}
