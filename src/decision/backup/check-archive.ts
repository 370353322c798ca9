/**
 * Which file is fetched from the archive next, to know what can be restored, and what the answers add up to. Segments are positions on the
 * present history here: their names cannot be compared across a restore.
 */

import type { MemberId, TimelineId } from "../../base/ids.ts";
import { isSameJson } from "../../base/json-hash.ts";
import type { Position } from "../../base/lsn.ts";
import { parseWalSegment } from "../../base/wal-names.ts";
import type { Backup } from "../../cluster/backup/backup.ts";
import type { CheckedWal, NeededFile, WalMark } from "../../cluster/backup/checked-wal.ts";
import { isOnHistory } from "../../cluster/backup/histories.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import type { Lineage } from "../../cluster/state.ts";

/** A backup on the present history. */
export interface PlacedBackup {
  readonly name: string;
  readonly endedAtMs: number;
  /** The beginning of the segment in which its recovery begins. */
  readonly start: Position;
  /** Its data is consistent from here on. */
  readonly endLsn: number;
}

/** What the member that checks knows. */
export interface CheckView {
  readonly checked: CheckedWal;
  readonly history: Lineage;
  readonly segmentBytes: number;
  /** Oldest first. */
  readonly backups: readonly PlacedBackup[];
  /** Where the archive's WAL ends, by the primary's word. Null: it has none of this history, as far as is known. */
  readonly end: Position | null;
}

/** What this process has fetched, by its monotonic clock. Null: nothing of that kind yet. */
export interface Looks {
  /** The first file of what can be restored. */
  readonly first: { readonly lsn: number; readonly atMs: number } | null;
  /** One of the others, each in its turn. */
  readonly other: { readonly file: NeededFile; readonly atMs: number } | null;
  readonly failedAtMs: number | null;
}

/** `lacking`: it was not returned yet. Otherwise it was, and may have vanished since. */
export interface CheckStep {
  readonly file: NeededFile;
  readonly why: "lacking" | "first" | "other";
}

const AGAIN_MS = 60_000;
const RETRY_MS = 10_000;
/** Linux begins to write a file to its disk after 30 to 35 seconds, unless it is told otherwise. */
const YOUNG_MS = 60_000;

/** The member that checks: a standby before the primary, then the one with the newest backup. Null: none can. */
export function chooseChecker(statuses: readonly MemberStatus[]): MemberId | null {
  const able = statuses.flatMap(({ memberId, postgres: { kind }, archive }) => {
    const { newestBackupAtMs: atMs = null, isUnable = false } = archive?.check ?? {};
    const runs = kind === "standby" || kind === "primary";
    return atMs === null || isUnable || !runs ? [] : [{ memberId, atMs, load: Number(kind === "primary") }];
  });
  able.sort((a, b) => a.load - b.load || b.atMs - a.atMs || (a.memberId < b.memberId ? -1 : 1));
  return able[0]?.memberId ?? null;
}

/** None if it is of another history, or cannot be recovered to the present. */
export function place(backup: Backup, history: Lineage, segmentBytes: number): readonly PlacedBackup[] {
  const segment = parseWalSegment(backup.startWal, segmentBytes);
  if (segment === null || backup.lacksTablespace === true) return [];
  const start = { timeline: segment.timeline, lsn: segment.startLsn };
  const { name, endedAtMs, end = start } = backup;
  return isOnHistory(end, history)
    ? [{ name, endedAtMs, start, endLsn: Math.max(end.lsn, start.lsn + 1) }]
    : [];
}

/** What still holds of a record with this command and on this history. */
export function carriedOver(
  checked: CheckedWal | null,
  commandMark: string,
  { history, segmentBytes }: Pick<CheckView, "history" | "segmentBytes">,
): CheckedWal {
  const { timeline, ancestors } = history;
  const none = { ranges: [], youngFromLsn: 0, histories: [], reached: null, goal: null, missing: null };
  const empty = { count: checked?.count ?? 0, commandMark, timeline, ...none };
  if (checked?.commandMark !== commandMark) return empty;
  if (checked.timeline === timeline) return checked;
  const at = ancestors.findIndex((each) => each.timeline === checked.timeline);
  if (at < 0) return empty;
  // The segment of the fork has another name on the new timeline.
  const fork = Math.min(...ancestors.slice(at).map(({ endLsn }) => endLsn - (endLsn % segmentBytes)));
  const { ranges, histories, reached, missing } = checked;
  return {
    ...empty,
    ranges: without(ranges, fork, Number.POSITIVE_INFINITY),
    youngFromLsn: Math.min(fork, checked.youngFromLsn ?? fork),
    histories,
    reached: reached !== null && reached.lsn <= fork ? reached : null,
    missing: missing !== null && "lsn" in missing.file && missing.file.lsn >= fork ? null : missing,
  };
}

