/** Finds out where an archive ends when no member is left who knows it. `restore_command` cannot list, so it is asked for names. */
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
  /** The beginning of a file, or how the command ended without it. */
  fetch(name: string): Promise<string | Miss>;
  /** Names of segments and histories, as far as the tool for backups shows them. Null: none does. @throws {Error} if the storage cannot be read. */
  readonly list: (() => Promise<readonly string[]>) | null;
}

const NEXT_FILES = 32;
const STEPS_AHEAD_MAX = 2 ** 16;
/** The last record of a full file usually ends in the next one. */
const CUT_RECORD_BYTES_MAX = 2 ** 20;
/** No archive has it, so its names show how the command says "not found". */
export const NO_TIMELINE = 0x7fff_fff0 as TimelineId;
/** Higher ones are the shell's, or those of `ssh` without a connection. */
const EXIT_CODE_MAX = 125;

/**
 * After the last file that was replayed: each of the next ones, and then ever fewer. Without a listing they are so close that a gap shows if
 * the archive goes on for an eighth of its length.
 */
function stepsAhead({ list }: Archive): readonly number[] {
  const steps: number[] = [];
  const growth = list === null ? 1 + 1 / 8 : 2;
  for (let step = 1; step <= STEPS_AHEAD_MAX; step = step < NEXT_FILES ? step + 1 : Math.floor(step * growth))
    steps.push(step);
  return steps;
}

/** The timelines from `first` on, oldest first. @param known a number that the cluster has used. */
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

/** The timelines that went on after the history had left them, as after a restore. After a failover the old one ends there. */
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

/** What a recovery has read, and where it ended. */
export interface Replayed {
  readonly highestWal: string | null;
  readonly endLsn: Lsn;
}

/** Why an end is not known to be the archive's. */
export interface Doubt {
  readonly why: string;
  /** What `restore_command` printed. It may contain a key. */
  readonly said?: string;
  /** The file after the last one that was replayed, which the archive returns now. */
  readonly lateWal?: string;
}

/** The highest that has a history file, and the highest that the cluster is known to have used. */
interface Timelines {
  readonly highest: TimelineId;
  readonly taken: TimelineId;
}

/** A file that must not exist, and what it shows if it does. */
type Probe = readonly [name: string, why: string];

/**
 * To PostgreSQL a file that is missing, damaged or out of reach is the end. Here it is the end only if the archive answers before and after
 * the search, says "not found" of each later name, and lists none.
 *
 * @returns null if it is the end.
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
  // The file in which a timeline begins has that timeline's name.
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
  // While a server archives, any of the checks may meet a new file.
  if (doubt !== null && typeof (await archive.fetch(next)) === "string")
    return { why: late(next)[1], lateWal: next };
  const beginLsn = (history.ancestors.at(-1)?.endLsn ?? 0) as Lsn;
  if (doubt !== null || endLsn >= beginLsn) return doubt;
  return {
    why: `${ended}, but timeline ${history.timeline} began at ${formatLsn(beginLsn)}: the archive lacks ${next}`,
  };
}

/** For a recovery that has reached its target: a timeline that was not seen may have that moment too, and its number is taken. */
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

/** The search for timelines before the replay may have met an archive that was away, or files that cannot be read. */
function laterHistories({ highest, taken }: Timelines): readonly string[] {
  return Array.from({ length: taken - highest + NUMBERS_SKIPPED_MAX }, (_, index) =>
    historyFileName((highest + 1 + index) as TimelineId),
  );
}

/** Storage that is not mounted says "not found" of every name. */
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

/** `cp` has one exit code for all failures, and only its words differ. pgBackRest has 1 for "not found" alone. */
export function isNotFound({ exitCode, said }: Miss, absent: string | Miss): boolean {
  if (typeof absent === "string" || exitCode === null || exitCode > EXIT_CODE_MAX) return false;
  return exitCode === absent.exitCode && shapeOf(said) === shapeOf(absent.said);
}

/** Without names, times and ids, which have digits. A status of HTTP stays. */
function shapeOf(said: string): string {
  return said
    .split(/\s+/)
    .filter((word) => !/\d/.test(word) || /^\W*[45]\d\d\W*$/.test(word))
    .join(" ");
}

function endOf({ exitCode }: Miss): string {
  return exitCode === null ? "hangs or is killed" : `ends with exit code ${exitCode}`;
}

/** The newest segment in the listing. Null: there is none, or no listing; one that fails is a doubt of the checks above. */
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
