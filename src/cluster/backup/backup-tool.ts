/**
 * The program that takes a host's backups, with its settings. Only the host's file can name the program, and
 * the API never sets one (`roadmap/0009`).
 */

export type BackupTool = PgBasebackup | PgBackRest;

export interface PgBasebackup {
  readonly kind: "pg_basebackup";
  /** The directory that holds the backups, each in a subdirectory. */
  readonly directory: string;
  /**
   * The directory into which `archive_command` puts WAL. Null if the host's file does not name it, in which
   * case no WAL is removed.
   */
  readonly walDirectory: string | null;
}

export interface PgBackRest {
  readonly kind: "pgbackrest";
  /** The path of pgBackRest's executable, or a name in `PATH`. */
  readonly program: string;
  readonly stanza: string;
  /** The path of pgBackRest's configuration file. If null, pgBackRest uses its default. */
  readonly configFile: string | null;
  /**
   * The number N of the repository, as in pgBackRest's `repoN-…` options. If null, pgBackRest uses its first
   * repository.
   */
  readonly repository: number | null;
}

/**
 * A backup tool as the host's file configures it. If `stanza` is null, the stanza that the spec names is
 * used.
 */
export type ConfiguredBackupTool =
  PgBasebackup | (Omit<PgBackRest, "stanza"> & { readonly stanza: string | null });

/** The part of a member's status that describes its backup tool. */
export interface BackupToolReport {
  /** The tool with which this host takes backups. Absent if the member is a witness. */
  readonly backupTool?: BackupTool["kind"] | "none";
  /**
   * The state of pgBackRest's stanza. Absent if no stanza is needed, or if no server with the cluster's data
   * runs on this host.
   */
  readonly stanza?: StanzaStatus;
}

/** The result of a member's last check of pgBackRest's repositories. */
export interface StanzaStatus {
  readonly name: string;
  /**
   * `ready` means that every repository has the stanza for the cluster's current data. `pending` means that
   * the stanza is being checked, created or upgraded.
   */
  readonly state: "ready" | "pending" | "unusable";
  /**
   * Why the stanza is `unusable`. `reason` and `problem` are set only in that state. With the reason
   * `failed`, `problem` holds pgBackRest's error message.
   */
  readonly reason?: "failed" | "foreign" | "missing";
  readonly problem?: string;
}

/** The state of the stanza in one pgBackRest repository. */
export interface RepositoryStanza {
  /** The number N of the repository, as in pgBackRest's `repoN-…` options. */
  readonly key: number;
  /**
   * The system identifier of the data whose WAL the stanza currently accepts. Null if the repository has no
   * such stanza, or if the identifier is unknown.
   */
  readonly system: string | null;
  /** The reason why the repository cannot be read. */
  readonly problem?: string;
}

/**
 * The cluster state's record of a stanza: the repositories in which it has been seen, and the cluster's
 * system identifier at the last time that it was seen.
 */
export interface RecordedStanza {
  readonly name: string;
  readonly system: string;
  readonly repositories: readonly number[];
}

export const STANZA_STEPS = ["stanza-create", "stanza-upgrade"] as const;

export type StanzaStep = (typeof STANZA_STEPS)[number];

/** Describes a stanza as the location of backups, for use in messages. */
export function describeStanzaLocation(stanza: string): string {
  return `pgBackRest's stanza ${stanza}`;
}

export const STANZA_NAME_PATTERN = /^\w[\w.-]{0,99}$/;

/**
 * A differential backup has the changes since the last full backup. An incremental backup has the changes
 * since the last backup of any type.
 */
export const BACKUP_TYPES = ["full", "differential", "incremental"] as const;

export type BackupType = (typeof BACKUP_TYPES)[number];