/** Where the returned segments ended at a moment of this process. */
export interface Ageing {
  readonly lsn: number;
  readonly sinceMs: number;
}

/**
 * An `archive_command` that does not sync loses its last files in a power cut, and the check has seen them whole. So a member that takes up
 * the work, as after a start or another one's loss, fetches the young ones once more. Segments age while one process watches them.
 *
 * @param ageing null: this process takes up the work.
 */
export function aged(
  checked: CheckedWal,
  ageing: Ageing | null,
  nowMs: number,
): { readonly checked: CheckedWal; readonly ageing: Ageing } {
  const top = checked.ranges.at(-1)?.to ?? 0;
  const { youngFromLsn = top } = checked;
  if (ageing === null) {
    const ranges = without(checked.ranges, youngFromLsn, Number.POSITIVE_INFINITY);
    // A history file is archived just before the first segment of its timeline, and costs next to nothing.
    const histories = checked.histories.filter((each) => each !== checked.timeline);
    return {
      checked: { ...checked, ranges, histories, youngFromLsn },
      ageing: { lsn: youngFromLsn, sinceMs: nowMs },
    };
  }
  const isWaiting = ageing.lsn > youngFromLsn && ageing.lsn <= top;
  if (isWaiting && nowMs - ageing.sinceMs < YOUNG_MS) return { checked, ageing };
  return {
    checked: isWaiting ? { ...checked, youngFromLsn: ageing.lsn } : checked,
    ageing: { lsn: top, sinceMs: nowMs },
  };
}

/** The record with its marks moved on. `latest` is the archive's end, where its moment is known. */
export function withMarks(view: CheckView, latest: WalMark | null): CheckedWal {
  const { checked, backups } = view;
  const from = backups.at(-1)?.start.lsn ?? 0;
  let { reached } = checked;
  let goal: WalMark | null = null;
  for (const mark of [checked.goal, latest]) {
    if (mark === null || mark.atMs < (reached?.atMs ?? 0) || mark.lsn <= (reached?.lsn ?? 0)) continue;
    const lacks = firstGap(checked, Math.min(from, mark.lsn - view.segmentBytes)) < mark.lsn;
    if (!lacks) reached = mark;
    // Nobody fetches what lies before the newest backup while that one lacks something.
    goal = lacks ? (goal !== null && goal.lsn > from ? goal : mark) : null;
  }
  return { ...checked, reached, goal };
}

/** Null: there is nothing to fetch now. */
export function decideCheck(view: CheckView, looks: Looks, nowMs: number): CheckStep | null {
  const isDue = (atMs: number | null | undefined, everyMs: number) => atMs == null || nowMs - atMs >= everyMs;
  const oldest = oldestRestorable(view);
  const first = oldest?.start.lsn;
  // Retention removes the oldest files, and an archive that is away has none.
  if (first !== undefined && (looks.first?.lsn !== first || isDue(looks.first.atMs, AGAIN_MS)))
    return { file: { lsn: first }, why: "first" };
  const [file = null] = lackingFiles(view);
  if (file !== null && (!isSameJson(file, view.checked.missing?.file) || isDue(looks.failedAtMs, RETRY_MS)))
    return { file, why: "lacking" };
  if (oldest === null || !isDue(looks.other?.atMs, AGAIN_MS)) return null;
  return { file: following(view, oldest, looks.other?.file ?? { lsn: oldest.start.lsn }), why: "other" };
}

/** The record after a file was fetched. `problem` is null if it was the right one. */
export function afterCheck(
  { checked, segmentBytes }: Pick<CheckView, "checked" | "segmentBytes">,
  file: NeededFile,
  problem: { readonly member: string; readonly why: string } | null,
): CheckedWal {
  const other = isSameJson(file, checked.missing?.file) ? null : checked.missing;
  const missing = problem === null ? other : { file, ...problem };
  if ("history" in file) {
    const others = checked.histories.filter((each) => each !== file.history);
    return { ...checked, missing, histories: problem === null ? [...others, file.history] : others };
  }
  const [from, to] = [file.lsn, file.lsn + segmentBytes];
  const others = without(checked.ranges, from, to);
  if (problem !== null) return { ...checked, missing, ranges: others };
  const joined = {
    from: others.find((each) => each.to === from)?.from ?? from,
    to: others.find((each) => each.from === to)?.to ?? to,
  };
  const ranges = [...without(others, joined.from, joined.to), joined].sort((a, b) => a.from - b.from);
  return { ...checked, missing, ranges };
}

