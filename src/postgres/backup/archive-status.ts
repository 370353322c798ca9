/**
 * Which WAL files the archive has, as `pg_wal/archive_status` says it: `NAME.done`, or `NAME.ready` while the file waits for PostgreSQL's
 * archiver. A standby marks everything that it receives as done, so what its primary had not archived yet would be archived by nobody.
 *
 * A file without a mark is safe: PostgreSQL neither removes nor archives it, and marks it as ready once it would remove it.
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

export type ArchiveMark = "done" | "ready" | null;

/** The history of a server, and what is known of its archive. */
export interface ArchivedHistory {
  readonly timeline: TimelineId;
  readonly ancestors: readonly Ancestor[];
  readonly segmentBytes: number;
  /** The archive has this WAL file and all before it. Null: none is known to be there. */
  readonly lastWal: string | null;
  /** As in `NotedArchive`. */
  readonly lastAncestors?: readonly Ancestor[];
}

/**
 * The files in `names` that belong to this history, and are not known to be in the archive. PostgreSQL archives in the order of their
 * names, the histories of timelines first.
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
 * The name up to which the archive has the files of this history. That is `lastWal`, unless its timeline was given up: then it vouches only for
 * the whole segments before the two histories part. Null: for nothing, as far as is known.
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
    // From here on the same number may mean another timeline.
    if (ours.endLsn !== theirs.endLsn) break;
  }
  return vouched;
}

/** The files in `names` that belong to this history, and that `lastWal` does not vouch for because its timeline was given up. */
export function doubtedAmong(names: readonly string[], history: ArchivedHistory): readonly string[] {
  const lastWal = vouchedWal(history);
  return lastWal === history.lastWal ? [] : unarchivedAmong(names, { ...history, lastWal });
}

/**
 * The first WAL file of `names` if it does not go on where the archive ends: what was between them is lost to the archive. Null: there is no
 * such gap.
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
  // A lost primary may have archived beyond the point where this history left its timeline.
  const leftAtLsn = history.ancestors.find(({ timeline }) => timeline === last.timeline)?.endLsn ?? Infinity;
  return first.startLsn > Math.min(last.startLsn + segmentBytes, leftAtLsn) ? first.name : null;
}

/** Without that of a `.partial` file. */
const SEGMENT_NAME_LENGTH = 24;

/** The marks of all files that have one. */
export function readArchiveMarks(walDirectory: string): ReadonlyMap<string, ArchiveMark> {
  const marks = new Map<string, ArchiveMark>();
  const directory = join(walDirectory, STATUS_DIRECTORY);
  for (const name of existsSync(directory) ? readdirSync(directory) : []) {
    const [, file, mark] = /^(.+)\.(ready|done)$/.exec(name) ?? [];
    if (file !== undefined && marks.get(file) !== "done") marks.set(file, mark as ArchiveMark);
  }
  return marks;
}

/** Gives a file another mark. PostgreSQL may do so at the same time: then the file has one of both. */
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

/** What was marked survives a power failure. */
export function syncArchiveMarks(walDirectory: string): void {
  syncDirectory(join(walDirectory, STATUS_DIRECTORY));
}

const STATUS_DIRECTORY = "archive_status";
