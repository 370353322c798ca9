/** A clone that begins with a backup, and so spares the primary. */
import type { BackupReport } from "../backup/backup.ts";
import type { RestoreRequest } from "../backup/restore.ts";
import type { Parameters } from "../parameters/parameters.ts";
import type { Lineage } from "../state.ts";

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
