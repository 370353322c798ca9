/**
 * What became of backups and rehearsals, and how far their schedules have got (`roadmap/0022-backups.md`). Operations are soon pushed out
 * of their list, so the last results are kept here.
 */
import type { OperationLine } from "../history/operation-lines.ts";
import type { BackupType, NotedStanza } from "./backup-tool.ts";

export const JOBS = ["backup", "rehearsal"] as const;

/** The author of the operations that a schedule begins. No member or token has such a name. */
export const SCHEDULE = "the schedule";

/** Each is also a kind of operation. */
export type Job = (typeof JOBS)[number];

export type JobRecords = Readonly<Partial<Record<Job, JobRecord>>>;

export interface JobRecord {
  /** When its schedule was last changed. Earlier times are not made up. Absent: it has none. */
  readonly sinceMs?: number;
  /** The last run that the schedule began. */
  readonly turn?: Turn;
  readonly succeeded?: JobResult;
  /** Absent: none has failed since the last success. */
  readonly failed?: JobResult;
  /** A restore, a recovery or the promotion of a site has come since the last backup began. The list has the operations that began before it, and do not count. */
  readonly outdatedBut?: readonly string[];
  /**
   * It runs even without a schedule. A backup: no earlier one leads to the present, and it goes with `outdatedBut`. A rehearsal: the
   * cluster's first backup has had none.
   */
  readonly isOwed?: true;
  /** With `isOwed` of a backup: the site was promoted. Absent: the major has changed. Since feature level 7. */
  readonly isOwedToPromotion?: true;
  /** Of backups, oldest first, up to a limit. Absent: no member has seen a stanza since feature level 7. */
  readonly stanzas?: readonly NotedStanza[];
  /** Of backups: the hash of the `archive_command` that was set when the cluster reached feature level 7. */
  readonly inheritedArchive?: string;
  /** Of rehearsals, oldest first. */
  readonly faults?: readonly Fault[];
  /** The end of the newest backup that has passed a rehearsal. */
  readonly passedAtMs?: number;
}

/** Why a run is due. `first`: there is no backup, or none was ever rehearsed. `gap`, `tablespace`, `rehearsal`: the newest backup cannot be recovered to the present. */
export type Cause =
  | "schedule"
  | "first"
  | "restore"
  | "promotion"
  | "major"
  | "gap"
  | "tablespace"
  | "rehearsal";

/** A run as the leader proposes it. */
export interface DueRun {
  /** One more than the last turn's. `apply` accepts each number once, so two leaders cannot begin the same run. */
  readonly number: number;
  /** All times of the schedule up to this one are served by it. */
  readonly servesMs: number;
  readonly cause: Cause;
  /** Of a backup. */
  readonly type?: BackupType;
  /** From 1. */
  readonly attempt: number;
  /** The WAL file that the archive lacks. It and the next two go on from turn to turn, so that each is acted on once. */
  readonly gap?: string;
  /** Of the tablespaces for which it is due, as in `CheckStatus`. */
  readonly tablespaceMark?: string;
  /** The rehearsal that has failed. */
  readonly rehearsalId?: string;
}

export interface Turn extends DueRun {
  readonly operationId: string;
  /** Absent: it runs, has succeeded, or was cancelled. */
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

/** Where a rehearsal failed: in the backup's `files`, in the `wal` after it, or in the `contents` of the recovered data. */
export type FaultKind = "files" | "wal" | "contents";

/** What a rehearsal says of its backup. Without a fault it has succeeded. */
export interface Rehearsed {
  readonly backup: string;
  /** When that ended. */
  readonly backupAtMs: number;
  readonly fault?: FaultKind;
  /** The fault rests on evidence. Absent: release 0.4.0 may have taken a busy store or a wrong query for one. Since feature level 7. */
  readonly isProven?: true;
}

/** It stands until a rehearsal of that backup succeeds. */
export interface Fault extends Omit<Rehearsed, "fault"> {
  readonly kind: FaultKind;
  readonly operationId: string;
  readonly atMs: number;
  /** The backup had passed before, so damaged contents come from later WAL. */
  readonly hadPassed?: true;
  /** The end of the first newer backup that has passed. Absent: none has, and the fault is open. */
  readonly passedAtMs?: number;
}

const FIRST_RETRY_MS = 10_000;
const RETRY_MS_MAX = 24 * 3_600_000;
/** A rehearsal that fails again and again has found something. */
const REHEARSAL_ATTEMPTS_MAX = 3;

/** Ever more rarely: an attempt may copy for hours before it fails. Infinite: there is none. */
export function retryAtMs(job: Job, { turn }: JobRecord): number {
  if (turn?.failure === undefined || (job === "rehearsal" && turn.attempt >= REHEARSAL_ATTEMPTS_MAX))
    return Infinity;
  return turn.failure.atMs + Math.min(RETRY_MS_MAX, FIRST_RETRY_MS * 4 ** (turn.attempt - 1));
}
