/**
 * Checks that a recovery has reached the real end of the archive, when no member is left that knows where the
 * archive ends.
 *
 * `restore_command` cannot list files, so the archive is probed with the names of files that must not exist.
 * A failure of `restore_command` alone is never accepted as the end (invariant M11 in
 * `roadmap/0022-backups.md`).
 */
import type { TimelineId } from "../../base/ids.ts";
import { formatLsn, type Lsn } from "../../base/lsn.ts";
import { messageOf } from "../../base/message-of.ts";
import { historyFileName, timelineOfWal } from "../../cluster/backup/archive.ts";
import type { Ancestor } from "../../cluster/failover/timelines.ts";
import type { Lineage } from "../../cluster/state.ts";
import type { Miss } from "../../postgres/backup/fetch-from-archive.ts";
import { NUMBERS_SKIPPED_MAX } from "../../postgres/backup/taken-timelines.ts";
import { PLACEHOLDER, parseTimelineHistory } from "../../postgres/wal/timeline-history.ts";
import { parseWalSegment, segmentName } from "../../postgres/wal/wal-segments.ts";

export interface Archive {
  readonly segmentBytes: number;
  /** Returns the first part of a file as text, or how `restore_command` failed. */
  fetch(name: string): Promise<string | Miss>;
  /**
   * Lists the segments and history files as far as the backup tool can show them. Null if the tool cannot
   * list the archive.
   * @throws {Error} if the storage cannot be read.
   */
  readonly list: (() => Promise<readonly string[]>) | null;
}

const NEXT_FILES = 32;
const STEPS_AHEAD_MAX = 2 ** 16;
/**
 * How far before the end of the last segment replay may stop without suggesting damage. The last record of a
 * full segment usually continues in the next one.
 */
const CUT_RECORD_BYTES_MAX = 2 ** 20;
/**
 * A timeline number that no archive has. Requests for its files show how `restore_command` reports "not
 * found".
 */
export const NO_TIMELINE = 0x7fff_fff0 as TimelineId;
/** Higher exit codes come from the shell, or from `ssh` when it cannot connect. */
const EXIT_CODE_MAX = 125;

/**
 * Returns the distances, in segments after the last replayed one, at which the archive is probed: each of the
 * first `NEXT_FILES`, and then at growing intervals. Without a listing the probes are dense enough to detect
 * a gap if the archive continues after it for an eighth of the gap's length.
 */
function stepsAhead({ list }: Archive): readonly number[] {
  const steps: number[] = [];
  const growth = list === null ? 1 + 1 / 8 : 2;
  for (let step = 1; step <= STEPS_AHEAD_MAX; step = step < NEXT_FILES ? step + 1 : Math.floor(step * growth))
    steps.push(step);
  return steps;
}

/**
 * Returns the archive's timelines from `first` on, oldest first.
 * @param known a timeline number that the cluster is known to have used.
 */
export async function timelinesIn(
  archive: Archive,
  first: TimelineId,
  known: TimelineId,
): Promise<readonly Lineage[]> {
  const found: Lineage[] = [];
  let highest = Math.max(known, first);
  for (let timeline = first; ; timeline = (timeline + 1) as TimelineId) {
    if (timeline > highest + NUMBERS_SKIPPED_MAX) return found;
    const text = timeline === 1 ? null : await archive.fetch(historyFileName(timeline));
    if (typeof text === "string") highest = Math.max(highest, timeline);
    if (typeof text === "string" && text !== PLACEHOLDER && text !== "")
      found.push({ timeline, ancestors: parseTimelineHistory(text) });
    else if (timeline === first) found.push({ timeline, ancestors: [] });
  }
}

/**
 * Returns the ancestor timelines that continue in the archive beyond the point where this history branched
 * off, as happens after a restore. After a failover the old timeline ends at that point.
 */
export async function timelinesThatWentOn(
  archive: Archive,
  { ancestors }: Lineage,
  from: TimelineId,
): Promise<readonly Ancestor[]> {
  const found: Ancestor[] = [];
  for (const ancestor of ancestors.filter(({ timeline }) => timeline >= from)) {
    const wal = segmentName(ancestor.timeline, ancestor.endLsn, archive.segmentBytes);
    if (typeof (await archive.fetch(wal)) === "string") found.push(ancestor);
  }
  return found;
}

