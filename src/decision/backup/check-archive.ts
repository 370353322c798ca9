/**
 * The decisions of the archive check, which finds out what can be restored. They choose the file that is
 * fetched from the archive next, and derive the restorable period from the results.
 *
 * A period is restorable only if `restore_command` has returned every file that its recovery needs. Segments
 * are identified by their position on the current timeline history, because their names cannot be compared
 * across a restore.
 */

import type { MemberId, TimelineId } from "../../base/ids.ts";
import { isSameJson } from "../../base/json-hash.ts";
import type { Position } from "../../base/lsn.ts";
import { parseWalSegment } from "../../base/wal-names.ts";
import type { Backup } from "../../cluster/backup/backup.ts";
import type { ArchiveCheckProgress, NeededFile, TimedWalPosition } from "../../cluster/backup/checked-wal.ts";
import { isOnHistory } from "../../cluster/backup/histories.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import type { TimelineLineage } from "../../cluster/safety/epoch-state.ts";

/** A backup with its position on the current timeline history. */
export interface PositionedBackup {
  readonly name: string;
  readonly endedAtMs: number;
  /** The start of the segment in which the backup's recovery starts. */
  readonly start: Position;
  /** The LSN from which the backup's data is consistent. */
  readonly endLsn: number;
}

/** What the member that runs the archive check knows. */
export interface ArchiveCheckView {
  readonly checked: ArchiveCheckProgress;
  readonly history: TimelineLineage;
  readonly segmentBytes: number;
  /** The backups on the current timeline history, oldest first. */
  readonly backups: readonly PositionedBackup[];
  /**
   * The end of the archive's WAL, as the primary reports it. Null if the archive is not known to have WAL of
   * this history.
   */
  readonly end: Position | null;
}

/**
 * The last fetches of this process, with times by its monotonic clock. A field is null until there has been a
 * fetch of its kind.
 */
export interface LastFetches {
  /** The last fetch of the first file of the restorable period. */
  readonly first: { readonly lsn: number; readonly atMs: number } | null;
  /**
   * The last fetch of one of the other files of the restorable period, which are fetched again in rotation.
   */
  readonly other: { readonly file: NeededFile; readonly atMs: number } | null;
  readonly failedAtMs: number | null;
}

/**
 * The next file to fetch from the archive, and why. `lacking` means that the archive has not returned the
 * file yet. `first` (the first file of the restorable period) and `other` (any other file of that period)
 * were returned before, but may have vanished since.
 */
export interface ArchiveCheckStep {
  readonly file: NeededFile;
  readonly why: "lacking" | "first" | "other";
}

const REFETCH_INTERVAL_MS = 60_000;
const MISSING_FILE_RETRY_MS = 10_000;
/**
 * How long a newly archived segment may exist only in the page cache. By default, Linux starts to write a
 * file to disk after 30 to 35 seconds.
 */
const WRITEBACK_DELAY_MS = 60_000;

/**
 * Chooses the member that runs the check. A standby is preferred to the primary, and then the member with the
 * newest backup.
 * @returns null if no member can run the check.
 */
export function chooseChecker(statuses: readonly MemberStatus[]): MemberId | null {
  const candidates = statuses.flatMap(({ memberId, postgres: { kind }, archive }) => {
    const { newestBackupAtMs: atMs = null, isUnable = false } = archive?.check ?? {};
    const isRunning = kind === "standby" || kind === "primary";
    return atMs === null || isUnable || !isRunning
      ? []
      : [{ memberId, atMs, load: Number(kind === "primary") }];
  });
  candidates.sort((a, b) => a.load - b.load || b.atMs - a.atMs || (a.memberId < b.memberId ? -1 : 1));
  return candidates[0]?.memberId ?? null;
}

/**
 * Returns a backup's position on a timeline history, as a list of one element. The list is empty if the
 * backup belongs to another history, or cannot be recovered to the present.
 */
export function positionOnHistory(
  backup: Backup,
  history: TimelineLineage,
  segmentBytes: number,
): readonly PositionedBackup[] {
  const segment = parseWalSegment(backup.startWal, segmentBytes);
  if (segment === null || backup.lacksTablespace === true) return [];
  const start = { timeline: segment.timeline, lsn: segment.startLsn };
  const { name, endedAtMs, end = start } = backup;
  return isOnHistory(end, history)
    ? [{ name, endedAtMs, start, endLsn: Math.max(end.lsn, start.lsn + 1) }]
    : [];
}

/**
 * Returns the part of a check's record that remains valid for the given `restore_command` and timeline
 * history.
 */
