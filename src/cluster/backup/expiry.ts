/** The removal of old backups and WAL (`docs/backup-retention.md`): what hosts report, what the leader decides, and what the log records. */
import type { TimelineId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import { OPERATIONS } from "../history/operation-table.ts";
import type { Operation } from "../state.ts";
import type { Backup } from "./backup.ts";
import type { BackupTool, BackupType } from "./backup-tool.ts";

/** A running operation that reads backups or the archive, or changes which of them are needed. */
export function readingOperation(operations: readonly Operation[]): Operation | undefined {
  return operations.find(({ kind, status }) => status === "running" && OPERATIONS[kind].readsBackups);
}

/** What a supervisor says before and after a removal. */
export interface StorageReport {
  /** Null: its host has no tool for backups. */
  readonly store: BackupStore | null;
  /** What it does now that a removal must not disturb. Null: nothing. */
  readonly work: "restore" | "clone" | "backup" | null;
  readonly isRemoving: boolean;
  /** By its control file. After a start it replays from `redoLsn`. Null: it has no data. */
  readonly data: { readonly redoLsn: Lsn; readonly segmentBytes: number } | null;
}

export interface BackupStore {
  readonly tool: BackupTool["kind"];
  /** Oldest first. */
  readonly backups: readonly Backup[];
  /** Absent: it is a repository, whose tool notices when it is not there. */
  readonly place?: BackupPlace;
  /** False: `wal-dir` is not set. */
  readonly removesWal: boolean;
  /** A removal was interrupted, and files of its backups are left. */
  readonly hasLeftovers: boolean;
}

/** `backup-dir` without links, and where its file system is mounted. */
export interface BackupPlace {
  readonly directory: string;
  readonly mountPoint: string;
}

/** What a member adds to that. */
export interface HostStorage extends StorageReport {
  /** Its wall clock without recent jumps ahead (`decision/backup/steady-clock.ts`). */
  readonly steadyMs: number;
  /** For how long it has watched that clock. Absent: release 0.4.0 does not say. */
  readonly watchedMs?: number;
}

/** Which WAL goes. */
export interface WalCut {
  /** Files at earlier positions than this one go. */
  readonly before: string;
  /** Files of later timelines stay: a restore may begin one at an early position. */
  readonly timeline: TimelineId;
  /** A file that `restore_command` has returned. A directory without it is not the archive. */
  readonly evidence: string;
}

/** One step on one host. `look-at-wal` removes nothing. */
export type RemovalStep =
  | { readonly kind: "remove-backups"; readonly names: readonly string[] }
  | { readonly kind: "look-at-wal" | "remove-wal"; readonly cut: WalCut };

export interface StepResult {
  /** Whether WAL from before the cut is there, after the step. */
  readonly hasOldWal?: boolean;
  /** It has not begun, because other work came first, or has not ended yet. */
  readonly isPutOff?: true;
}

/** Why a backup stays. From `unproven` on, the retention alone would let it go. */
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

export interface JudgedBackup {
  readonly name: string;
  readonly type: BackupType;
  readonly endedAtMs: number;
  /** Null: it goes. */
  readonly stays: { readonly reason: KeepReason; readonly why: string } | null;
}

/** Something keeps what the retention would let go, or a removal has failed. */
export interface Hindrance {
  /** A clause. */
  readonly why: string;
  /** A sentence. */
  readonly remedy: string;
}

/** What the leader tells of the retention. */
export interface ExpiryReport {
  /** Oldest first. */
  readonly backups: readonly JudgedBackup[];
  /** The archive is kept from the position of this file on. Null: all of it is. */
  readonly walFrom: string | null;
  /** There is WAL from before that. */
  readonly hasOldWal: boolean;
  readonly holds: readonly Hindrance[];
  readonly failures: readonly Hindrance[];
  /** Every host has listed its backups. */
  readonly isComplete: boolean;
  /** A removal runs now. */
  readonly isRunning: boolean;
}

/** The leader's warnings. */
export interface RetentionTrouble extends Hindrance {
  readonly code: "expiry-failed" | "expiry-held" | "wal-dir-unset";
}
