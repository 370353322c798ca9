import { hostCall, nothing, trusted } from "../host-call.ts";
import { ENDING_MS_MAX, type Ended } from "../pooler/renewal.ts";
import type { DeclaredReport, ObjectNames } from "./catalog.ts";

/** Whether a member has the declared roles and databases. */
export const DECLARED_REPORT = hostCall({
  method: "declared-report",
  deadlineMs: 3_000,
  request: nothing,
  answer: trusted<DeclaredReport>,
});

/** The names on a member's server, and in one of its databases. */
export const OBJECT_NAMES = hostCall({
  method: "object-names",
  deadlineMs: 3_000,
  request: trusted<{ readonly database: string | null }>,
  answer: trusted<ObjectNames>,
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
