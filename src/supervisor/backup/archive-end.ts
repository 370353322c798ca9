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
import type { TimelineLineage } from "../../cluster/safety/epoch-state.ts";
import type { Ancestor } from "../../cluster/safety/timelines.ts";
import type { FetchFailure } from "../../postgres/backup/fetch-from-archive.ts";
import { TIMELINES_SKIPPED_MAX } from "../../postgres/backup/taken-timelines.ts";
import { PLACEHOLDER_HISTORY, parseTimelineHistory } from "../../postgres/wal/timeline-history.ts";
import { parseWalSegment, segmentName } from "../../postgres/wal/wal-segments.ts";

export interface Archive {
  readonly segmentBytes: number;
  /** Returns the first part of a file as text, or how `restore_command` failed. */
  fetch(name: string): Promise<string | FetchFailure>;
  /**
   * Lists the segments and history files as far as the backup tool can show them. Null if the tool cannot
   * list the archive.
   * @throws {Error} if the storage cannot be read.
   */
  readonly list: (() => Promise<readonly string[]>) | null;
}

const CONSECUTIVE_PROBES = 32;
const PROBE_DISTANCE_MAX = 2 ** 16;
/**
 * How far before the end of the last segment replay may stop without suggesting damage. The last record of a
 * full segment usually continues in the next one.
 */
const SPLIT_RECORD_BYTES_MAX = 2 ** 20;
/**
 * A timeline number that no archive has. Requests for its files show how `restore_command` reports "not
 * found".
 */
export const NONEXISTENT_TIMELINE = 0x7fff_fff0 as TimelineId;
/**
 * The highest exit code that is taken to come from `restore_command` itself. Higher exit codes come from the
 * shell, or from `ssh` when it cannot connect.
 */
const EXIT_CODE_MAX = 125;

/**
 * Returns the distances, in segments after the last replayed one, at which the archive is probed: each of the
 * first `CONSECUTIVE_PROBES`, and then at growing intervals. Without a listing the probes are dense enough to
 * detect a gap if the archive continues after it for an eighth of the gap's length.
 */
function probeDistances({ list }: Archive): readonly number[] {
  const steps: number[] = [];
  const growth = list === null ? 1 + 1 / 8 : 2;
  for (
    let step = 1;
    step <= PROBE_DISTANCE_MAX;
    step = step < CONSECUTIVE_PROBES ? step + 1 : Math.floor(step * growth)
  )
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
): Promise<readonly TimelineLineage[]> {
  const found: TimelineLineage[] = [];
  let highest = Math.max(known, first);
  for (let timeline = first; ; timeline = (timeline + 1) as TimelineId) {
    if (timeline > highest + TIMELINES_SKIPPED_MAX) return found;
    const text = timeline === 1 ? null : await archive.fetch(historyFileName(timeline));
    if (typeof text === "string") highest = Math.max(highest, timeline);
    if (typeof text === "string" && text !== PLACEHOLDER_HISTORY && text !== "")
      found.push({ timeline, ancestors: parseTimelineHistory(text) });
    else if (timeline === first) found.push({ timeline, ancestors: [] });
  }
}

/**
 * Returns the ancestor timelines that continue in the archive beyond the point where this history branched
 * off, as happens after a restore. After a failover the old timeline ends at that point.
 */
