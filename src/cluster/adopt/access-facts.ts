/** What a host reports about who may connect to its running PostgreSQL, for the plan of an adoption. */

export interface AccessFacts {
  readonly hba: RuleFile;
  readonly ident: RuleFile;
  readonly hasTls: boolean;
  /** The system user that runs PostgreSQL. */
  readonly systemUser: string;
  /** The roles whose names start with `guacamole_`. */
  readonly roles: readonly FoundRole[];
  /** The connection limit of the database `postgres`, or -1 if the database has no limit. */
  readonly connectionLimit: number;
}

export interface FoundRole {
  readonly name: string;
  /**
   * True if the role looks like one that guacamole creates:
   * - It has `REPLICATION`, has no connection limit, and is not a superuser.
   * - It has a password only if it may also execute `pg_read_binary_file`.
   * - If it is the role of the link between two sites, it has a password and owns nothing. Any other role is
   *   a member of `pg_checkpoint`.
   */
  readonly isAsOurs: boolean;
}

/**
 * The lines of `pg_hba.conf` or `pg_ident.conf`, with each reference to another file replaced by that file's
 * contents.
 */
export interface RuleFile {
  readonly lines: readonly RuleFileLine[];
  /** The errors in the file: lines that PostgreSQL would not load, and files that guacamole cannot read. */
  readonly faults: readonly RuleFileLine[];
  /** The paths of the other files that this file includes or refers to. */
  readonly included: readonly string[];
  /**
   * The paths of the files, among this one and the included ones, that were modified after the server last
   * loaded its configuration.
   */
  readonly edited: readonly string[];
}

export interface RuleFileLine {
  /** The location of the line, as `path:line`. */
  readonly place: string;
  /** The text of the line, or the error message if this is an entry of `RuleFile.faults`. */
  readonly text: string;
}
