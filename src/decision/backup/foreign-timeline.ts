/**
 * WAL of another server in the archive, under names that this cluster uses or will use.
 *
 * A promoted server takes the next timeline number that it knows of, and a standby does not ask the archive. So a primary that died right after
 * its promotion, or a standby that somebody promoted by hand, can have archived files of a timeline whose number is given again. Before that
 * a restore follows the other server; after it the archive refuses the primary's files.
 */
import type { TimelineId } from "../../base/ids.ts";
import {
  type ArchiveAnswer,
  type ArchiverReport,
  historyFileName,
  timelineOfWal,
  WAL_FILE,
} from "../../cluster/backup/archive.ts";

/** What the archive answered last. */
export interface AskedFile {
  readonly wal: string;
  readonly answer: ArchiveAnswer;
  readonly atMs: number;
}

/** Something is wrong, and somebody may be mending it. */
const TROUBLE_MS = 10_000;
/** Each question runs `restore_command`, and the archive may be far away. */
const CALM_MS = 60_000;

/**
 * The file that the primary asks the archive for now: one of its own timeline that is refused, or else the history of the next timeline, which
 * must not exist. Null: none.
 */
export function fileToAsk(
  timeline: TimelineId,
  { failedWal, waiting }: Pick<ArchiverReport, "failedWal" | "waiting">,
  asked: AskedFile | null,
  nowMs: number,
): string | null {
  // The archiver names its last failure until it takes another file, also if that one is settled.
  const isSettled = waiting === 0 || (asked?.wal === failedWal && asked.answer === "same");
  const isRefused =
    failedWal !== null && WAL_FILE.test(failedWal) && timelineOfWal(failedWal) === timeline && !isSettled;
  const wal = isRefused ? failedWal : historyFileName((timeline + 1) as TimelineId);
  if (asked?.wal !== wal) return wal;
  return nowMs - asked.atMs >= (asked.answer === "other" ? TROUBLE_MS : CALM_MS) ? wal : null;
}
