/** A stopped PostgreSQL that starts without guacamole. */
export interface Released {
  readonly dataDirectory: string;
  readonly isStandby: boolean;
  /** The server that a standby receives WAL from. Null: none. */
  readonly follows: string | null;
  readonly startCommand: string;
  /** As in `15/main`: Debian's tools and its service start it. Absent: it was no cluster of Debian's on this host. */
  readonly debianCluster?: string;
  /** What else has to be known or done, a sentence each. */
  readonly notes: readonly string[];
  /** Where guacamole's own files for PostgreSQL are. */
  readonly keptIn: string;
}
