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

/** As the host's file has it. A stanza that is null is the one that the spec names. */
export type HostTool = PgBasebackup | (Omit<PgBackRest, "stanza"> & { readonly stanza: string | null });

/** A member's part of its status. */
export interface ToolReport {
  /** With what this host makes backups. Absent: a witness, or an older release. */
  readonly backupTool?: BackupTool["kind"] | "none";
  /** Absent: no stanza is needed, no server runs here with the cluster's data, or an older release. */
  readonly stanza?: StanzaStatus;
}

/** What a member's last look at pgBackRest's repositories has shown. */
export interface StanzaStatus {
  readonly name: string;
  /** `ready`: each has the stanza for the cluster's present data. `pending`: it is being looked at, created or upgraded. */
  readonly state: "ready" | "pending" | "unusable";
  /** These two go with `unusable`. `failed`: the problem has pgBackRest's words. */
  readonly reason?: "failed" | "foreign" | "missing";
  readonly problem?: string;
}

/** The stanza in one repository. */
export interface RepositoryStanza {
  /** The N of `repoN-…`. */
  readonly key: number;
  /** The system identifier whose WAL it takes now. Null: there is no such stanza, or that is not known. */
  readonly system: string | null;
  /** Why the repository cannot be read. */
  readonly problem?: string;
}

/** These repositories have had the stanza, last for this system identifier of the cluster. */
export interface NotedStanza {
  readonly name: string;
  readonly system: string;
  readonly repositories: readonly number[];
}

export const STANZA_STEPS = ["stanza-create", "stanza-upgrade"] as const;

export type StanzaStep = (typeof STANZA_STEPS)[number];

/** Where its backups are, in words. */
export function placeOfStanza(stanza: string): string {
  return `pgBackRest's stanza ${stanza}`;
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
  if (directory === undefined) throw new Error("the request names no backup tool");
  return { kind: "pg_basebackup", directory, walDirectory: null };
}
