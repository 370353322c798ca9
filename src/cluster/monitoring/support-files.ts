/** The files that a support bundle has of each member, in the order in which they are asked for. */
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

/** A file travels in one message between members, on the connection that also carries heartbeats. */
export const FILE_BYTES_MAX = 1024 * 1024;

export interface SupportFile {
  readonly name: string;
  /** `missing`: it could not be had. `none`: this host has no such thing. */
  readonly state: "included" | "missing" | "none";
  readonly text: string;
  /** Why it is not included, or what it lacks. */
  readonly note: string | null;
}

/** What a bundle has of one member. */
export interface MemberFiles {
  readonly member: string;
  readonly files: readonly SupportFile[];
  /** Why the member gave no files, or no further ones. Null: it answered for each. */
  readonly problem: string | null;
}