export function stillValidCheckProgress(
  checked: ArchiveCheckProgress | null,
  commandMark: string,
  { history, segmentBytes }: Pick<ArchiveCheckView, "history" | "segmentBytes">,
): ArchiveCheckProgress {
  const { timeline, ancestors } = history;
  const noProgress = { ranges: [], youngFromLsn: 0, histories: [], reached: null, goal: null, missing: null };
  const emptyRecord = { count: checked?.count ?? 0, commandMark, timeline, ...noProgress };
  if (checked?.commandMark !== commandMark) return emptyRecord;
  if (checked.timeline === timeline) return checked;
  const ancestorIndex = ancestors.findIndex((each) => each.timeline === checked.timeline);
  if (ancestorIndex < 0) return emptyRecord;
  // The segment in which the new timeline branches off has a different name on that timeline, so it must be
  // fetched again.
  const branchSegmentLsn = Math.min(
    ...ancestors.slice(ancestorIndex).map(({ endLsn }) => endLsn - (endLsn % segmentBytes)),
  );
  const { ranges, histories, reached, missing } = checked;
  return {
    ...emptyRecord,
    ranges: withoutRange(ranges, branchSegmentLsn, Number.POSITIVE_INFINITY),
    youngFromLsn: Math.min(branchSegmentLsn, checked.youngFromLsn ?? branchSegmentLsn),
    histories,
    reached: reached !== null && reached.lsn <= branchSegmentLsn ? reached : null,
    missing:
      missing !== null && "lsn" in missing.file && missing.file.lsn >= branchSegmentLsn ? null : missing,
  };
}

/**
 * The LSN up to which the archive had returned segments at the time `sinceMs`, by the monotonic clock of this
 * process.
 */
export interface SegmentAgeing {
  readonly lsn: number;
  readonly sinceMs: number;
}

/**
 * Tracks which returned segments are old enough to be safely on disk. Segments age only while one process
 * watches them.
 *
 * An `archive_command` that does not sync loses its last files in a power failure, although the check has
 * seen them complete. So a member that takes over the check, as after a start or the loss of another member,
 * fetches the young segments once more.
 *
 * @param ageing null if this process is just taking over the check.
 */
export function ageSegments(
  checked: ArchiveCheckProgress,
  ageing: SegmentAgeing | null,
  nowMs: number,
): { readonly checked: ArchiveCheckProgress; readonly ageing: SegmentAgeing } {
  const returnedEndLsn = checked.ranges.at(-1)?.to ?? 0;
  const { youngFromLsn = returnedEndLsn } = checked;
  if (ageing === null) {
    const ranges = withoutRange(checked.ranges, youngFromLsn, Number.POSITIVE_INFINITY);
    // The current timeline's history file is fetched again too. It is archived just before the first segment
    // of its timeline, and costs next to nothing to fetch.
    const histories = checked.histories.filter((each) => each !== checked.timeline);
    return {
      checked: { ...checked, ranges, histories, youngFromLsn },
      ageing: { lsn: youngFromLsn, sinceMs: nowMs },
    };
  }
  const isWaiting = ageing.lsn > youngFromLsn && ageing.lsn <= returnedEndLsn;
  if (isWaiting && nowMs - ageing.sinceMs < WRITEBACK_DELAY_MS) return { checked, ageing };
  return {
    checked: isWaiting ? { ...checked, youngFromLsn: ageing.lsn } : checked,
    ageing: { lsn: returnedEndLsn, sinceMs: nowMs },
  };
}

/**
 * Returns the archive check's progress with the point that it has reached (`reached`) and the point that it
 * works towards (`goal`) advanced. `latest` is the end of the archive, or null if its time is unknown.
 */
export function withGoalAdvanced(
  view: ArchiveCheckView,
  latest: TimedWalPosition | null,
): ArchiveCheckProgress {
  const { checked, backups } = view;
  const newestBackupLsn = backups.at(-1)?.start.lsn ?? 0;
  let { reached } = checked;
  let goal: TimedWalPosition | null = null;
  for (const point of [checked.goal, latest]) {
    if (point === null || point.atMs < (reached?.atMs ?? 0) || point.lsn <= (reached?.lsn ?? 0)) continue;
    const hasGap =
      firstUnreturnedSegmentLsn(checked, Math.min(newestBackupLsn, point.lsn - view.segmentBytes)) <
      point.lsn;
    if (!hasGap) reached = point;
    // A goal that is not after the newest backup's start is replaced, because no earlier WAL is fetched while
    // that backup still lacks a file.
    goal = hasGap ? (goal !== null && goal.lsn > newestBackupLsn ? goal : point) : null;
  }
  return { ...checked, reached, goal };
}

