/** The result of `guacamole release`: a stopped PostgreSQL that can be started without guacamole. */
export interface ReleaseResult {
  readonly dataDirectory: string;
  readonly isStandby: boolean;
  /** The server from which a standby receives WAL. Null if there is none. */
  readonly follows: string | null;
  readonly startCommand: string;
  /**
   * The name of the Debian cluster, such as `15/main`, under which Debian's tools and service start the
   * server. Absent if the server was not a Debian cluster on this host.
   */
  readonly debianCluster?: string;
  /** What else the operator has to know or do, one sentence each. */
  readonly notes: readonly string[];
  /** What guacamole has done for this server, and nothing does any more, one sentence each. */
  readonly ends: readonly string[];
  /** The directory in which guacamole's own files for this PostgreSQL remain. */
  readonly keptIn: string;
}
