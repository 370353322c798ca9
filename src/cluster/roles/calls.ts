/** The calls about roles and databases that one member can make to another. */
import { hostCall, parseEmptyRequest, parseUnchecked } from "../host-call.ts";
import { DISCONNECT_WAIT_MS_MAX, type DisconnectResult } from "../pooler/renewal.ts";
import type { DeclaredComparison, DeclaredReport, ObjectNames } from "./catalog.ts";
import type { OpenDatabase, OutsidersForecast } from "./database-access.ts";
import type { DeclaredChanges } from "./declared.ts";
import type { DroppedSessionOwners } from "./drop-targets.ts";

/** Asks a member whether its server has the declared roles and databases. */
export const DECLARED_REPORT = hostCall({
  method: "declared-report",
  deadlineMs: 3_000,
  request: parseEmptyRequest,
  answer: parseUnchecked<DeclaredReport>,
});

/** Asks the primary's member to compare all declared roles, and these declared databases, with its server. */
export const COMPARE_DECLARED = hostCall({
  method: "compare-declared",
  deadlineMs: 5_000,
  request: parseUnchecked<{ readonly databases: readonly string[] }>,
  answer: parseUnchecked<DeclaredComparison>,
});

/** Asks a member for the names of the objects on its server, and in one of its databases. */
export const OBJECT_NAMES = hostCall({
  method: "object-names",
  deadlineMs: 3_000,
  request: parseUnchecked<{ readonly database: string | null }>,
  answer: parseUnchecked<ObjectNames>,
});

/** Asks a member for the databases on its server that every role can enter. */
export const OPEN_DATABASES = hostCall({
  method: "open-databases",
  deadlineMs: 3_000,
  request: parseUnchecked<{ readonly withUsers: boolean }>,
  answer: parseUnchecked<readonly OpenDatabase[]>,
});

/** Asks the primary's member which login roles cannot enter the databases that these changes create. */
export const FORESEE_OUTSIDERS = hostCall({
  method: "foresee-outsiders",
  deadlineMs: 3_000,
  request: parseUnchecked<DeclaredChanges>,
  answer: parseUnchecked<OutsidersForecast>,
});

/**
 * Asks a member to apply all committed changes, such as a withdrawal of access. The answer is false if it
 * reaches no Raft leader.
 */
export const CATCH_UP = hostCall({
  method: "catch-up",
  deadlineMs: 2_500,
  request: parseEmptyRequest,
  answer: parseUnchecked<boolean>,
});

/** The result of terminating the sessions of some roles on one server. */
export interface EndedSessions extends DisconnectResult {
  /** True if at least one of the roles exists on the server. Null if the server is not running. */
  readonly isKnown: boolean | null;
}

/** The roles whose sessions are to be terminated. */
export interface SessionOwners {
  readonly roles: readonly string[];
  /** Set if the roles are declared as dropped. */
  readonly dropped?: DroppedSessionOwners;
}

/** Terminates the sessions that some roles have on a member's server. */
export const END_SESSIONS = hostCall({
  method: "end-sessions",
  deadlineMs: DISCONNECT_WAIT_MS_MAX + 5_000,
  request: parseUnchecked<SessionOwners>,
  answer: parseUnchecked<EndedSessions>,
});