/** The oldest backup from which every moment up to the mark that was reached can be restored. Null: there is none. */
export function oldestRestorable(view: CheckView): PlacedBackup | null {
  const { checked, backups } = view;
  const { reached, missing } = checked;
  if (reached === null) return null;
  // Marks have whole seconds, so a file after the backup's last may seem older than the backup. On a quiet server no other follows.
  const isBeforeMark = ({ endedAtMs, endLsn }: PlacedBackup) =>
    endedAtMs <= reached.atMs ||
    (endedAtMs < reached.atMs + 1_000 && endLsn <= reached.lsn - view.segmentBytes);
  const isRestorable = (backup: PlacedBackup) =>
    isBeforeMark(backup) &&
    backup.endLsn <= reached.lsn &&
    lackingOf(view, backup, reached) === null &&
    // Also beyond the mark: recovery ends at the first commit after its target, which may be in that file.
    (missing === null || !needs(backup, missing.file));
  return backups.find(isRestorable) ?? null;
}

/** The first file that each backup lacks, newest backup first. An older one needs all that a newer one does, so the first of these is fetched next. */
export function lackingFiles(view: CheckView): readonly NeededFile[] {
  const end = endOf(view);
  return end === null ? [] : view.backups.toReversed().flatMap((each) => lackingOf(view, each, end) ?? []);
}

/** How many files all backups need, and how many of them were returned. */
export function progressOf(view: CheckView): {
  readonly neededCount: number;
  readonly returnedCount: number;
} {
  const { checked, backups, segmentBytes } = view;
  const end = endOf(view);
  const [oldest] = backups.toSorted((a, b) => a.start.lsn - b.start.lsn);
  if (end === null || oldest === undefined) return { neededCount: 0, returnedCount: 0 };
  const bytesOf = ({ from, to }: Ranges[number]) =>
    Math.max(0, Math.min(to, end.lsn) - Math.max(from, oldest.start.lsn));
  const histories = historiesOf(view, oldest, end);
  const returnedBytes = checked.ranges.reduce((sum, range) => sum + bytesOf(range), 0);
  return {
    neededCount: histories.length + bytesOf({ from: 0, to: end.lsn }) / segmentBytes,
    returnedCount:
      histories.filter((each) => checked.histories.includes(each)).length + returnedBytes / segmentBytes,
  };
}

/** The timeline under whose name PostgreSQL looks for a segment: the newest that began before its end. */
export function timelineOfSegment({ timeline, ancestors }: Lineage, lsn: number, segmentBytes: number) {
  const parent = ancestors.findLastIndex(({ endLsn }) => endLsn < lsn + segmentBytes);
  return ancestors[parent + 1]?.timeline ?? timeline;
}

type Ranges = CheckedWal["ranges"];

/** A primary that has just started knows less of the archive than was checked. */
function endOf({ end, checked: { reached } }: CheckView): Position | null {
  return (reached?.lsn ?? 0) > (end?.lsn ?? 0) ? reached : end;
}

function needs({ start }: PlacedBackup, file: NeededFile): boolean {
  return "lsn" in file ? file.lsn >= start.lsn : file.history > start.timeline;
}

/** A backup has the history of its own timeline. */
function historiesOf({ history }: CheckView, backup: PlacedBackup, end: Position): readonly TimelineId[] {
  return [...history.ancestors, history]
    .map(({ timeline }) => timeline)
    .filter((timeline) => needs(backup, { history: timeline }) && timeline <= end.timeline);
}

function lackingOf(view: CheckView, backup: PlacedBackup, end: Position): NeededFile | null {
  const history = historiesOf(view, backup, end).find((each) => !view.checked.histories.includes(each));
  if (history !== undefined) return { history };
  const lsn = firstGap(view.checked, backup.start.lsn);
  return lsn < end.lsn ? { lsn } : null;
}

/** The first segment from `lsn` on that was not returned. */
function firstGap({ ranges }: CheckedWal, lsn: number): number {
  return ranges.find(({ from, to }) => from <= lsn && lsn < to)?.to ?? lsn;
}

/** Round and round: the segments that a backup needs, then the histories. */
function following(view: CheckView, backup: PlacedBackup, file: NeededFile): NeededFile {
  const { start } = backup;
  const end = view.checked.reached ?? start;
  const lsn = "lsn" in file ? Math.max(file.lsn + view.segmentBytes, start.lsn) : end.lsn;
  if (lsn < end.lsn) return { lsn };
  const history = historiesOf(view, backup, end).find((each) => "lsn" in file || each > file.history);
  return history === undefined ? { lsn: start.lsn } : { history };
}

function without(ranges: Ranges, from: number, to: number): Ranges {
  return ranges
    .flatMap((each) => [
      { from: each.from, to: Math.min(each.to, from) },
      { from: Math.max(each.from, to), to: each.to },
    ])
    .filter((each) => each.from < each.to);
}
