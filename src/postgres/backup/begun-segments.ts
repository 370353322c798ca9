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
import { parseTimelineHistory } from "../wal/timeline-history.ts";
import { hasPageAt, openIfThere, segmentName, type WalForm } from "../wal/wal-segments.ts";

/**
 * Completes such segments durably. Nobody may receive WAL meanwhile; a server may run.
 *
 * @param isStopped the machine may have lost the last received pages in any order, so every page is checked. For a running server the
 *   end is enough, because WAL arrives in order.
 * @returns the names of completed segments: usually none.
 */
export function completeBegunSegments(
  walDirectory: string,
  form: WalForm,
  isStopped: boolean,
): readonly string[] {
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
    const own = nameOf(Number.parseInt(digits, 16) as TimelineId);
    // If nothing was written on a timeline, a server that skipped it has no file of it.
    const parent = ancestors.findLast(
      ({ timeline, endLsn }) => endLsn > startLsn && endLsn <= beganAt && names.has(nameOf(timeline)),
    );
    if (parent === undefined || !names.has(own)) continue;
    const paths = { own: join(walDirectory, own), parent: join(walDirectory, nameOf(parent.timeline)) };
    if (complete(paths, startLsn, parent.endLsn, form, isStopped)) completed.push(own);
  }
  return completed;
}

const SEGMENT = /^([0-9A-F]{8})[0-9A-F]{16}$/;

interface Paths {
  readonly own: string;
  readonly parent: string;
}

function complete(paths: Paths, startLsn: Lsn, endLsn: Lsn, form: WalForm, isStopped: boolean): boolean {
  const length = endLsn - startLsn;
  const lastPageAt = length - 1 - ((length - 1) % form.pageBytes);
  const own = openIfThere(paths.own, "r+");
  const parent = openIfThere(paths.parent);
  try {
    if (own === null || parent === null) return false;
    if (isSame(own, parent, isStopped ? 0 : lastPageAt, length)) return false;
    for (let at = 0; at < length; at += form.pageBytes) if (!hasPageAt(parent, at, startLsn)) return false;
    if (endsEarlier(readPart(parent, lastPageAt, length), readPart(own, lastPageAt, length))) return false;
    // The end is written last, so that an interrupted copy is noticed and repeated.
    copy(parent, own, 0, lastPageAt);
    copy(parent, own, lastPageAt, length);
    return true;
  } finally {
    for (const file of [own, parent]) if (file !== null) closeSync(file);
  }
}

/** The parent's file may be the last one of a base backup: it ends with zeros, in the page that the other file has whole. */
function endsEarlier(parent: Buffer, own: Buffer): boolean {
  const end = parent.findLastIndex((byte) => byte !== 0) + 1;
  return own.subarray(0, end).equals(parent.subarray(0, end)) && !own.equals(parent);
}

const CHUNK_BYTES = 2 ** 20;

function isSame(a: number, b: number, from: number, to: number): boolean {
  for (let at = from; at < to; at += CHUNK_BYTES) {
    const end = Math.min(at + CHUNK_BYTES, to);
    if (!readPart(a, at, end).equals(readPart(b, at, end))) return false;
  }
  return true;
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
