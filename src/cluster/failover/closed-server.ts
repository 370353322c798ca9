/** The facts with which a member closes its primary to applications (`roadmap/0031-closed-servers.md`). */

/** What is left on an isolated primary after the sessions without a commit were terminated. */
export interface RemainingClients {
  /** The sessions whose commits wait for a standby, or may be about to. */
  readonly pids: readonly number[];
  /** True if these sessions take so many connections that a new client might not learn that it must go elsewhere. */
  readonly isCrowded: boolean;
  /** True if the server has the module with which a refused client tries its next host. */
  readonly canRedirect: boolean;
}

/** The processes of a closed server that are not simply terminated. */
export interface SessionsToEnd {
  /** The server's own processes, its WAL senders, and the sessions that administer it. */
  readonly sparedPids: readonly number[];
  /** The sessions whose commits wait for a standby. */
  readonly waitingPids: readonly number[];
}
