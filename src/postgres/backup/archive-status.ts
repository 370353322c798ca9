/**
 * Determines which WAL files the archive has, and reads and writes the archive status files in
 * `pg_wal/archive_status`. `NAME.done` means archived, and `NAME.ready` means that the file waits for
 * PostgreSQL's archiver. A standby creates `.done` for everything that it receives, so nobody would archive
 * the WAL that its lost primary had not archived yet.
 *
 * A WAL file without a status file is safe. PostgreSQL neither removes nor archives it, and creates `.ready`
 * for it when it would otherwise remove it.
 *
 * @see https://www.postgresql.org/docs/current/continuous-archiving.html
 */
import { existsSync, readdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import { timelineOfWal } from "../../cluster/backup/archive.ts";
import type { Ancestor } from "../../cluster/failover/timelines.ts";
import { syncDirectory } from "../../disk/durable-file.ts";
import { touchDataFile } from "../data-files.ts";
import { parseWalSegment, segmentName } from "../wal/wal-segments.ts";

/** The suffix of a WAL file's archive status file, or null if it has no status file. */
export type ArchiveMark = "done" | "ready" | null;

/** A server's timeline history, and what is known of its archive. */
export interface ArchivedHistory {
  readonly timeline: TimelineId;
  readonly ancestors: readonly Ancestor[];
  readonly segmentBytes: number;
  /** The archive has this WAL file and all files before it. Null if no file is known to be in the archive. */
  readonly lastWal: string | null;
  /** The ancestors of the timeline of `lastWal`, as in `NotedArchive`. */
  readonly lastAncestors?: readonly Ancestor[];
}

/**
 * Lists the files in `names` that belong to the server's history, and are not known to be in the archive. The
 * result relies on PostgreSQL archiving files in the order of their names, with timeline history files first.
 */
export function unarchivedAmong(names: readonly string[], history: ArchivedHistory): readonly string[] {
  const { lastWal, timeline, ancestors, segmentBytes } = history;
  const lastTimeline = lastWal === null ? 0 : Number.parseInt(lastWal.slice(0, 8), 16);
  const endOf = new Map(ancestors.map((ancestor) => [ancestor.timeline, ancestor.endLsn]));
  const isOfHistory = (each: TimelineId) => each === timeline || endOf.has(each);
  return names
    .filter((name) => {
      const begun = /^([0-9A-F]{8})\.history$/.exec(name)?.[1];
      if (begun !== undefined) {
        const id = Number.parseInt(begun, 16) as TimelineId;
        return id > lastTimeline && isOfHistory(id);
      }
      const segment = name.length === SEGMENT_NAME_LENGTH ? parseWalSegment(name, segmentBytes) : null;
      if (segment === null || !isOfHistory(segment.timeline)) return false;
      const isLeftBefore = segment.startLsn + segmentBytes > (endOf.get(segment.timeline) ?? Infinity);
      return !isLeftBefore && (lastWal === null || name > lastWal);
    })
    .sort();
}

/**
 * Returns the name up to which the archive has the files of the server's history. That is `lastWal`, unless
 * its timeline was abandoned. In that case only the complete segments before the two histories diverge are
 * known to be archived.
 * @returns null if no file is known to be archived.
 */
export function vouchedWal(history: ArchivedHistory): string | null {
  const { lastWal, lastAncestors = [], timeline, ancestors, segmentBytes } = history;
  const own = [...ancestors, { timeline, endLsn: Infinity }];
  if (lastWal === null || own.some((each) => each.timeline === timelineOfWal(lastWal))) return lastWal;
  let vouched: string | null = null;
  for (const [at, theirs] of lastAncestors.entries()) {
    const ours = own[at];
    if (ours?.timeline !== theirs.timeline) break;
    const lsn = Math.max(0, Math.min(ours.endLsn, theirs.endLsn) - segmentBytes) as Lsn;
    vouched = segmentName(ours.timeline, lsn, segmentBytes);
    // After the histories diverge, the same number may mean different timelines.
    if (ours.endLsn !== theirs.endLsn) break;
  }
  return vouched;
}

/**
 * Lists the files in `names` that belong to the server's history and are not known to be archived, if the
 * timeline of `lastWal` was abandoned. Otherwise the list is empty.
 */
export function doubtedAmong(names: readonly string[], history: ArchivedHistory): readonly string[] {
  const lastWal = vouchedWal(history);
  return lastWal === history.lastWal ? [] : unarchivedAmong(names, { ...history, lastWal });
}

/**
 * Returns the first unarchived segment in `names` if it does not continue where the archive ends. The WAL in
 * between is then missing from the archive.
 * @returns null if there is no such gap.
 */
export function firstAfterGap(names: readonly string[], history: ArchivedHistory): string | null {
  const { lastWal, segmentBytes } = history;
  const last = lastWal === null ? null : parseWalSegment(lastWal, segmentBytes);
  const segments = unarchivedAmong(names, history).flatMap(
    (name) => parseWalSegment(name, segmentBytes) ?? [],
  );
  const first = segments.reduce<(typeof segments)[number] | null>(
    (least, each) => (least === null || each.startLsn < least.startLsn ? each : least),
    null,
  );
  if (last === null || first === null) return null;
  // A lost primary may have archived WAL beyond the point where this history branches off its timeline.
  const leftAtLsn = history.ancestors.find(({ timeline }) => timeline === last.timeline)?.endLsn ?? Infinity;
  return first.startLsn > Math.min(last.startLsn + segmentBytes, leftAtLsn) ? first.name : null;
}

/** The length of a segment's file name, without the suffix `.partial`. */
const SEGMENT_NAME_LENGTH = 24;

/** Returns the archive status of every WAL file that has a status file. */
export function readArchiveMarks(walDirectory: string): ReadonlyMap<string, ArchiveMark> {
  const marks = new Map<string, ArchiveMark>();
  const directory = join(walDirectory, STATUS_DIRECTORY);
  for (const name of existsSync(directory) ? readdirSync(directory) : []) {
    const [, file, mark] = /^(.+)\.(ready|done)$/.exec(name) ?? [];
    if (file !== undefined && marks.get(file) !== "done") marks.set(file, mark as ArchiveMark);
  }
  return marks;
}

/**
 * Sets a WAL file's archive status, or removes its status file if the status is null. PostgreSQL may change
 * the status at the same time, and the file then ends up with one of the two.
 */
export function setArchiveMark(walDirectory: string, name: string, mark: ArchiveMark): void {
  const pathOf = (each: string) => join(walDirectory, STATUS_DIRECTORY, `${name}.${each}`);
  const other = mark === "done" ? "ready" : "done";
  if (mark === null) {
    for (const each of ["ready", "done"]) rmSync(pathOf(each), { force: true });
    return;
  }
  if (existsSync(pathOf(other))) renameSync(pathOf(other), pathOf(mark));
  else touchDataFile(pathOf(mark));
}

/** Syncs the directory of archive status files, so that changes to them survive a power failure. */
export function syncArchiveMarks(walDirectory: string): void {
  syncDirectory(join(walDirectory, STATUS_DIRECTORY));
}

const STATUS_DIRECTORY = "archive_status";
