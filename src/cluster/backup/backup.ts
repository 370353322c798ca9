/**
 * The types that describe backups of PostgreSQL's data and a supervisor's report on them, with small
 * functions on both.
 */

import type { Lsn, Position } from "../../base/lsn.ts";
import type { ClusterState } from "../state.ts";
import type { BackupType } from "./backup-tool.ts";
import type { RestoreRequest } from "./restore.ts";

export interface Backup {
  /** The name of the backup's directory, or pgBackRest's label for the backup. */
  readonly name: string;
  /**
   * The name of the member on whose host the backup was taken. Empty if guacamole did not take the backup.
   */
  readonly member: string;
  readonly startedAtMs: number;
  /**
   * The time at which the backup finished. Any later moment can be restored from the backup, as far as the
   * archive has the WAL.
   */
  readonly endedAtMs: number;
  /** The WAL file in which the recovery of this backup starts. */
  readonly startWal: string;
  /**
   * The position from which the backup's data is consistent, according to its manifest. Absent if the
   * manifest is missing.
   */
  readonly end?: Position;
  readonly bytes: number;
  readonly isVerified: boolean;
  /** Set if pgBackRest has copied pages with wrong checksums into the backup. */
  readonly hasDamagedPages?: true;
  /** The system identifier from the backup's control file. Absent if that file is missing. */
  readonly systemIdentifier?: string;
  /** If absent, the backup is a full backup. */
  readonly type?: BackupType;
  /** The name of the backup that this one builds on. Absent for a full backup. */
  readonly prior?: string;
  /**
   * The shell command that restores the backup's files into the directory `%p`. If absent, the backup is the
   * subdirectory `name` of the report's `directory`.
   */
  readonly command?: string;
  /**
   * Set if the member's data has a tablespace that the backup lacks. A recovery of the backup stops where
   * that tablespace was created.
   */
  readonly lacksTablespace?: true;
  /**
   * The ids of the keys that can decrypt the cluster state in the backup. Absent if the backup contains no
   * cluster state.
   */
  readonly stateKeys?: readonly string[];
}

/**
 * Checks whether a backup belongs to this cluster, since clusters that were built one after the other may
 * share a backup directory. A backup that is being removed does not belong to the cluster.
 */
export function isBackupOfCluster(
  { systemIdentifier, expiry }: Pick<ClusterState, "systemIdentifier" | "expiry">,
  backup: Backup,
): boolean {
  const isExpiring = expiry?.backups?.includes(backup.name) === true;
  return !isExpiring && (backup.systemIdentifier ?? systemIdentifier) === systemIdentifier;
}

/** Checks whether a backup is known to be of data that this cluster has never had, also not in another major version. */
export function isBackupOfOtherCluster(
  { systemIdentifier, formerSystems = [] }: Pick<ClusterState, "systemIdentifier" | "formerSystems">,
  backup: Pick<Backup, "systemIdentifier">,
): boolean {
  if (systemIdentifier === null || backup.systemIdentifier === undefined) return false;
  return ![systemIdentifier, ...formerSystems].includes(backup.systemIdentifier);
}

/**
 * Groups backups into backup sets, oldest first. A set is a full backup with the backups that build on it,
 * and is retained or removed as a unit.
 */
export function backupSetsOf(backups: readonly Backup[]): readonly (readonly Backup[])[] {
  const fullBackupNames = new Map<string, string>();
  for (const { name, prior } of backups)
    fullBackupNames.set(name, prior === undefined ? name : (fullBackupNames.get(prior) ?? prior));
  return [...Map.groupBy(backups, ({ name }) => fullBackupNames.get(name)).values()];
}

/**
 * The progress of a running backup. `pg_basebackup` reports bytes, and pgBackRest reports a percentage. If
 * neither is set, the copying has not started.
 */
export interface BackupProgress {
  readonly doneBytes: number | null;
  readonly totalBytes: number | null;
  readonly percent?: number;
}

/** An entry in the backup storage that is damaged, and so is not listed as a backup. */
export interface DamagedEntry {
  readonly name: string;
  readonly why: string;
}

/** A supervisor's report on the backups that its host sees, and on the backup that it is taking. */
export interface BackupReport {
  /**
   * The directory that holds the backups. For backups that have a `command`, it is only a description of
   * their location.
   */
  readonly directory: string;
  /** The complete backups in the directory, oldest first. */
  readonly backups: readonly Backup[];
  /** The damaged entries in the directory. Absent if there are none. */
  readonly damaged?: readonly DamagedEntry[];
  /**
   * The backup that is being taken, or null. With pgBackRest, the backup gets a different name when it
   * finishes.
   */
  readonly running: ({ readonly name: string } & BackupProgress) | null;
  /** The reason why the last backup that was started on this host has failed. */
  readonly problem: string | null;
  /**
   * The last backup that was started on this host, and its operation. Absent if no backup was started since
   * the supervisor started, or if the backup had no operation.
   */
  readonly begun?: {
    readonly name: string;
    readonly operationId: string;
    readonly isComplete?: true;
    /** Remarks about the completed backup, as sentences. */
    readonly remarks?: readonly string[];
  };
}

/**
 * What the primary can be asked to do before a backup or a restore. With `close-wal`, a primary that archives
 * commits a transaction and switches to a new WAL file. With `checkpoint-tablespaces`, it writes a checkpoint
 * if a tablespace is newer than the last checkpoint.
 */
export type WalPreparation = "close-wal" | "checkpoint-tablespaces";

/** The position at which the primary's WAL ends after a `WalPreparation`, and the WAL file in which it ends. */
export interface WalEnd {
  readonly lsn: Lsn;
  readonly wal: string;
}

/**
 * Returns the final message of a successful backup's operation. The operation's record has the backup's name
 * only in this message.
 */
export function backupCompletedMessage(
  name: string,
  directory = "",
  remarks: readonly string[] = [],
): string {
  return [`${name} is complete in ${directory}`, ...remarks].join(". ");
}

/** Checks whether `name` is the last backup that the cluster state records as successful. */
export function isLastSuccessfulBackup({ jobs }: Pick<ClusterState, "jobs">, name: string): boolean {
  return jobs?.backup?.succeeded?.line.message?.startsWith(backupCompletedMessage(name)) === true;
}

/** Returns the directory or the command from which a restore gets a backup that this report lists. */
export function restoreSourceOf(
  { directory }: BackupReport,
  { name, command }: Backup,
): RestoreRequest["source"] {
  return command === undefined
    ? { kind: "directory", value: `${directory}/${name}` }
    : { kind: "command", value: command };
}
