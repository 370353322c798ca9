/** What a member has ended, because commits waited for its replay. */
export interface FreedReplay {
  /** `resume`: a pause. `terminate`: sessions. `restart`: the server, since nothing less helped. */
  readonly how: "resume" | "terminate" | "restart";
  /** Each in words: its process, role and database. */
  readonly sessions: readonly string[];
}
