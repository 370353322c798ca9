/**
 * Decides what a former primary does with the WAL that it had not archived
 * (`supervisor/backup/unarchived-wal.ts`). The current primary archives its own copies of that WAL. The
 * former primary archives only the files that the current primary had already removed.
 */
import type { ArchiveStatus, UnarchivedWal } from "../../cluster/backup/archive.ts";
import type { TimelineLineage } from "../../cluster/safety/epoch-state.ts";

export interface UnarchivedView {
  /** The unarchived segments, oldest first. */
  readonly files: UnarchivedWal["files"];
  /** The current primary's timeline history. */
  readonly lineage: TimelineLineage;
  /** What the current primary knows of the archive. */
  readonly archive: Pick<ArchiveStatus, "lastWal" | "fromWal">;
  /** The time of the last attempt to archive each file. */
  readonly triedAtMs: ReadonlyMap<string, number>;
  readonly nowMs: number;
}

export interface UnarchivedStep {
  readonly wal: string;
  readonly what: "archive" | "forget";
  readonly why: string;
}

const RETRY_INTERVAL_MS = 10_000;

/**
 * Returns the next steps, in the order of the files. The list is empty while the current primary is still
 * archiving, or if the archive has just refused a file.
 */
export function decideUnarchivedWalSteps(view: UnarchivedView): readonly UnarchivedStep[] {
  const steps = view.files.flatMap((file) => stepForWalFile(file, view) ?? []);
  // While one file waits for its retry, no file is archived, because the files after a gap in the archive are
  // of no use.
  const isWaitingForRetry = steps.some(
    ({ wal, what }) =>
      what === "archive" &&
      view.nowMs - (view.triedAtMs.get(wal) ?? Number.NEGATIVE_INFINITY) < RETRY_INTERVAL_MS,
  );
  return isWaitingForRetry ? steps.filter(({ what }) => what !== "archive") : steps;
}

function stepForWalFile(
  { wal, timeline, endLsn }: UnarchivedWal["files"][number],
  { lineage, archive }: UnarchivedView,
): UnarchivedStep | null {
  const fileTimeline = lineage.ancestors.find((ancestor) => ancestor.timeline === timeline);
  if (timeline !== lineage.timeline && (fileTimeline === undefined || fileTimeline.endLsn < endLsn))
    return { wal, what: "forget", why: "it holds diverged WAL" };
  const { lastWal, fromWal = null } = archive;
  if (lastWal === null || wal > lastWal) return null;
  return fromWal === null || wal >= fromWal
    ? { wal, what: "forget", why: "the archive has it" }
    : { wal, what: "archive", why: "the current primary had already removed it" };
}
