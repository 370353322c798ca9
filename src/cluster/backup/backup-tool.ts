/** The program that makes a host's backups. Only the host's file names it: the API never sets a program (`roadmap/0009`). */

export type BackupTool = PgBasebackup | PgBackRest;

export interface PgBasebackup {
  readonly kind: "pg_basebackup";
  /** Each backup is a directory in this one. */
  readonly directory: string;
  /** Where `archive_command` puts WAL. Null: the file does not say, and no WAL is removed. */
  readonly walDirectory: string | null;
}

export interface PgBackRest {
  readonly kind: "pgbackrest";
  /** A path, or a name in `PATH`. */
  readonly program: string;
  readonly stanza: string;
  /** Null: pgBackRest finds its own. */
  readonly configFile: string | null;
  /** The N of `repoN-…`. Null: pgBackRest's first. */
  readonly repository: number | null;
}

export const STANZA = /^\w[\w.-]{0,99}$/;

/** A differential backup has the changes since the last full one, an incremental one those since the last of any type. */
export const BACKUP_TYPES = ["full", "differential", "incremental"] as const;

export type BackupType = (typeof BACKUP_TYPES)[number];

/** A tool in a question to the supervisor. Members and supervisors of 0.3.0 know only `directory`. */
export interface ToolFields {
  readonly tool?: BackupTool;
  readonly directory?: string;
}

/** The fields that a supervisor of any release reads. */
export function toolFields(tool: BackupTool): ToolFields {
  return tool.kind === "pg_basebackup" ? { tool, directory: tool.directory } : { tool };
}

/** @throws {Error} if the question names none. */
export function toolIn({ tool, directory }: ToolFields): BackupTool {
  if (tool !== undefined) return tool;
  if (directory === undefined) throw new Error("the question names no tool for backups");
  return { kind: "pg_basebackup", directory, walDirectory: null };
}
