/** Finds out where an archive ends when no member is left who knows it. `restore_command` cannot list, so it is asked for names. */
import type { TimelineId } from "../../base/ids.ts";
import { formatLsn, type Lsn } from "../../base/lsn.ts";
import { historyFileName } from "../../cluster/backup/archive.ts";
import type { Ancestor } from "../../cluster/failover/timelines.ts";
import type { Lineage } from "../../cluster/state.ts";
import { parseTimelineHistory } from "../../postgres/wal/timeline-history.ts";
import { parseWalSegment, segmentName } from "../../postgres/wal/wal-segments.ts";

export interface Archive {
  readonly segmentBytes: number;
  /** The beginning of a file. Null: the command did not return it. */
  fetch(name: string): Promise<string | null>;
}

/** A restore may leave numbers out, and PostgreSQL's own search ends at the first of them. */
const NUMBERS_SKIPPED_MAX = 10;
/** After the last file that was replayed: each of the next ones, and then ever fewer. */
const STEPS_AHEAD = [
  ...Array.from({ length: 32 }, (_, index) => index + 1),
  ...Array.from({ length: 11 }, (_, index) => 2 ** (index + 6)),
];
/** The last record of a full file usually ends in the next one. */
const CUT_RECORD_BYTES_MAX = 2 ** 20;

/** The timelines from `first` on, oldest first. @param known a number that the cluster has used. */
export async function timelinesIn(
  archive: Archive,
  first: TimelineId,
  known: TimelineId,
): Promise<readonly Lineage[]> {
  const found: Lineage[] = [];
  for (let timeline = first; ; timeline = (timeline + 1) as TimelineId) {
    if (timeline > Math.max(known, found.at(-1)?.timeline ?? 0) + NUMBERS_SKIPPED_MAX) return found;
    const text = timeline === 1 ? null : await archive.fetch(historyFileName(timeline));
    if (text !== null || timeline === first)
      found.push({ timeline, ancestors: parseTimelineHistory(text ?? "") });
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
    if ((await archive.fetch(wal)) !== null) found.push(ancestor);
  }
  return found;
}

/** What a recovery has read, and where it ended. */
export interface Replayed {
  readonly highestWal: string | null;
  readonly endLsn: Lsn;
}

/**
 * What shows that more WAL was written than was replayed. To PostgreSQL a missing or damaged file is the end. Null: nothing does.
 *
 * @param highest the highest timeline that has a history file.
 */
export async function whyNotTheEnd(
  archive: Archive,
  history: Lineage,
  highest: TimelineId,
  { highestWal, endLsn }: Replayed,
): Promise<string | null> {
  const { segmentBytes } = archive;
  const last = parseWalSegment(highestWal ?? "", segmentBytes);
  if (last === null) return "restore_command returned no WAL";
  const ended = `replay ended at ${formatLsn(endLsn)}`;
  const stepped = (steps: number) => (last.startLsn + steps * segmentBytes) as Lsn;
  // The file in which a timeline begins has that timeline's name.
  const nameAt = (lsn: Lsn) => {
    const { timeline } = history.ancestors.find((each) => lsn + segmentBytes <= each.endLsn) ?? history;
    return segmentName(timeline, lsn, segmentBytes);
  };
  if (stepped(1) - endLsn > Math.min(CUT_RECORD_BYTES_MAX, segmentBytes / 2))
    return `${ended}, before the end of ${highestWal}: that file may be damaged`;
  for (const steps of STEPS_AHEAD) {
    const later = nameAt(stepped(steps));
    if ((await archive.fetch(later)) === null) continue;
    return steps === 1
      ? `${ended}, but restore_command now returns ${later}: it has failed before, or a server still archives`
      : `the archive has a gap: it lacks ${nameAt(stepped(1))}, but has ${later}`;
  }
  const beginLsn = history.ancestors.at(-1)?.endLsn ?? 0;
  if (endLsn < beginLsn)
    return `${ended}, but timeline ${history.timeline} began at ${formatLsn(beginLsn as Lsn)}: the archive lacks ${nameAt(stepped(1))}`;
  for (const steps of [0, 1, 2]) {
    const next = (highest + 1) as TimelineId;
    const later = segmentName(next, stepped(steps), segmentBytes);
    if ((await archive.fetch(later)) !== null)
      return `the archive has a gap: it lacks ${historyFileName(next)}, but has ${later}`;
  }
  return null;
}
