/**
 * Decides what a new primary does with WAL of its predecessors that may not be in the archive
 * (`supervisor/backup/inherited-wal.ts`). A file is offered to PostgreSQL's own archiver by giving it a
 * `.ready` status file. The archiver works in order, and makes no progress while the archive refuses a file.
 *
 * The archive may already have such a file, because the old primary may have died before it could report
 * archiving it. Many archive commands refuse an existing file for ever.
 *
 * With a `restore_command`, the file is fetched from the archive and compared. Without one, a refused file is
 * put aside. If other files are archived before and after the refusal, and this happens twice, then the
 * archive works and must have that file.
 */
import type { ArchiveComparison, ArchiverReport, InheritedWalFile } from "../../cluster/backup/archive.ts";

/** What is remembered about an inherited file until it is known to be archived. */
export interface InheritedFileState {
  /**
   * The archiver's failure count at the time when the WAL file got its `.ready` status file. Only a later
   * failure can concern this attempt to archive it.
   */
  readonly failedCountAtOffer?: number;
  /** How often the archive has refused this WAL file while it accepted other files before and afterwards. */
  readonly refusals: number;
  /**
   * The time at which the WAL file's `.ready` file was removed so that the archiver can go on, and the number
   * of files that had been archived by then.
   */
  readonly aside?: { readonly sinceMs: number; readonly takenCount: number };
  /** The result and the time of the last comparison with the archive's file. */
  readonly asked?: { readonly answer: ArchiveComparison; readonly atMs: number };
}

export type InheritedFileStates = ReadonlyMap<string, InheritedFileState>;

export interface InheritedWalView {
  readonly files: readonly InheritedWalFile[];
  readonly archiver: ArchiverReport;
  readonly trials: InheritedFileStates;
  /** The archive has this WAL file and all files before it. Null if no file is known to be in the archive. */
  readonly lastWal: string | null;
  /** True if there is a `restore_command` with which files can be fetched from the archive. */
  readonly canAsk: boolean;
  readonly nowMs: number;
}

export interface InheritedWalStep {
  readonly wal: string;
  readonly what: "ask" | "offer" | "put-aside" | "count-as-archived";
  readonly why: string;
  /**
   * Set if the archive will lack this history's file, so that no recovery of this history can get past it.
   */
  readonly leavesGap?: true;
}

/**
 * The interval at which a file is fetched again, if the archive was unreachable or has a different file of
 * that name.
 */
const REFETCH_INTERVAL_MS = 10_000;
/**
 * The longest time for which a refused WAL file is withheld from the archiver. The limit is needed because an
 * idle primary archives nothing that could show whether the archive works.
 */
const SET_ASIDE_MS_MAX = 60_000;
const REFUSALS_TO_ASSUME_ARCHIVED = 2;

/**
 * Returns the next steps, in the order of the files. The list is empty while PostgreSQL's archiver is
 * working, or while more information is needed.
 */
export function decideInheritedWalSteps(view: InheritedWalView): readonly InheritedWalStep[] {
  return view.files.flatMap((file) => stepForWalFile(file, view) ?? []);
}

function stepForWalFile(
  { wal, isOffered, isDoubted }: InheritedWalFile,
  view: InheritedWalView,
): InheritedWalStep | null {
  const { archiver, canAsk: hasRestoreCommand, nowMs, lastWal } = view;
  // A member that was the primary before still has archive status files for WAL that its successor has
  // archived.
  if (isDoubted !== true && isCoveredBy(wal, lastWal))
    return { wal, what: "count-as-archived", why: "the archive has all WAL up to it" };
  const fileState = view.trials.get(wal) ?? { refusals: 0 };
  // Two sites may have used the same timeline number. The abandoned history keeps its file in the archive,
  // and so stays restorable.
  if (isDoubted === true && fileState.asked?.answer === "other")
    return {
      wal,
      what: "count-as-archived",
      why: "that name belongs to an abandoned timeline",
      ...(wal.endsWith(".history") ? {} : { leavesGap: true }),
    };
  const isRefused =
    isOffered && archiver.failedWal === wal && archiver.failedCount > (fileState.failedCountAtOffer ?? 0);
  if (hasRestoreCommand) return stepWithRestoreCommand(wal, isOffered, isRefused, fileState, nowMs);
  if (isRefused) return { wal, what: "put-aside", why: "archiving fails for this file" };
  if (isOffered) return null;
  const { aside, refusals } = fileState;
  if (aside === undefined) return { wal, what: "offer", why: "it may not be in the archive" };
  if (hasArchivedOthers(fileState, archiver))
    return refusals >= REFUSALS_TO_ASSUME_ARCHIVED
      ? {
          wal,
          what: "count-as-archived",
          why: "archiving fails for this file, but works for those before and after it",
        }
      : { wal, what: "offer", why: "archiving works for other files" };
  return nowMs - aside.sinceMs >= SET_ASIDE_MS_MAX
    ? { wal, what: "offer", why: "it is not known whether the archive works" }
    : null;
}

/**
 * Checks whether a file is archived if `lastWal` is. PostgreSQL archives in the order of names, and archives
 * a timeline's history file before its segments.
 */
function isCoveredBy(wal: string, lastWal: string | null): boolean {
  if (lastWal === null || wal.endsWith(".partial")) return false;
  return wal.endsWith(".history") ? wal.slice(0, 8) <= lastWal.slice(0, 8) : wal <= lastWal;
}

function hasArchivedOthers({ aside }: InheritedFileState, { takenCount }: ArchiverReport): boolean {
  return aside !== undefined && takenCount > aside.takenCount;
}

function stepWithRestoreCommand(
  wal: string,
  isOffered: boolean,
  isRefused: boolean,
  { asked }: InheritedFileState,
  nowMs: number,
): InheritedWalStep | null {
  if (isOffered && !isRefused) return null;
  if (asked?.answer === "same") return { wal, what: "count-as-archived", why: "the archive has it" };
  if (!isOffered && asked?.answer === "absent")
    return { wal, what: "offer", why: "the archive does not have it" };
  if (isOffered && asked?.answer === "other")
    return { wal, what: "put-aside", why: "the archive has another file of that name" };
  const isRecent = asked !== undefined && nowMs - asked.atMs < REFETCH_INTERVAL_MS;
  const why = isOffered ? "archiving fails for this file" : "it may be in the archive";
  return isRecent ? null : { wal, what: "ask", why };
}

/** Returns what is remembered about a file after a step. */
export function fileStateAfterStep(
  { what, wal }: InheritedWalStep,
  { trials: fileStates, archiver, nowMs }: InheritedWalView,
  answer?: ArchiveComparison,
): InheritedFileState {
  const fileState = fileStates.get(wal) ?? { refusals: 0 };
  const { aside: _aside, ...withoutAside } = fileState;
  switch (what) {
    case "ask":
      return { ...fileState, ...(answer === undefined ? {} : { asked: { answer, atMs: nowMs } }) };
    case "offer":
      return {
        ...withoutAside,
        // The count restarts if no other file was archived meanwhile, because then the refusal says nothing
        // about this file.
        refusals: hasArchivedOthers(fileState, archiver) ? fileState.refusals : 0,
        failedCountAtOffer: archiver.failedCount,
      };
    case "put-aside":
      return {
        ...withoutAside,
        refusals: fileState.refusals + 1,
        aside: { sinceMs: nowMs, takenCount: archiver.takenCount },
      };
    case "count-as-archived":
      return fileState;
  }
}
