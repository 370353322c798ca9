/**
 * With transaction pooling, PgBouncer renames prepared statements, so SQL's `DEALLOCATE` cannot free them.
 * The error aborts the transaction, and PDO, DBD::Pg and Rails then report its rollback as a commit.
 * Only PostgreSQL's log shows these lost commits (`roadmap/0023-pooler.md`).
 */
import { loginName } from "../roles/login-pair.ts";
import type { ClusterSpec } from "../spec/spec.ts";

/** The record of one role's failed `DEALLOCATE` statements in the cluster state. */
export interface FailedDeallocate {
  /**
   * Null if the role is unknown, for example because the connection had closed, or PostgreSQL did not report
   * its role.
   */
  readonly role: string | null;
  /** The name of one of the prepared statements, which identifies the driver. */
  readonly statement: string;
  /** The failures happened between `sinceMs` and `untilMs`. */
  readonly sinceMs: number;
  readonly untilMs: number;
  /** Only earlier releases set this, if the role had too many clients to be moved to session pooling. */
  readonly excess?: { readonly clients: number; readonly room: number };
  /** Set if a member of an earlier release has moved the role to session pooling. */
  readonly isMoved?: true;
}

/** One failed `DEALLOCATE`, as PostgreSQL's log shows it. */
export interface LoggedFailure {
  /** Null if the log line has no process id. */
  readonly pid: number | null;
  readonly statement: string;
  /**
   * True if a refused login could have forged the log lines, under its own process id. The failure is then
   * trusted only if the process is a pooler's session.
   */
  readonly mayBeForged: boolean;
}

/** A session of PostgreSQL. */
export interface Backend {
  readonly pid: number;
  readonly role: string;
  /** True if the session is a server connection of a pooler. */
  readonly isPooled: boolean;
  readonly ageMs: number;
}

/**
 * Returns the role whose pool mode applies to a login name. A role with password rotation has two logins, and
 * moving the role itself keeps the next login from failing in the same way.
 */
export function roleOfLogin({ declared }: ClusterSpec, login: string): string {
  const role = login.slice(0, -2);
  const hasLoginSuffix = [loginName(role, "a"), loginName(role, "b")].includes(login);
  return hasLoginSuffix && declared?.roles?.[role]?.logins !== undefined ? role : login;
}
