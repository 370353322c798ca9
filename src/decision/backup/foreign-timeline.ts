/**
 * Detects WAL of another server in the archive, under names that this cluster uses or will use.
 *
 * A promoted server takes the next timeline number that it knows of, and a standby does not query the
 * archive. So a timeline number can be used twice:
 * 1. A primary dies right after its promotion, or somebody promotes a standby by hand. That server has
 *    archived files of its new timeline.
 * 2. Until the cluster uses the same number, a restore follows the other server's timeline.
 * 3. Once the cluster uses that number, the archive refuses the primary's files.
 */
import type { TimelineId } from "../../base/ids.ts";
import {
  type ArchiveComparison,
  type ArchiverReport,
  historyFileName,
  timelineOfWal,
  WAL_FILE,
} from "../../cluster/backup/archive.ts";

/** The last file that was fetched from the archive for comparison, with the result and the time. */
export interface FetchedFile {
  readonly wal: string;
  readonly answer: ArchiveComparison;
  readonly atMs: number;
}

/**
 * The interval between fetches while the archive has a foreign file. It is short, because somebody may be
 * fixing the problem.
 */
const CONFLICT_INTERVAL_MS = 10_000;
/**
 * The interval between fetches while no foreign file is known. It is long, because each fetch runs
 * `restore_command`, and the archive may be far away.
 */
const NORMAL_INTERVAL_MS = 60_000;

/**
 * Returns the file that the primary should fetch from the archive. That is a file of its own timeline that
 * the archive refuses, or else the history file of the next timeline, which must not exist.
 * @returns null if no fetch is due.
 */
export function fileToFetch(
  timeline: TimelineId,
  { failedWal, waiting }: Pick<ArchiverReport, "failedWal" | "waiting">,
  lastFetch: FetchedFile | null,
  nowMs: number,
): string | null {
  // `pg_stat_archiver` shows its last failure until another file is archived, even if that failure has been
  // resolved.
  const isFailureResolved = waiting === 0 || (lastFetch?.wal === failedWal && lastFetch.answer === "same");
  const isRefused =
    failedWal !== null &&
    WAL_FILE.test(failedWal) &&
    timelineOfWal(failedWal) === timeline &&
    !isFailureResolved;
  const wal = isRefused ? failedWal : historyFileName((timeline + 1) as TimelineId);
  if (lastFetch?.wal !== wal) return wal;
  return nowMs - lastFetch.atMs >= (lastFetch.answer === "other" ? CONFLICT_INTERVAL_MS : NORMAL_INTERVAL_MS)
    ? wal
    : null;
}