/** Decides which file to fetch from the archive next. @returns null if no fetch is due. */
export function decideNextFetch(
  view: ArchiveCheckView,
  lastFetches: LastFetches,
  nowMs: number,
): ArchiveCheckStep | null {
  const isDue = (atMs: number | null | undefined, everyMs: number) => atMs == null || nowMs - atMs >= everyMs;
  const oldest = oldestRestorable(view);
  const firstLsn = oldest?.start.lsn;
  // The first file is fetched again regularly. It is the first to disappear when old WAL is removed, and it
  // also disappears when the archive is unavailable.
  if (
    firstLsn !== undefined &&
    (lastFetches.first?.lsn !== firstLsn || isDue(lastFetches.first.atMs, REFETCH_INTERVAL_MS))
  )
    return { file: { lsn: firstLsn }, why: "first" };
  const [file = null] = lackingFiles(view);
  if (
    file !== null &&
    (!isSameJson(file, view.checked.missing?.file) || isDue(lastFetches.failedAtMs, MISSING_FILE_RETRY_MS))
  )
    return { file, why: "lacking" };
  if (oldest === null || !isDue(lastFetches.other?.atMs, REFETCH_INTERVAL_MS)) return null;
  return {
    file: nextFileToRefetch(view, oldest, lastFetches.other?.file ?? { lsn: oldest.start.lsn }),
    why: "other",
  };
}

/** Returns the record after a file was fetched. `problem` is null if the archive returned the right file. */
export function withFetchResult(
  { checked, segmentBytes }: Pick<ArchiveCheckView, "checked" | "segmentBytes">,
  file: NeededFile,
  problem: { readonly member: string; readonly why: string } | null,
): ArchiveCheckProgress {
  const otherMissing = isSameJson(file, checked.missing?.file) ? null : checked.missing;
  const missing = problem === null ? otherMissing : { file, ...problem };
  if ("history" in file) {
    const others = checked.histories.filter((each) => each !== file.history);
    return { ...checked, missing, histories: problem === null ? [...others, file.history] : others };
  }
  const [from, to] = [file.lsn, file.lsn + segmentBytes];
  const others = withoutRange(checked.ranges, from, to);
  if (problem !== null) return { ...checked, missing, ranges: others };
  const mergedRange = {
    from: others.find((each) => each.to === from)?.from ?? from,
    to: others.find((each) => each.from === to)?.to ?? to,
  };
  const ranges = [...withoutRange(others, mergedRange.from, mergedRange.to), mergedRange].sort(
    (a, b) => a.from - b.from,
  );
  return { ...checked, missing, ranges };
}

/**
 * Returns the oldest backup from which every moment up to `reached` can be restored, or null if there is
 * none.
 */
export function oldestRestorable(view: ArchiveCheckView): PositionedBackup | null {
  const { checked, backups } = view;
  const { reached, missing } = checked;
  if (reached === null) return null;
  // The time of `reached` has whole seconds, so a file that follows the backup's last file may seem older
  // than the backup. On an idle server no further file would follow to correct that.
  const isBeforeReached = ({ endedAtMs, endLsn }: PositionedBackup) =>
    endedAtMs <= reached.atMs ||
    (endedAtMs < reached.atMs + 1_000 && endLsn <= reached.lsn - view.segmentBytes);
  const isRestorable = (backup: PositionedBackup) =>
    isBeforeReached(backup) &&
    backup.endLsn <= reached.lsn &&
    firstLackingFileOf(view, backup, reached) === null &&
    // A missing file matters even beyond `reached`, because a recovery ends at the first commit after its
    // target, and that commit may be in the missing file.
    (missing === null || !needsFile(backup, missing.file));
  return backups.find(isRestorable) ?? null;
}

/**
 * Lists the first file that each backup lacks, newest backup first. An older backup needs every file that a
 * newer one needs, so the first file of the list is fetched next.
 */
export function lackingFiles(view: ArchiveCheckView): readonly NeededFile[] {
  const end = archiveEndOf(view);
  return end === null
    ? []
    : view.backups.toReversed().flatMap((each) => firstLackingFileOf(view, each, end) ?? []);
}

/**
 * Lists the next `count` files that the backups lack, in the order in which single fetches would take them.
 * The list ends before the file that is known to be missing, because single fetches would not get past it.
 */
