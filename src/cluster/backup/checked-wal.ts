/**
 * The records of the archive check, in which one member fetches the WAL that backups need through
 * `restore_command`. Members share these records in their statuses. None of them is in the Raft log.
 */

import type { TimelineId } from "../../base/ids.ts";
import { hashJson } from "../../base/json-hash.ts";
import type { Position } from "../../base/lsn.ts";
import { restoreCommandOf } from "../parameters/parameters.ts";
import type { ClusterState } from "../state.ts";

/**
 * A file that a backup needs: a segment of the current timeline history, given by its start LSN, or the
 * history file of a timeline.
 */
export type NeededFile = { readonly lsn: number } | { readonly history: TimelineId };

/**
 * A segment boundary with a time. Everything that was committed by `atMs` is in the WAL before this position.
 */
export interface TimedWalPosition extends Position {
  readonly atMs: number;
}

/** The progress of the archive check, from which another member or the next process can continue. */
export interface ArchiveCheckProgress {
  /**
   * The version of this record, which each change increments. Of two records, the one with the higher count
   * is used.
   */
  readonly count: number;
  /** The fingerprint (`restoreCommandHashOf`) of the `restore_command` that returned the files. */
  readonly commandMark: string;
  /** The timeline to whose history all positions in this record refer. */
  readonly timeline: TimelineId;
  /**
   * The LSN ranges of the segments that `restore_command` has returned, in ascending order. No two ranges are
   * adjacent, and `to` is exclusive.
   */
  readonly ranges: readonly { readonly from: number; readonly to: number }[];
  /**
   * `restore_command` has returned the segments from this LSN on only shortly after they were archived,
   * perhaps from a cache that a power failure would empty. Absent in a record that was stored without it.
   */
  readonly youngFromLsn?: number;
  /** The timelines whose history files `restore_command` has returned. */
  readonly histories: readonly TimelineId[];
  /** The latest point up to which the check has fetched the WAL. */
  readonly reached: TimedWalPosition | null;
  /**
   * The point that the check is working towards. The goal does not move until it is reached, because the
   * archive may grow faster than the check proceeds.
   */
  readonly goal: TimedWalPosition | null;
  /**
   * The last file that `restore_command` failed to return. Null if there is none, or if the file has been
   * returned since.
   */
  readonly missing: { readonly file: NeededFile; readonly member: string; readonly why: string } | null;
}

/** What the archive check concludes about the backups that one member sees. */
export interface ArchiveCheckVerdict {
  /** The fingerprint of the `restore_command` that was checked, as in `ArchiveCheckProgress`. */
  readonly commandMark: string;
  /**
   * The oldest backup from which all WAL was returned, and the period that can be restored from it. Null if
   * there is no such backup.
   */
  readonly restorable: { readonly backup: string; readonly fromMs: number; readonly untilMs: number } | null;
  /**
   * The number of files that the backups need. `returnedCount` says how many of them `restore_command` has
   * returned.
   */
  readonly neededCount: number;
  readonly returnedCount: number;
  /**
   * The needed file that the archive does not return, so that the check cannot proceed. `isGap` is set if the
   * newest backup needs the file and a new backup would not.
   */
  readonly missing: {
    readonly wal: string;
    readonly member: string;
    readonly why: string;
    readonly isGap?: true;
    /**
     * A member that has the file, but could not put it into the archive. Absent if no such member is known.
     */
    readonly refused?: { readonly member: string; readonly result: "refused" | "cut-short" | "other" };
  } | null;
}

/** A member's part in the archive check, which it publishes in its status. */
export interface ArchiveCheckStatus {
  /**
   * The number of backups that the member's host has, on any timeline history. Null if they have not been
   * listed yet, or cannot be listed.
   */
  readonly backupCount: number | null;
  /**
   * The time at which the newest backup on the current timeline history finished. Null if there is no such
   * backup.
   */
  readonly newestBackupAtMs: number | null;
  /**
   * The ids of the keys that can decrypt the cluster state in the newest backup. Absent if that backup
   * contains no cluster state.
   */
  readonly stateKeys?: readonly string[];
  /** The name of the newest backup, if that backup has pages with wrong checksums. */
  readonly withDamagedPages?: string;
  /** Set if a tablespace was created after the newest backup. */
  readonly lacksTablespace?: true;
  /**
   * A fingerprint of the tablespaces, which changes with each further tablespace. It is set together with
   * `lacksTablespace`.
   */
  readonly tablespaceMark?: string;
  /**
   * True if the member's supervisor failed to carry out the last fetch. The member then leaves the check to
   * other members for a while.
   */
  readonly isUnable: boolean;
  /** The newest record of the check's progress that this member knows. */
  readonly checked: ArchiveCheckProgress | null;
  /** The conclusion of the check. Only the member that runs the check has one. */
  readonly verdict: ArchiveCheckVerdict | null;
}

/**
 * Returns a hash that identifies the cluster's `restore_command` without revealing it, because the command
 * may contain keys. After a change of the major version the hash includes the system identifier, because
 * pgBackRest's command is the same for every major version.
 */
export function restoreCommandHashOf({
  clusterId,
  spec,
  systemIdentifier,
  formerSystems,
}: ClusterState): string {
  // The system identifier is omitted until the first change of the major version, because stored records have
  // the hash without it.
  const systemSuffix = formerSystems === undefined ? "" : ` ${systemIdentifier}`;
  return hashJson(`${clusterId} ${restoreCommandOf(spec)}${systemSuffix}`);
}
