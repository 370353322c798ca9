/**
 * What a new primary does with WAL of its predecessors that may not be in the archive (`supervisor/backup/inherited-wal.ts`). PostgreSQL's own
 * archiver takes what it is offered, in order, and goes no further while the archive refuses a file.
 *
 * The archive may have a file all the same: the old primary can have died before anybody heard of it. Many commands refuse a file that is
 * there, for ever. With a `restore_command` the archive is asked, and its file compared. Without one, a refused file is put aside. If others
 * are archived before and after it, twice, the archive works, and has that file.
 */
import type { ArchiveAnswer, ArchiverReport, InheritedFile } from "../../cluster/backup/archive.ts";

/** What is remembered of a file while it is not settled. */
export interface ArchiveTrial {
  /** The archiver's failures when the file was offered: only a later one is about this offer. */
  readonly offeredAtFailure?: number;
  /** How often it was refused between two files that were taken. */
  readonly refusals: number;
  /** Since when it is aside, and how many files the archive had taken by then. */
  readonly aside?: { readonly sinceMs: number; readonly takenCount: number };
  /** What the archive answered last, and when. */
  readonly asked?: { readonly answer: ArchiveAnswer; readonly atMs: number };
}

export type ArchiveTrials = ReadonlyMap<string, ArchiveTrial>;

export interface ArchiveView {
  readonly files: readonly InheritedFile[];
  readonly archiver: ArchiverReport;
  readonly trials: ArchiveTrials;
  /** The archive has this WAL file and all before it. Null: none is known to be there. */
  readonly lastWal: string | null;
  /** There is a `restore_command`. */
  readonly canAsk: boolean;
  readonly nowMs: number;
}

export interface ArchiveStep {
  readonly wal: string;
  readonly what: "ask" | "offer" | "put-aside" | "count-as-archived";
  readonly why: string;
  /** No recovery of this history gets past the file. */
  readonly leavesGap?: true;
}

/** An archive that was not reached, or has another file of that name, is asked again after this time. */
const AGAIN_MS = 10_000;
/** An idle primary archives nothing that could show whether the archive works. */
const ASIDE_MS_MAX = 60_000;
const REFUSALS_ENOUGH = 2;

/** The next steps, in the order of the files. Empty: PostgreSQL's archiver is at work, or something must become known first. */
export function decideArchive(view: ArchiveView): readonly ArchiveStep[] {
  return view.files.flatMap((file) => stepFor(file, view) ?? []);
}

function stepFor({ wal, isOffered, isDoubted }: InheritedFile, view: ArchiveView): ArchiveStep | null {
  const { archiver, canAsk, nowMs, lastWal } = view;
  // A member that was primary before still has marks of files that its successor archived.
  if (isDoubted !== true && isUpTo(wal, lastWal))
    return { wal, what: "count-as-archived", why: "the archive has all WAL up to it" };
  const trial = view.trials.get(wal) ?? { refusals: 0 };
  // Two sites may have used the number. The given-up history keeps its file, and stays restorable.
  if (isDoubted === true && trial.asked?.answer === "other")
    return {
      wal,
      what: "count-as-archived",
      why: "that name belongs to an abandoned timeline",
      ...(wal.endsWith(".history") ? {} : { leavesGap: true }),
    };
  const isRefused =
    isOffered && archiver.failedWal === wal && archiver.failedCount > (trial.offeredAtFailure ?? 0);
  if (canAsk) return askFirst(wal, isOffered, isRefused, trial, nowMs);
  if (isRefused) return { wal, what: "put-aside", why: "archiving fails for this file" };
  if (isOffered) return null;
  const { aside, refusals } = trial;
  if (aside === undefined) return { wal, what: "offer", why: "it may not be in the archive" };
  if (hasTakenOthers(trial, archiver))
    return refusals >= REFUSALS_ENOUGH
      ? {
          wal,
          what: "count-as-archived",
          why: "archiving fails for this file, but works for those before and after it",
        }
      : { wal, what: "offer", why: "archiving works for other files" };
  return nowMs - aside.sinceMs >= ASIDE_MS_MAX
    ? { wal, what: "offer", why: "it is not known whether the archive works" }
    : null;
}

/** PostgreSQL archives in the order of names, and the history of a timeline before its segments. */
function isUpTo(wal: string, lastWal: string | null): boolean {
  if (lastWal === null || wal.endsWith(".partial")) return false;
  return wal.endsWith(".history") ? wal.slice(0, 8) <= lastWal.slice(0, 8) : wal <= lastWal;
}

function hasTakenOthers({ aside }: ArchiveTrial, { takenCount }: ArchiverReport): boolean {
  return aside !== undefined && takenCount > aside.takenCount;
}

function askFirst(
  wal: string,
  isOffered: boolean,
  isRefused: boolean,
  { asked }: ArchiveTrial,
  nowMs: number,
): ArchiveStep | null {
  if (isOffered && !isRefused) return null;
  if (asked?.answer === "same") return { wal, what: "count-as-archived", why: "the archive has it" };
  if (!isOffered && asked?.answer === "absent")
    return { wal, what: "offer", why: "the archive does not have it" };
  if (isOffered && asked?.answer === "other")
    return { wal, what: "put-aside", why: "the archive has another file of that name" };
  const isRecent = asked !== undefined && nowMs - asked.atMs < AGAIN_MS;
  const why = isOffered ? "archiving fails for this file" : "it may be in the archive";
  return isRecent ? null : { wal, what: "ask", why };
}

/** What is remembered after a step. */
export function afterStep(
  { what, wal }: ArchiveStep,
  { trials, archiver, nowMs }: ArchiveView,
  answer?: ArchiveAnswer,
): ArchiveTrial {
  const trial = trials.get(wal) ?? { refusals: 0 };
  const { aside: _aside, ...others } = trial;
  switch (what) {
    case "ask":
      return { ...trial, ...(answer === undefined ? {} : { asked: { answer, atMs: nowMs } }) };
    case "offer":
      return {
        ...others,
        // While the archive takes nothing, a refusal says nothing of the file.
        refusals: hasTakenOthers(trial, archiver) ? trial.refusals : 0,
        offeredAtFailure: archiver.failedCount,
      };
    case "put-aside":
      return {
        ...others,
        refusals: trial.refusals + 1,
        aside: { sinceMs: nowMs, takenCount: archiver.takenCount },
      };
    case "count-as-archived":
      return trial;
  }
}
