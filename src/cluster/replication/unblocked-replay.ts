/**
 * What a member has done to unblock its standby's WAL replay, because commits were waiting for that standby.
 */
export interface UnblockedReplay {
  /**
   * `resume`: the member resumed paused replay. `terminate`: the member terminated sessions. `restart`: the
   * member restarted PostgreSQL, because nothing milder helped.
   */
  readonly how: "resume" | "terminate" | "restart";
  /** A description of each terminated session, with its process, role and database. */
  readonly sessions: readonly string[];
}
