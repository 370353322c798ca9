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
import type { Ancestor } from "../../cluster/safety/timelines.ts";
import { syncDirectory } from "../../disk/durable-file.ts";
import { touchDataFile } from "../data-files.ts";
import { parseWalSegment, segmentName } from "../wal/wal-segments.ts";

/** The suffix of a WAL file's archive status file, or null if it has no status file. */
export type WalArchiveStatus = "done" | "ready" | null;

/** A server's timeline history, and what is known of its archive. */
export interface ArchivedHistory {
  readonly timeline: TimelineId;
  readonly ancestors: readonly Ancestor[];
  readonly segmentBytes: number;
  /** The archive has this WAL file and all files before it. Null if no file is known to be in the archive. */
  readonly lastWal: string | null;
  /** The ancestors of the timeline of `lastWal`, as in `RecordedArchive`. */
  readonly lastAncestors?: readonly Ancestor[];
}

/**
 * Lists the files in `names` that belong to the server's history, and are not known to be in the archive. The
 * result relies on PostgreSQL archiving files in the order of their names, with timeline history files first.
 */
export function unarchivedAmong(names: readonly string[], history: ArchivedHistory): readonly string[] {
  const { lastWal, timeline, ancestors, segmentBytes } = history;
  const lastTimeline = lastWal === null ? 0 : Number.parseInt(lastWal.slice(0, 8), 16);
  const endLsnByTimeline = new Map(ancestors.map((ancestor) => [ancestor.timeline, ancestor.endLsn]));
  const isInHistory = (each: TimelineId) => each === timeline || endLsnByTimeline.has(each);
  return names
    .filter((name) => {
      const historyDigits = /^([0-9A-F]{8})\.history$/.exec(name)?.[1];
      if (historyDigits !== undefined) {
        const id = Number.parseInt(historyDigits, 16) as TimelineId;
        return id > lastTimeline && isInHistory(id);
      }
      const segment = name.length === SEGMENT_NAME_LENGTH ? parseWalSegment(name, segmentBytes) : null;
      if (segment === null || !isInHistory(segment.timeline)) return false;
      const isCutByTimelineSwitch =
        segment.startLsn + segmentBytes > (endLsnByTimeline.get(segment.timeline) ?? Infinity);
      return !isCutByTimelineSwitch && (lastWal === null || name > lastWal);
    })
    .sort();
}

/**
 * Returns the name up to which the archive has the files of the server's history. That is `lastWal`, unless
 * its timeline was abandoned. In that case only the complete segments before the two histories diverge are
 * known to be archived.
 * @returns null if no file is known to be archived.
 */
export function lastWalOnHistory(history: ArchivedHistory): string | null {
  const { lastWal, lastAncestors = [], timeline, ancestors, segmentBytes } = history;
  const serverHistory = [...ancestors, { timeline, endLsn: Infinity }];
  if (lastWal === null || serverHistory.some((each) => each.timeline === timelineOfWal(lastWal)))
    return lastWal;
  let lastShared: string | null = null;
  for (const [index, archiveAncestor] of lastAncestors.entries()) {
    const serverAncestor = serverHistory[index];
    if (serverAncestor?.timeline !== archiveAncestor.timeline) break;
    const lsn = Math.max(0, Math.min(serverAncestor.endLsn, archiveAncestor.endLsn) - segmentBytes) as Lsn;
    lastShared = segmentName(serverAncestor.timeline, lsn, segmentBytes);
    // After the histories diverge, the same number may mean different timelines.
    if (serverAncestor.endLsn !== archiveAncestor.endLsn) break;
  }
  return lastShared;
}

/**
 * Lists the files in `names` that belong to the server's history and are not known to be archived, if the
 * timeline of `lastWal` was abandoned. Otherwise the list is empty.
 */
export function unarchivedAfterAbandonedTimeline(
  names: readonly string[],
  history: ArchivedHistory,
): readonly string[] {
  const lastWal = lastWalOnHistory(history);
  return lastWal === history.lastWal ? [] : unarchivedAmong(names, { ...history, lastWal });
}

/**
 * Returns the first unarchived segment in `names` if it does not continue where the archive ends. The WAL in
 * between is then missing from the archive.
 * @returns null if there is no such gap.
 */
export function firstSegmentAfterArchiveGap(
  names: readonly string[],
  history: ArchivedHistory,
): string | null {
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
  const branchLsn = history.ancestors.find(({ timeline }) => timeline === last.timeline)?.endLsn ?? Infinity;
  return first.startLsn > Math.min(last.startLsn + segmentBytes, branchLsn) ? first.name : null;
}

/** The length of a segment's file name, without the suffix `.partial`. */
const SEGMENT_NAME_LENGTH = 24;

/** Returns the archive status of every WAL file that has a status file. */
export function readArchiveStatusFiles(walDirectory: string): ReadonlyMap<string, WalArchiveStatus> {
  const statuses = new Map<string, WalArchiveStatus>();
  const directory = join(walDirectory, STATUS_DIRECTORY);
  for (const name of existsSync(directory) ? readdirSync(directory) : []) {
    const [, file, status] = /^(.+)\.(ready|done)$/.exec(name) ?? [];
    if (file !== undefined && statuses.get(file) !== "done") statuses.set(file, status as WalArchiveStatus);
  }
  return statuses;
}

/**
 * Sets a WAL file's archive status, or removes its status file if the status is null. PostgreSQL may change
 * the status at the same time, and the file then ends up with one of the two.
 */
export function setArchiveStatusFile(walDirectory: string, name: string, status: WalArchiveStatus): void {
  const pathOf = (each: string) => join(walDirectory, STATUS_DIRECTORY, `${name}.${each}`);
  const oppositeStatus = status === "done" ? "ready" : "done";
  if (status === null) {
    for (const each of ["ready", "done"]) rmSync(pathOf(each), { force: true });
    return;
  }
  if (existsSync(pathOf(oppositeStatus))) renameSync(pathOf(oppositeStatus), pathOf(status));
  else touchDataFile(pathOf(status));
}

/** Syncs the directory of archive status files, so that changes to them survive a power failure. */
export function syncArchiveStatusFiles(walDirectory: string): void {
  syncDirectory(join(walDirectory, STATUS_DIRECTORY));
}

const STATUS_DIRECTORY = "archive_status";