/** The highest WAL file that a recovery has restored, and the LSN at which replay ended. */
export interface Replayed {
  readonly highestWal: string | null;
  readonly endLsn: Lsn;
}

/** A reason to doubt that recovery has reached the end of the archive. */
export interface Doubt {
  readonly why: string;
  /** The output of `restore_command`, which may contain a secret key. */
  readonly said?: string;
  /** The file after the last replayed one, if the archive returns it now. */
  readonly lateWal?: string;
}

/**
 * `highest` is the highest timeline with a history file in the archive. `taken` is the highest number that
 * the cluster is known to have used.
 */
interface Timelines {
  readonly highest: TimelineId;
  readonly taken: TimelineId;
}

/** The name of a file that must not be in the archive, and the problem to report if it is. */
type Probe = readonly [name: string, why: string];

/**
 * Checks that replay ended at the end of the archive. PostgreSQL takes any missing, damaged or unreachable
 * file for the end. This check accepts the end only if the archive responds before and after the probes,
 * reports "not found" for each later file that is probed, and lists no later file.
 *
 * @returns null if replay ended at the end of the archive.
 */
export async function whyNotTheEnd(
  archive: Archive,
  history: Lineage,
  timelines: Timelines,
  { highestWal, endLsn }: Replayed,
): Promise<Doubt | null> {
  const { segmentBytes } = archive;
  const { highest } = timelines;
  const last = parseWalSegment(highestWal ?? "", segmentBytes);
  if (last === null) return { why: "restore_command returned no WAL" };
  const ended = `replay ended at ${formatLsn(endLsn)}`;
  const stepped = (steps: number) => (last.startLsn + steps * segmentBytes) as Lsn;
  // The segment in which a timeline starts has the new timeline's name.
  const nameAt = (lsn: Lsn) => {
    const { timeline } = history.ancestors.find((each) => lsn + segmentBytes <= each.endLsn) ?? history;
    return segmentName(timeline, lsn, segmentBytes);
  };
  if (stepped(1) - endLsn > Math.min(CUT_RECORD_BYTES_MAX, segmentBytes / 2))
    return { why: `${ended}, before the end of ${highestWal}: that file may be damaged` };
  const [next, nextTimeline] = [nameAt(stepped(1)), (highest + 1) as TimelineId];
  const late = (name: string): Probe => [
    name,
    `${ended}, but restore_command now returns ${name}: the command failed earlier, or a server is still archiving`,
  ];
  const gap = (lacking: string, name: string): Probe => [
    name,
    `the archive has a gap: it lacks ${lacking}, but has ${name}`,
  ];
  const probes = [
    ...stepsAhead(archive).map((steps) => (steps === 1 ? late(next) : gap(next, nameAt(stepped(steps))))),
    ...laterHistories(timelines).map(late),
    ...[0, 1, 2].map((steps) =>
      gap(historyFileName(nextTimeline), segmentName(nextTimeline, stepped(steps), segmentBytes)),
    ),
  ];
  const isUnread = (name: string) => {
    const lsn = parseWalSegment(name, segmentBytes)?.startLsn;
    return (
      timelineOfWal(name) > highest || (lsn !== undefined && lsn > last.startLsn && name === nameAt(lsn))
    );
  };
  const doubt =
    (await whyAway(archive, last.name)) ??
    (await whyNotAbsent(archive, probes)) ??
    (await whyListed(archive, isUnread, ended)) ??
    (await whyAway(archive, last.name));
  // If a server is still archiving, any of the checks may have found a new file. So the next segment is
  // requested once more.
  if (doubt !== null && typeof (await archive.fetch(next)) === "string")
    return { why: late(next)[1], lateWal: next };
  const beginLsn = (history.ancestors.at(-1)?.endLsn ?? 0) as Lsn;
  if (doubt !== null || endLsn >= beginLsn) return doubt;
  return {
    why: `${ended}, but timeline ${history.timeline} began at ${formatLsn(beginLsn)}: the archive lacks ${next}`,
  };
}

/**
 * Checks that the archive has no timeline above the highest known one, after a recovery that has reached its
 * target. A timeline that was overlooked may also contain the target, and its number is already taken.
 */
