/** A clone that begins with a backup, and so spares the primary. */
import type { MemberId } from "../../base/ids.ts";
import type { BackupReport } from "../backup/backup.ts";
import type { RestoreRequest } from "../backup/restore.ts";
import type { Parameters } from "../parameters/parameters.ts";
import { type ClusterState, type Lineage, memberById } from "../state.ts";

/** Each phase of such a clone begins so, followed by the backup's name. */
export const FROM_BACKUP = "from backup ";

/** What `member reinit` has chosen comes before the spec. */
export function wantsBackup(state: ClusterState, id: MemberId): boolean {
  return (memberById(state, id)?.cloneFrom ?? state.spec.backups?.cloneFrom) === "backup";
}

/** A clone from a backup that runs. */
export interface BackupAttempt {
  /** The backup's name, and the step. */
  readonly step: string;
  /** From its beginning to its last progress. */
  readonly workedMs: number;
  /** Since its last progress. */
  readonly stillMs: number;
}

/** The backup of a clone, and the primary's history, which leads from there to the present. */
export interface BackupToClone extends Pick<Lineage, "timeline" | "ancestors"> {
  readonly name: string;
  readonly bytes: number;
  readonly source: RestoreRequest["source"];
  readonly systemIdentifier: string;
  /** As PostgreSQL's `restore_command`. */
  readonly restoreCommand: string;
  /** Of the primary's timeline (`postgres/wal/timeline-mark.ts`). Absent: not known. */
  readonly timelineMark?: string;
  /** Those of the member's parameters that replay needs. */
  readonly parameters: Parameters;
}

/** The backups that a member's host sees, or why it can use none. */
export type SeenBackups = { readonly report: BackupReport } | { readonly problem: string };
