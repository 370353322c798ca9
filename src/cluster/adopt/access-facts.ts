/** What a running server's host says of who may connect. */

export interface AccessFacts {
  readonly hba: RuleFile;
  readonly ident: RuleFile;
  readonly hasTls: boolean;
  /** The system user that runs PostgreSQL. */
  readonly systemUser: string;
  /** Roles whose names begin with `guacamole_`. */
  readonly roles: readonly FoundRole[];
  /** Of the database `postgres`. -1: none. */
  readonly connectionLimit: number;
}

export interface FoundRole {
  readonly name: string;
  /**
   * It replicates and is in `pg_checkpoint`, without limit or the rights of a superuser, and has a password only if it reads files: as guacamole
   * makes its own. The link's role is not in `pg_checkpoint`, but has a password and owns nothing.
   */
  readonly isAsOurs: boolean;
}

/** `pg_hba.conf` or `pg_ident.conf`, with the contents of other files in the places that name them. */
export interface RuleFile {
  readonly lines: readonly RuleFileLine[];
  /** What PostgreSQL would not load, or cannot be read here. */
  readonly faults: readonly RuleFileLine[];
  /** The other files that it names. */
  readonly included: readonly string[];
  /** Those of all its files that were written after the server last read its configuration. */
  readonly edited: readonly string[];
}

export interface RuleFileLine {
  /** `path:line` */
  readonly place: string;
  /** Of a line that is fine, or of the error. */
  readonly text: string;
}
