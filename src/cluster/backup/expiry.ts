/**
 * The types for the removal of old backups and WAL (`docs/reference/archive-and-restore.md`): what the hosts report, what
 * the leader decides, and what the Raft log records.
 */
import type { TimelineId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import { OPERATION_RULES } from "../history/operation-table.ts";
import type { Operation } from "../state.ts";
import type { Backup } from "./backup.ts";
import type { BackupTool, BackupType } from "./backup-tool.ts";

/**
 * Returns a running operation that reads backups or the archive, or that changes which backups are needed.
 */
export function operationReadingBackups(operations: readonly Operation[]): Operation | undefined {
  return operations.find(({ kind, status }) => status === "running" && OPERATION_RULES[kind].readsBackups);
}

/** A supervisor's report on its backup storage, which is requested before and after a removal. */
export interface StorageReport {
  /** The host's backups. Null if the host has no backup tool. */
  readonly store: BackupStore | null;
  /** The work on this host that a removal must not disturb. Null if there is none. */
  readonly work: "restore" | "clone" | "backup" | null;
  readonly isRemoving: boolean;
  /** A count that rises while a search for old WAL makes progress. Absent if none runs. */
  readonly walFilesSeen?: number;
  /**
   * Values from the control file of the member's data. After a start, PostgreSQL replays WAL from `redoLsn`.
   * Null if the member does not have the cluster's data.
   */
  readonly data: { readonly redoLsn: Lsn; readonly segmentBytes: number } | null;
}

export interface BackupStore {
  readonly tool: BackupTool["kind"];
  /** The backups in the storage, oldest first. */
  readonly backups: readonly Backup[];
  /**
   * The location of the backup directory. Absent for a pgBackRest repository, because pgBackRest itself
   * notices when its repository is missing.
   */
  readonly place?: BackupLocation;
  /** Whether the host can remove old WAL. False if `wal-dir` is not set. */
  readonly removesWal: boolean;
  /** True if a removal was interrupted, and files of its backups remain. */
  readonly hasLeftovers: boolean;
}

/** The path of `backup-dir` with symbolic links resolved, and the mount point of its file system. */
export interface BackupLocation {
  readonly directory: string;
  readonly mountPoint: string;
}

/** A supervisor's `StorageReport`, to which the member has added readings of its clock. */
export interface HostStorage extends StorageReport {
  /** The member's wall clock time, without recent forward jumps (`decision/backup/steady-clock.ts`). */
  readonly steadyMs: number;
  /** How long the member has been watching its wall clock for jumps. */
  readonly watchedMs: number;
}

/** The boundary below which archived WAL is removed. */
export interface WalRemovalBoundary {
  /** A WAL file name. The files at earlier positions than this file are removed. */
  readonly before: string;
  /**
   * The files of timelines after this one are retained, because a restore may start a new timeline at an
   * early position.
   */
  readonly timeline: TimelineId;
  /**
   * The name of a file that `restore_command` has returned. A directory that lacks this file is not the
   * archive.
   */
  readonly evidence: string;
}

/** One step of a removal on one host. `look-at-wal` only checks for old WAL, and removes nothing. */
export type RemovalStep =
  | { readonly kind: "remove-backups"; readonly names: readonly string[] }
  | { readonly kind: "look-at-wal" | "remove-wal"; readonly cut: WalRemovalBoundary };

export interface RemovalStepResult {
  /** Whether WAL from before the removal boundary (`cut`) still exists after the step. */
  readonly hasOldWal?: boolean;
  /** Set if the step has not started because other work came first, or if it has not finished yet. */
  readonly isPutOff?: true;
}

/**
 * The reasons why a backup is retained. For `unproven`, `clock`, `standby` and `held`, the retention policy
 * by itself would let the backup expire.
 */
export const KEEP_REASONS = [
  "window",
  "cover",
  "count",
  "newest",
  "replaced-history",
  "chain",
  "foreign",
  "unproven",
  "clock",
  "standby",
  "held",
] as const;

export type KeepReason = (typeof KEEP_REASONS)[number];

export interface BackupRetentionVerdict {
  readonly name: string;
  readonly type: BackupType;
  readonly endedAtMs: number;
  /** The reason why the backup is retained. Null if the backup is to be removed. */
  readonly stays: { readonly reason: KeepReason; readonly why: string } | null;
}

/**
 * A problem of the retention. Either something prevents the removal of what has expired, or a removal has
 * failed.
 */
export interface RetentionProblem {
  /** The cause of the problem, as a clause that fits into a longer sentence. */
  readonly why: string;
  /** What the user can do about the problem, as a sentence. */
  readonly remedy: string;
}

/** The leader's report on the retention. */
export interface ExpiryReport {
  /** All backups with the decision on each, oldest first. */
  readonly backups: readonly BackupRetentionVerdict[];
  /**
   * The archive is retained from the position of this WAL file on. Null if the entire archive is retained.
   */
  readonly walFrom: string | null;
  /** True if the archive still has WAL from before `walFrom`. */
  readonly hasOldWal: boolean;
  readonly holds: readonly RetentionProblem[];
  readonly failures: readonly RetentionProblem[];
  /** True if every host has listed its backups. */
  readonly isComplete: boolean;
  /** True while a removal is running. */
  readonly isRunning: boolean;
}

/** A warning of the leader about the retention. */
export interface RetentionWarning extends RetentionProblem {
  readonly code: "expiry-failed" | "expiry-held" | "wal-dir-unset";
}
