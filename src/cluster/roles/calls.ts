import { hostCall, nothing, trusted } from "../host-call.ts";
import { ENDING_MS_MAX, type Ended } from "../pooler/renewal.ts";
import type { DeclaredReport } from "./catalog.ts";

/** Whether a member has the declared roles and databases. */
export const DECLARED_REPORT = hostCall({
  method: "declared-report",
  deadlineMs: 3_000,
  request: nothing,
  answer: trusted<DeclaredReport>,
});

/** Of the sessions of some roles on one server. */
export interface EndedSessions extends Ended {
  /** The server has one of the roles. Null: it does not run. */
  readonly isKnown: boolean | null;
}

/** Ends the sessions that some roles have on a member's server. */
export const END_SESSIONS = hostCall({
  method: "end-sessions",
  deadlineMs: ENDING_MS_MAX + 5_000,
  request: trusted<{ readonly roles: readonly string[] }>,
  answer: trusted<EndedSessions>,
});