export async function divergedAncestors(
  archive: Archive,
  { ancestors }: TimelineLineage,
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
export interface ReplayEnd {
  readonly highestWal: string | null;
  readonly endLsn: Lsn;
}

/** A reason to doubt that recovery has reached the end of the archive. */
export interface ArchiveEndDoubt {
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
interface KnownTimelines {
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
export async function whyNotArchiveEnd(
  archive: Archive,
  history: TimelineLineage,
  timelines: KnownTimelines,
  { highestWal, endLsn }: ReplayEnd,
): Promise<ArchiveEndDoubt | null> {
  const { segmentBytes } = archive;
  const { highest } = timelines;
  const lastSegment = parseWalSegment(highestWal ?? "", segmentBytes);
  if (lastSegment === null) return { why: "restore_command returned no WAL" };
  const replayEndClause = `replay ended at ${formatLsn(endLsn)}`;
  const lsnAhead = (steps: number) => (lastSegment.startLsn + steps * segmentBytes) as Lsn;
  // The segment in which a timeline starts has the new timeline's name.
  const nameAt = (lsn: Lsn) => {
    const { timeline } = history.ancestors.find((each) => lsn + segmentBytes <= each.endLsn) ?? history;
    return segmentName(timeline, lsn, segmentBytes);
  };
  if (lsnAhead(1) - endLsn > Math.min(SPLIT_RECORD_BYTES_MAX, segmentBytes / 2))
    return { why: `${replayEndClause}, before the end of ${highestWal}: that file may be damaged` };
  const [nextWal, nextTimeline] = [nameAt(lsnAhead(1)), (highest + 1) as TimelineId];
  const lateFileProbe = (name: string): Probe => [
    name,
    `${replayEndClause}, but restore_command now returns ${name}: the command failed earlier, or a server is still archiving`,
  ];
  const gapProbe = (lacking: string, name: string): Probe => [
    name,
    `the archive has a gap: it lacks ${lacking}, but has ${name}`,
  ];
  const probes = [
    ...probeDistances(archive).map((steps) =>
      steps === 1 ? lateFileProbe(nextWal) : gapProbe(nextWal, nameAt(lsnAhead(steps))),
    ),
    ...laterHistoryFileNames(timelines).map(lateFileProbe),
    ...[0, 1, 2].map((steps) =>
      gapProbe(historyFileName(nextTimeline), segmentName(nextTimeline, lsnAhead(steps), segmentBytes)),
    ),
  ];
  const isUnread = (name: string) => {
    const lsn = parseWalSegment(name, segmentBytes)?.startLsn;
    return (
      timelineOfWal(name) > highest ||
      (lsn !== undefined && lsn > lastSegment.startLsn && name === nameAt(lsn))
    );
  };
  const doubt =
    (await whyUnavailable(archive, lastSegment.name)) ??
    (await checkProbedFilesAbsent(archive, probes)) ??
    (await checkNoLaterFilesListed(archive, isUnread, replayEndClause)) ??
    (await whyUnavailable(archive, lastSegment.name));
  // If a server is still archiving, any of the checks may have found a new file. So the next segment is
  // requested once more.
  if (doubt !== null && typeof (await archive.fetch(nextWal)) === "string")
    return { why: lateFileProbe(nextWal)[1], lateWal: nextWal };
  const timelineStartLsn = (history.ancestors.at(-1)?.endLsn ?? 0) as Lsn;
  if (doubt !== null || endLsn >= timelineStartLsn) return doubt;
  return {
    why: `${replayEndClause}, but timeline ${history.timeline} began at ${formatLsn(timelineStartLsn)}: the archive lacks ${nextWal}`,
  };
}

/**
 * Checks that the archive has no timeline above the highest known one, after a recovery that has reached its
 * target. A timeline that was overlooked may also contain the target, and its number is already taken.
 */
export async function checkNoLaterTimelines(
  archive: Archive,
  timelines: KnownTimelines,
): Promise<ArchiveEndDoubt | null> {
  const assumption = `timeline ${timelines.highest} was assumed to be the newest`;
  const probes = laterHistoryFileNames(timelines).map(
    (name): Probe => [name, `${assumption}, but restore_command now returns ${name}`],
  );
  return (
    (await checkProbedFilesAbsent(archive, probes)) ??
    (await checkNoLaterFilesListed(archive, (name) => timelineOfWal(name) > timelines.highest, assumption))
  );
}

/**
 * Returns the names of the history files above the highest known timeline. They are probed again, because the
 * archive may have been unavailable or the files unreadable during the search for timelines before the
 * replay.
 */
function laterHistoryFileNames({ highest, taken }: KnownTimelines): readonly string[] {
  return Array.from({ length: taken - highest + TIMELINES_SKIPPED_MAX }, (_, index) =>
    historyFileName((highest + 1 + index) as TimelineId),
  );
}

/**
 * Checks that the archive still returns a file that it has returned before. Storage that is not mounted
 * reports "not found" for every name.
 */
async function whyUnavailable(archive: Archive, knownFile: string): Promise<ArchiveEndDoubt | null> {
  const answer = await archive.fetch(knownFile);
  if (typeof answer === "string") return null;
  const why = `the archive cannot be read any more: restore_command has returned ${knownFile}, and now ${describeExit(answer)} for it`;
  return { why, said: answer.said };
}

async function checkProbedFilesAbsent(
  archive: Archive,
  probes: readonly Probe[],
): Promise<ArchiveEndDoubt | null> {
  const absentSegmentResult = await archive.fetch(
    segmentName(NONEXISTENT_TIMELINE, 0 as Lsn, archive.segmentBytes),
  );
  const absentHistoryResult = await archive.fetch(historyFileName(NONEXISTENT_TIMELINE));
  for (const [name, why] of probes) {
    const answer = await archive.fetch(name);
    if (typeof answer === "string") return { why };
    if (!isNotFound(answer, name.endsWith(".history") ? absentHistoryResult : absentSegmentResult))
      return {
        why: `the archive may have ${name}, damaged or unreadable: restore_command ${describeExit(answer)} for it, which differs from its result for a missing file`,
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
export function isNotFound({ exitCode, said }: FetchFailure, absent: string | FetchFailure): boolean {
  if (typeof absent === "string" || exitCode === null || exitCode > EXIT_CODE_MAX) return false;
  return exitCode === absent.exitCode && normalizeOutput(said) === normalizeOutput(absent.said);
}

/**
 * Removes the words with digits, such as file names, times and ids, from a command's output. HTTP error
 * statuses are retained.
 */
function normalizeOutput(output: string): string {
  return output
    .split(/\s+/)
    .filter((word) => !/\d/.test(word) || /^\W*[45]\d\d\W*$/.test(word))
    .join(" ");
}

function describeExit({ exitCode }: FetchFailure): string {
  return exitCode === null ? "hangs or is killed" : `ends with exit code ${exitCode}`;
}

/**
 * Returns the newest segment in the archive's listing. Returns null if there is no segment or no listing, or
 * if the listing fails, which `checkNoLaterFilesListed` reports.
 */
export async function newestListedSegment({ list, segmentBytes }: Archive): Promise<string | null> {
  const [listed] = await Promise.allSettled([list?.()]);
  const names = listed.status === "fulfilled" ? (listed.value ?? []) : [];
  return (
    names
      .filter((name) => parseWalSegment(name, segmentBytes) !== null)
      .sort()
      .at(-1) ?? null
  );
}

async function checkNoLaterFilesListed(
  archive: Archive,
  isUnread: (name: string) => boolean,
  assumption: string,
): Promise<ArchiveEndDoubt | null> {
  try {
    const unread = (await archive.list?.())?.filter(isUnread).sort().at(-1);
    return unread === undefined ? null : { why: `${assumption}, but the archive's listing has ${unread}` };
  } catch (error) {
    return {
      why: `the archive cannot be listed at the location under [backup] in guacamole.toml, so its end is not known: ${messageOf(error)}`,
    };
  }
}
