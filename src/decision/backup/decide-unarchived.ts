/**
 * What a former primary does with WAL that it had not archived (`supervisor/backup/unarchived-wal.ts`). The present primary archives its own copies.
 * Only what that had removed before is archived from here.
 */
import type { ArchiveStatus, UnarchivedWal } from "../../cluster/backup/archive.ts";
import type { Lineage } from "../../cluster/state.ts";

export interface UnarchivedView {
  /** In their order. */
  readonly files: UnarchivedWal["files"];
  /** The present primary's history. */
  readonly lineage: Lineage;
  /** What the present primary knows of the archive. */
  readonly archive: Pick<ArchiveStatus, "lastWal" | "fromWal">;
  /** When each file was tried last. */
  readonly triedAtMs: ReadonlyMap<string, number>;
  readonly nowMs: number;
}

export interface UnarchivedStep {
  readonly wal: string;
  readonly what: "archive" | "forget";
  readonly why: string;
}

const AGAIN_MS = 10_000;

/** The next steps, in the order of the files. Empty: the present primary is at work, or the archive refused a file a moment ago. */
export function decideUnarchived(view: UnarchivedView): readonly UnarchivedStep[] {
  const steps = view.files.flatMap((file) => stepFor(file, view) ?? []);
  // After a file that is missing in the archive the next one is of no use.
  const isHeld = steps.some(
    ({ wal, what }) =>
      what === "archive" && view.nowMs - (view.triedAtMs.get(wal) ?? Number.NEGATIVE_INFINITY) < AGAIN_MS,
  );
  return isHeld ? steps.filter(({ what }) => what !== "archive") : steps;
}

function stepFor(
  { wal, timeline, endLsn }: UnarchivedWal["files"][number],
  { lineage, archive }: UnarchivedView,
): UnarchivedStep | null {
  const left = lineage.ancestors.find((ancestor) => ancestor.timeline === timeline);
  if (timeline !== lineage.timeline && (left === undefined || left.endLsn < endLsn))
    return { wal, what: "forget", why: "it holds diverged WAL" };
  const { lastWal, fromWal = null } = archive;
  if (lastWal === null || wal > lastWal) return null;
  return fromWal === null || wal >= fromWal
    ? { wal, what: "forget", why: "the archive has it" }
    : { wal, what: "archive", why: "the current primary had already removed it" };
}
