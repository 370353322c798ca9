/** The result of one check of `guacamole doctor`. */
export interface HostFinding {
  /** What was checked, in a word or two. */
  readonly subject: string;
  /**
   * `doubtful` means that a member would run, but not as well as it could. `wrong` means that a member would
   * not start, or could not create its PostgreSQL.
   */
  readonly state: "good" | "doubtful" | "wrong";
  readonly detail: string;
  /** What the user should do. Null if nothing needs to be done, or if `detail` already says it. */
  readonly hint: string | null;
  /**
   * Only for the subject `production`: `code` identifies what the cluster lacks, and `command` is the shell
   * command that fixes it.
   */
  readonly code?: string;
  readonly command?: string;
}
