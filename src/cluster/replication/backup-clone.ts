/** Types for a clone that starts from a backup, which spares the primary the load of a full copy. */
import type { MemberId } from "../../base/ids.ts";
import type { BackupReport } from "../backup/backup.ts";
import type { RestoreRequest } from "../backup/restore.ts";
import type { Parameters } from "../parameters/parameters.ts";
import type { TimelineLineage } from "../safety/epoch-state.ts";
import { type ClusterState, memberById } from "../state.ts";

/** The prefix of each phase of a clone from a backup. The backup's name follows the prefix. */
export const BACKUP_PHASE_PREFIX = "from backup ";

/**
 * Checks whether a member should be cloned from a backup. The choice that was made with `member reinit` takes
 * precedence over the spec.
 */
export function shouldCloneFromBackup(state: ClusterState, id: MemberId): boolean {
  return (memberById(state, id)?.cloneFrom ?? state.spec.backups?.cloneFrom) === "backup";
}

/** The progress of a running clone from a backup. */
export interface BackupCloneProgress {
  /** The backup's name, followed by the clone's present step. */
  readonly step: string;
  /** The time from the start of the clone to its latest progress. */
  readonly workedMs: number;
  /** The time since the clone's latest progress. */
  readonly stillMs: number;
}

/**
 * The backup from which a member is cloned, and the primary's timeline history, which leads from the backup
 * to the present.
 */
export interface BackupToClone extends Pick<TimelineLineage, "timeline" | "ancestors"> {
  readonly name: string;
  readonly bytes: number;
  readonly source: RestoreRequest["source"];
  readonly systemIdentifier: string;
  /** The command that fetches archived WAL, in the syntax of PostgreSQL's `restore_command`. */
  readonly restoreCommand: string;
  /**
   * Identifies the primary's timeline by its first WAL record (`postgres/wal/timeline-fingerprint.ts`).
   * Absent if that record is unknown.
   */
  readonly timelineMark?: string;
  /** The subset of the member's PostgreSQL parameters that WAL replay needs. */
  readonly parameters: Parameters;
}

/** The backups that a member's host can list, or the reason why the host can use none. */
export type BackupListing = { readonly report: BackupReport } | { readonly problem: string };
