/** The facts with which a member closes its primary to applications (`roadmap/0031-closed-servers.md`). */

/** The sessions that must leave an isolated primary. */
export interface LeavingClients {
  readonly pids: readonly number[];
  /** Those whose commits wait for a standby, or may be about to. */
  readonly committingPids: readonly number[];
  /** True if those take so many connections that a new client might not learn that it must go elsewhere. */
  readonly isCrowded: boolean;
}

/** Which processes of a closed server are terminated, apart from the clients' sessions and logins. */
export interface SessionsToEnd {
  /** The server's own processes, its WAL senders, rewinds, and the sessions that administer it. */
  readonly sparedPids: readonly number[];
  /** The process that holds a catalog lock. It is terminated even if it is a background worker. */
  readonly lockHolderPid: number | null;
}