export function nextLackingFiles(view: ArchiveCheckView, count: number): readonly NeededFile[] {
  const [file] = count > 0 ? lackingFiles(view) : [];
  if (file === undefined || isSameJson(file, view.checked.missing?.file)) return [];
  return [file, ...nextLackingFiles({ ...view, checked: withFetchResult(view, file, null) }, count - 1)];
}

/** Counts the files that the backups need, and how many of them the archive has returned. */
export function progressOf(view: ArchiveCheckView): {
  readonly neededCount: number;
  readonly returnedCount: number;
} {
  const { checked, backups, segmentBytes } = view;
  const end = archiveEndOf(view);
  const [oldest] = backups.toSorted((a, b) => a.start.lsn - b.start.lsn);
  if (end === null || oldest === undefined) return { neededCount: 0, returnedCount: 0 };
  const bytesOf = ({ from, to }: Ranges[number]) =>
    Math.max(0, Math.min(to, end.lsn) - Math.max(from, oldest.start.lsn));
  const histories = neededHistoriesOf(view, oldest, end);
  const returnedBytes = checked.ranges.reduce((sum, range) => sum + bytesOf(range), 0);
  return {
    neededCount: histories.length + bytesOf({ from: 0, to: end.lsn }) / segmentBytes,
    returnedCount:
      histories.filter((each) => checked.histories.includes(each)).length + returnedBytes / segmentBytes,
  };
}

/**
 * Returns the timeline under whose name PostgreSQL searches for a segment. That is the newest timeline that
 * started before the segment's end.
 */
export function timelineOfSegment(
  { timeline, ancestors }: TimelineLineage,
  lsn: number,
  segmentBytes: number,
) {
  const parentIndex = ancestors.findLastIndex(({ endLsn }) => endLsn < lsn + segmentBytes);
  return ancestors[parentIndex + 1]?.timeline ?? timeline;
}

type Ranges = ArchiveCheckProgress["ranges"];

/**
 * Returns the end of the archive. The check's own progress is used if it is further, because a primary that
 * has just started knows less of the archive than was already checked.
 */
function archiveEndOf({ end, checked: { reached } }: ArchiveCheckView): Position | null {
  return (reached?.lsn ?? 0) > (end?.lsn ?? 0) ? reached : end;
}

function needsFile({ start }: PositionedBackup, file: NeededFile): boolean {
  return "lsn" in file ? file.lsn >= start.lsn : file.history > start.timeline;
}

/**
 * Lists the timelines whose history files a backup needs. The backup already contains the history file of its
 * own timeline.
 */
function neededHistoriesOf(
  { history }: ArchiveCheckView,
  backup: PositionedBackup,
  end: Position,
): readonly TimelineId[] {
  return [...history.ancestors, history]
    .map(({ timeline }) => timeline)
    .filter((timeline) => needsFile(backup, { history: timeline }) && timeline <= end.timeline);
}

function firstLackingFileOf(
  view: ArchiveCheckView,
  backup: PositionedBackup,
  end: Position,
): NeededFile | null {
  const history = neededHistoriesOf(view, backup, end).find((each) => !view.checked.histories.includes(each));
  if (history !== undefined) return { history };
  const lsn = firstUnreturnedSegmentLsn(view.checked, backup.start.lsn);
  return lsn < end.lsn ? { lsn } : null;
}

/** Returns the start of the first segment from `lsn` on that the archive has not returned. */
function firstUnreturnedSegmentLsn({ ranges }: ArchiveCheckProgress, lsn: number): number {
  return ranges.find(({ from, to }) => from <= lsn && lsn < to)?.to ?? lsn;
}

/**
 * Returns the file after `file` in an endless rotation through the segments that a backup needs, and then its
 * timeline history files.
 */
function nextFileToRefetch(view: ArchiveCheckView, backup: PositionedBackup, file: NeededFile): NeededFile {
  const { start } = backup;
  const end = view.checked.reached ?? start;
  const lsn = "lsn" in file ? Math.max(file.lsn + view.segmentBytes, start.lsn) : end.lsn;
  if (lsn < end.lsn) return { lsn };
  const history = neededHistoriesOf(view, backup, end).find((each) => "lsn" in file || each > file.history);
  return history === undefined ? { lsn: start.lsn } : { history };
}

function withoutRange(ranges: Ranges, from: number, to: number): Ranges {
  return ranges
    .flatMap((each) => [
      { from: each.from, to: Math.min(each.to, from) },
      { from: Math.max(each.from, to), to: each.to },
    ])
    .filter((each) => each.from < each.to);
}
