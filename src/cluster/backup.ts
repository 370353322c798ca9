/** Full backups of PostgreSQL's data, made by guacamole. */

import type { Position } from "../base/lsn.ts";

export interface Backup {
  /** Of its directory. */
  readonly name: string;
  /** On whose host it was made. */
  readonly member: string;
  readonly startedAtMs: number;
  /** From this moment on everything can be restored, as far as the archive has the WAL. */
  readonly endedAtMs: number;
  /** The WAL file in which its recovery begins. */
  readonly startWal: string;
  /** From here on its data is consistent, by its manifest. Absent: that is missing, or a supervisor of 0.3.0 lists it. */
  readonly end?: Position;
  readonly bytes: number;
  readonly isVerified: boolean;
}

/** What a member's supervisor says of backups. */
export interface BackupReport {
  readonly directory: string;
  /** The complete ones in the directory, oldest first. */
  readonly backups: readonly Backup[];
  /** One is being made now. */
  readonly running: {
    readonly name: string;
    readonly doneBytes: number | null;
    readonly totalBytes: number | null;
  } | null;
  /** Why the last one failed that was begun here. */
  readonly problem: string | null;
  /** The last one that was begun here, and its operation. Absent: none since the supervisor started, or it had no operation. */
  readonly begun?: { readonly name: string; readonly operationId: string };
}

export type BackupQuestion =
  | {
      readonly kind: "make-backup";
      readonly directory: string;
      readonly member: string;
      readonly operationId?: string;
    }
  | { readonly kind: "list-backups"; readonly directory: string };

/**
 * Asked of the primary. `close-wal`: it commits and ends its WAL file, whose name is the answer; null: it does not archive.
 * `checkpoint-tablespaces`: it writes a checkpoint if a tablespace is newer than the last one, and answers with its WAL position; else null.
 */
export type Preparation = "close-wal" | "checkpoint-tablespaces";
