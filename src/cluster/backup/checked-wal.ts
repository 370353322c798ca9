/** What `restore_command` was seen to return of the WAL that backups need. Members tell each other; none of it is in the log. */

import type { TimelineId } from "../../base/ids.ts";
import { hashJson } from "../../base/json-hash.ts";
import type { Position } from "../../base/lsn.ts";
import { restoreCommandOf } from "../parameters/parameters.ts";
import type { ClusterState } from "../state.ts";

/** A segment of the present history by where it begins, or the history file of a timeline. */
export type NeededFile = { readonly lsn: number } | { readonly history: TimelineId };

/** What was committed by `atMs` is in the WAL before this position, the end of a segment. */
export interface WalMark extends Position {
  readonly atMs: number;
}

/** The work that is done, so that another member or the next process goes on from there. */
export interface CheckedWal {
  /** Counts the changes: of two records the one with the higher count holds. */
  readonly count: number;
  /** `commandMarkOf` the command that returned the files. */
  readonly commandMark: string;
  /** Positions are on the history of this timeline. */
  readonly timeline: TimelineId;
  /** Segments that were returned, in their order. Ranges do not touch, and `to` is not part of one. */
  readonly ranges: readonly { readonly from: number; readonly to: number }[];
  /**
   * Segments from here on were returned only a moment after they were archived, perhaps from a cache that a power cut empties. Absent: the
   * record is of a release before 0.5.0.
   */
  readonly youngFromLsn?: number;
  /** Timelines whose history files were returned. */
  readonly histories: readonly TimelineId[];
  /** The latest mark that the check has reached. */
  readonly reached: WalMark | null;
  /** The mark that it works towards. It stays until it is reached: the archive's end may move faster than the check. */
  readonly goal: WalMark | null;
  /** The last file that was not returned, unless it was since. */
  readonly missing: { readonly file: NeededFile; readonly member: string; readonly why: string } | null;
}

/** What follows from the check for the backups that one member sees. */
export interface RestoreVerdict {
  /** As in `CheckedWal`. */
  readonly commandMark: string;
  /** The oldest backup from which all WAL was returned, and up to which moment. Null: there is none. */
  readonly restorable: { readonly backup: string; readonly fromMs: number; readonly untilMs: number } | null;
  /** How many files the backups need, and how many of these were returned. */
  readonly neededCount: number;
  readonly returnedCount: number;
  /** The file at which the check stands. `isGap`: the newest backup needs it, and a new backup would not. */
  readonly missing: {
    readonly wal: string;
    readonly member: string;
    readonly why: string;
    readonly isGap?: true;
    /** This member has the file, and could not put it into the archive. Absent: that is not known of any. */
    readonly refused?: { readonly member: string; readonly result: "refused" | "cut-short" | "other" };
  } | null;
}

/** A member's part in the check. */
export interface CheckStatus {
  /** How many backups its host has, of any history. Null: they are not listed yet, or cannot be. */
  readonly backupCount: number | null;
  /** When the newest one on the present history ended. Null: there is none. */
  readonly newestBackupAtMs: number | null;
  /** The keys that open its cluster state. Absent: it has none. */
  readonly stateKeys?: readonly string[];
  /** The name of the newest backup, if it has pages with wrong checksums. */
  readonly withDamagedPages?: string;
  /** A tablespace was created after the newest backup. */
  readonly lacksTablespace?: true;
  /** With `lacksTablespace`: it changes with each further one. */
  readonly tablespaceMark?: string;
  /** Its supervisor did not do the last check, so it leaves the work to others for a while. */
  readonly isUnable: boolean;
  /** The newest record that it knows. */
  readonly checked: CheckedWal | null;
  /** Only of the member that checks. */
  readonly verdict: RestoreVerdict | null;
}

/** Tells one `restore_command` of one cluster from another without showing it: it may hold keys. pgBackRest's is the same for each major. */
export function commandMarkOf({ clusterId, spec, systemIdentifier, formerSystems }: ClusterState): string {
  // Until the first change of the major, members of earlier releases must come to the same mark.
  const system = formerSystems === undefined ? "" : ` ${systemIdentifier}`;
  return hashJson(`${clusterId} ${restoreCommandOf(spec)}${system}`);
}
