/** The files that a support bundle has for each member, in the order in which they are requested. */
export const SUPPORT_FILES = [
  "host.json",
  "guacamole.toml",
  "status.json",
  "consensus.json",
  "explain.json",
  "upgrade.json",
  "slots.json",
  "metrics.txt",
  "spec.json",
  "spec-history.json",
  "failovers.json",
  "operations.json",
  "events.jsonl",
  "member.log",
  "journal.log",
  "supervisor.json",
  "supervisor.log",
  "postgresql-settings.txt",
  "postgresql-control.txt",
  "postgresql.log",
  "postgresql-collector.log",
  "pgbouncer.ini",
  "pooler.log",
] as const;

export type SupportFileName = (typeof SUPPORT_FILES)[number];

/**
 * The size limit of one file. A file is sent in one message between members, on the connection that also
 * carries the heartbeats.
 */
export const FILE_BYTES_MAX = 1024 * 1024;

export interface SupportFile {
  readonly name: string;
  /** `missing` means that reading the file failed, and `none` that this host has no such file. */
  readonly state: "included" | "missing" | "none";
  readonly text: string;
  /** Why the file is not included, or which part of it is left out. */
  readonly note: string | null;
}

/** The files of one member in a support bundle. */
export interface MemberFiles {
  readonly member: string;
  readonly files: readonly SupportFile[];
  /** Why the member sent no files, or stopped sending them. Null if it answered the request for each file. */
  readonly problem: string | null;
}