export async function whyMoreTimelines(archive: Archive, timelines: Timelines): Promise<Doubt | null> {
  const seen = `timeline ${timelines.highest} was assumed to be the newest`;
  const probes = laterHistories(timelines).map(
    (name): Probe => [name, `${seen}, but restore_command now returns ${name}`],
  );
  return (
    (await whyNotAbsent(archive, probes)) ??
    (await whyListed(archive, (name) => timelineOfWal(name) > timelines.highest, seen))
  );
}

/**
 * Returns the names of the history files above the highest known timeline. They are probed again, because the
 * archive may have been unavailable or the files unreadable during the search for timelines before the
 * replay.
 */
function laterHistories({ highest, taken }: Timelines): readonly string[] {
  return Array.from({ length: taken - highest + NUMBERS_SKIPPED_MAX }, (_, index) =>
    historyFileName((highest + 1 + index) as TimelineId),
  );
}

/**
 * Checks that the archive still returns a file that it has returned before. Storage that is not mounted
 * reports "not found" for every name.
 */
async function whyAway(archive: Archive, known: string): Promise<Doubt | null> {
  const answer = await archive.fetch(known);
  if (typeof answer === "string") return null;
  const why = `the archive cannot be read any more: restore_command has returned ${known}, and now ${endOf(answer)} for it`;
  return { why, said: answer.said };
}

async function whyNotAbsent(archive: Archive, probes: readonly Probe[]): Promise<Doubt | null> {
  const noSegment = await archive.fetch(segmentName(NO_TIMELINE, 0 as Lsn, archive.segmentBytes));
  const noHistory = await archive.fetch(historyFileName(NO_TIMELINE));
  for (const [name, why] of probes) {
    const answer = await archive.fetch(name);
    if (typeof answer === "string") return { why };
    if (!isNotFound(answer, name.endsWith(".history") ? noHistory : noSegment))
      return {
        why: `the archive may have ${name}, damaged or unreadable: restore_command ${endOf(answer)} for it, which differs from its result for a missing file`,
        said: answer.said,
      };
  }
  return null;
}

/**
 * Checks whether a failure of `restore_command` looks like `absent`, its result for a file that certainly
 * does not exist. Both the exit code and the output must match: `cp` has one exit code for all failures,
 * whereas pgBackRest exits with 1 only for "not found".
 */
export function isNotFound({ exitCode, said }: Miss, absent: string | Miss): boolean {
  if (typeof absent === "string" || exitCode === null || exitCode > EXIT_CODE_MAX) return false;
  return exitCode === absent.exitCode && shapeOf(said) === shapeOf(absent.said);
}

/**
 * Removes the words with digits, such as file names, times and ids, from a command's output. HTTP error
 * statuses are retained.
 */
function shapeOf(said: string): string {
  return said
    .split(/\s+/)
    .filter((word) => !/\d/.test(word) || /^\W*[45]\d\d\W*$/.test(word))
    .join(" ");
}

function endOf({ exitCode }: Miss): string {
  return exitCode === null ? "hangs or is killed" : `ends with exit code ${exitCode}`;
}

/**
 * Returns the newest segment in the archive's listing. Returns null if there is no segment or no listing, or
 * if the listing fails, which `whyListed` reports.
 */
export async function newestListed({ list, segmentBytes }: Archive): Promise<string | null> {
  const [listed] = await Promise.allSettled([list?.()]);
  const names = listed.status === "fulfilled" ? (listed.value ?? []) : [];
  return (
    names
      .filter((name) => parseWalSegment(name, segmentBytes) !== null)
      .sort()
      .at(-1) ?? null
  );
}

async function whyListed(
  archive: Archive,
  isUnread: (name: string) => boolean,
  ended: string,
): Promise<Doubt | null> {
  try {
    const unread = (await archive.list?.())?.filter(isUnread).sort().at(-1);
    return unread === undefined ? null : { why: `${ended}, but the archive's listing has ${unread}` };
  } catch (error) {
    return {
      why: `the archive cannot be listed at the location under [backup] in guacamole.toml, so its end is not known: ${messageOf(error)}`,
    };
  }
}
