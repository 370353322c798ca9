/**
 * The cluster state's records of backups and restore tests: their last results, and the progress of their
 * schedules (`roadmap/0022-backups.md`). The results are stored here because operations are soon dropped from
 * their own list.
 */
import type { OperationLine } from "../history/operation-lines.ts";
import type { BackupType, RecordedStanza } from "./backup-tool.ts";

/** The kinds of scheduled work. `rehearsal` is the stored spelling for a restore test. */
export const JOBS = ["backup", "rehearsal"] as const;

/** The author of the operations that a schedule starts. No member or token can have this name. */
export const SCHEDULE_AUTHOR = "the schedule";

/** A kind of scheduled work. Each job is also a kind of operation. */
export type Job = (typeof JOBS)[number];

export type JobRecords = Readonly<Partial<Record<Job, JobRecord>>>;

export interface JobRecord {
  /**
   * The time at which the job's schedule was last changed. Runs that were scheduled before this time are not
   * caught up on. Absent if the job has no schedule.
   */
  readonly sinceMs?: number;
  /** The last run that the schedule started. */
  readonly turn?: StartedRun;
  readonly succeeded?: JobResult;
  /** The last failure. Absent if no run has failed since the last success. */
  readonly failed?: JobResult;
  /**
   * Set if a restore, a recovery or the promotion of a site has happened since the last backup started, so
   * that a new backup is needed. The list holds the ids of the operations that started before that event,
   * whose backups do not meet the need.
   */
  readonly outdatedBut?: readonly string[];
  /**
   * Set if a run is pending even without a schedule. A backup is pending if no earlier backup can be
   * recovered to the present, and then `outdatedBut` is set too. A restore test is pending if the cluster's
   * first backup has not been tested.
   */
  readonly isOwed?: true;
  /**
   * Set if a backup is pending (`isOwed`) because the site was promoted. If absent, a pending backup is due
   * to a change of the major version.
   */
  readonly isOwedToPromotion?: true;
  /**
   * The most recent pgBackRest stanzas, oldest first. Only the record of backups has this field. Absent if no
   * stanza has been recorded.
   */
  readonly stanzas?: readonly RecordedStanza[];
  /**
   * The hash of the `archive_command` with which the cluster archived before it recorded stanzas. The
   * migration sets it. Only the record of backups has this field.
   */
  readonly inheritedArchive?: string;
  /**
   * The faults that restore tests have found, oldest first. Only the record of restore tests has this field.
   */
  readonly faults?: readonly RestoreTestFault[];
  /** The end time of the newest backup that has passed a restore test. */
  readonly passedAtMs?: number;
}

/**
 * The reason why a run is due. `first` means that there is no backup, or that no backup was ever tested.
 * `gap`, `tablespace` and `rehearsal` (a failed restore test) mean that the newest backup cannot be recovered
 * to the present.
 */
export type RunCause =
  "schedule" | "first" | "restore" | "promotion" | "major" | "gap" | "tablespace" | "rehearsal";

/** A run of a job, as the leader proposes it. */
export interface DueRun {
  /**
   * The number of the last run plus one. `apply` accepts each number once, so two leaders cannot start the
   * same run.
   */
  readonly number: number;
  /** Every run that the schedule called for up to this time counts as done by this one run. */
  readonly servesMs: number;
  readonly cause: RunCause;
  /** The type of a backup. Absent for a restore test. */
  readonly type?: BackupType;
  /** The number of the attempt, counted from 1. */
  readonly attempt: number;
  /**
   * The WAL file that the archive lacks, if a gap has caused a run. This field, `tablespaceMark` and
   * `rehearsalId` are carried over from run to run, so that each cause is acted on only once.
   */
  readonly gap?: string;
  /** The fingerprint of the tablespaces for which a backup was due, as in `ArchiveCheckStatus`. */
  readonly tablespaceMark?: string;
  /** The operation id of the failed restore test for which a backup was due. */
  readonly rehearsalId?: string;
}

/** A run that the leader has started, with its operation. */
export interface StartedRun extends DueRun {
  readonly operationId: string;
  /**
   * When and on which member the run failed. Absent if it is still running, has succeeded, or was cancelled.
   */
  readonly failure?: { readonly atMs: number; readonly member: string };
}

export interface JobResult {
  readonly operationId: string;
  readonly member: string;
  readonly startedAtMs: number;
  readonly endedAtMs: number;
  /** The last line of the operation's log. */
  readonly line: OperationLine;
}

/**
 * Where a restore test found a fault: in the backup's `files`, in the `wal` after the backup, or in the
 * `contents` of the recovered data.
 */
export type FaultKind = "files" | "wal" | "contents";

/** What a restore test has shown about its backup. The test has succeeded if `fault` is absent. */
export interface RestoreTestResult {
  readonly backup: string;
  /** The time at which the tested backup finished. */
  readonly backupAtMs: number;
  readonly fault?: FaultKind;
  /**
   * Set if the fault rests on evidence. In a result that was stored without it, busy storage or a wrong query
   * may have been mistaken for a fault.
   */
  readonly isProven?: true;
}

/**
 * A fault that a restore test has found. It stays recorded until a restore test of the same backup succeeds.
 */
export interface RestoreTestFault extends Omit<RestoreTestResult, "fault"> {
  readonly kind: FaultKind;
  readonly operationId: string;
  readonly atMs: number;
  /**
   * Set if the backup had passed a restore test before, so that damaged contents must come from later WAL.
   */
  readonly hadPassed?: true;
  /**
   * The end time of the first newer backup that has passed a restore test. Absent if none has passed, in
   * which case the fault is open.
   */
  readonly passedAtMs?: number;
}

const FIRST_RETRY_MS = 10_000;
const RETRY_MS_MAX = 24 * 3_600_000;
/** The limit for attempts of one restore test. A test that fails repeatedly has found a real problem. */
const RESTORE_TEST_ATTEMPTS_MAX = 3;

/**
 * Returns the time at which a failed run is retried, or `Infinity` if there is no retry. The intervals grow,
 * because an attempt may copy for hours before it fails.
 */
export function retryAtMs(job: Job, { turn }: JobRecord): number {
  if (turn?.failure === undefined || (job === "rehearsal" && turn.attempt >= RESTORE_TEST_ATTEMPTS_MAX))
    return Infinity;
  return turn.failure.atMs + Math.min(RETRY_MS_MAX, FIRST_RETRY_MS * 4 ** (turn.attempt - 1));
}
