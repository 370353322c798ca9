/** Backups of PostgreSQL's data, made by guacamole. */

import type { Lsn, Position } from "../../base/lsn.ts";
import type { ClusterState } from "../state.ts";
import type { BackupType } from "./backup-tool.ts";
import type { RestoreRequest } from "./restore.ts";

export interface Backup {
  /** Of its directory, or pgBackRest's label. */
  readonly name: string;
  /** On whose host it was made. Empty: guacamole did not make it. */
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
  /** pgBackRest has copied pages whose checksums are wrong. */
  readonly hasDamagedPages?: true;
  /** Absent: its control file is missing, or a supervisor of 0.3.0 lists it. */
  readonly systemIdentifier?: string;
  /** Absent: it is full. */
  readonly type?: BackupType;
  /** The name of the backup that it builds on. Absent: it is full. */
  readonly prior?: string;
  /** The shell command that brings it to `%p`. Absent: it is the directory `name` in that of the report. */
  readonly command?: string;
  /** The member's data has a tablespace that it lacks, and recovery stops where that was created. */
  readonly lacksTablespace?: true;
  /** The ids of the keys that open the cluster state in it. Absent: it has none. */
  readonly stateKeys?: readonly string[];
}

/** Clusters that were built one after the other may share a directory for backups. One that is being removed is the cluster's no more. */
export function isBackupOf(
  { systemIdentifier, expiry }: Pick<ClusterState, "systemIdentifier" | "expiry">,
  backup: Backup,
): boolean {
  const isExpiring = expiry?.backups?.includes(backup.name) === true;
  return !isExpiring && (backup.systemIdentifier ?? systemIdentifier) === systemIdentifier;
}

/** Each full backup with those that build on it, oldest first. A set stays or goes as a whole. */
export function setsOf(backups: readonly Backup[]): readonly (readonly Backup[])[] {
  const roots = new Map<string, string>();
  for (const { name, prior } of backups)
    roots.set(name, prior === undefined ? name : (roots.get(prior) ?? prior));
  return [...Map.groupBy(backups, ({ name }) => roots.get(name)).values()];
}

/** How far a copy is. `pg_basebackup` counts bytes, and pgBackRest gives a percentage. Neither: it has not begun. */
export interface BackupProgress {
  readonly doneBytes: number | null;
  readonly totalBytes: number | null;
  readonly percent?: number;
}

/** It lies among the backups, and is not listed as one. */
export interface DamagedEntry {
  readonly name: string;
  readonly why: string;
}

/** What a member's supervisor says of backups. */
export interface BackupReport {
  /** For backups that have a `command`: words that say where they are. */
  readonly directory: string;
  /** The complete ones in the directory, oldest first. */
  readonly backups: readonly Backup[];
  /** Absent: there is none. */
  readonly damaged?: readonly DamagedEntry[];
  /** One is being made now. pgBackRest gives it another name at its end. */
  readonly running: ({ readonly name: string } & BackupProgress) | null;
  /** Why the last one failed that was begun here. */
  readonly problem: string | null;
  /** The last one that was begun here, and its operation. Absent: none since the supervisor started, or it had no operation. */
  readonly begun?: {
    readonly name: string;
    readonly operationId: string;
    readonly isComplete?: true;
    /** Sentences about a complete one. */
    readonly remarks?: readonly string[];
  };
}

/**
 * Asked of the primary. `close-wal`: if it archives, it commits and ends its WAL file. `checkpoint-tablespaces`: if a tablespace is newer than
 * the last checkpoint, it writes one.
 */
export type Preparation = "close-wal" | "checkpoint-tablespaces";

/** Where the primary's WAL ends after that, and in which file. */
export interface WalEnd {
  readonly lsn: Lsn;
  readonly wal: string;
}

/** The result of a backup's operation. Its record has the name nowhere else. */
export function completeMessage(name: string, directory = "", remarks: readonly string[] = []): string {
  return [`${name} is complete in ${directory}`, ...remarks].join(". ");
}

/** Whether it is the last one that the cluster has recorded as made. */
export function isLastMade({ jobs }: Pick<ClusterState, "jobs">, name: string): boolean {
  return jobs?.backup?.succeeded?.line.message?.startsWith(completeMessage(name)) === true;
}

/** How a restore gets a backup of this report. */
export function restoreSourceOf(
  { directory }: BackupReport,
  { name, command }: Backup,
): RestoreRequest["source"] {
  return command === undefined
    ? { kind: "directory", value: `${directory}/${name}` }
    : { kind: "command", value: command };
}
