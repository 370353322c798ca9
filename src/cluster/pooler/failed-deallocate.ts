/**
 * With transaction pooling PgBouncer renames prepared statements, so SQL's `DEALLOCATE` cannot free one. The error aborts the transaction,
 * and PDO and DBD::Pg then report its rollback as a commit. Only PostgreSQL's log shows it (`roadmap/0023-pooler.md`).
 */
import { loginName } from "../roles/login-pair.ts";
import type { ClusterSpec } from "../spec/spec.ts";

/** The failures of one role, in the cluster state. */
export interface FailedDeallocate {
  /** Null: its connection had ended, or PostgreSQL did not say whose it was. */
  readonly role: string | null;
  /** The name of one prepared statement, which tells the driver. */
  readonly statement: string;
  /** They lie between these two times. */
  readonly sinceMs: number;
  readonly untilMs: number;
  /** The role had more clients than the budget has room for sessions. Absent: it never had. */
  readonly excess?: { readonly clients: number; readonly room: number };
  /** guacamole has given the role session pooling. */
  readonly isMoved?: true;
}

/** One failure, as the log has it. */
export interface LoggedFailure {
  /** Null: the line does not say. */
  readonly pid: number | null;
  readonly statement: string;
  /** A refused login can write such lines under its own process id, so they count only if the process is a pooler's session. */
  readonly needsSession: boolean;
  /** The log shows no transaction id, so at most a write to a foreign table or a notification was rolled back. */
  readonly mayBeHarmless: boolean;
}

/** A session of PostgreSQL. */
export interface Backend {
  readonly pid: number;
  readonly role: string;
  /** It is a server connection of a pooler. */
  readonly isPooled: boolean;
  readonly ageMs: number;
}

/** The role whose mode a login has. One whose password is rotated has two logins, and the next one must not fail again. */
export function roleOfLogin({ declared }: ClusterSpec, login: string): string {
  const role = login.slice(0, -2);
  const isOfPair = [loginName(role, "a"), loginName(role, "b")].includes(login);
  return isOfPair && declared?.roles?.[role]?.logins !== undefined ? role : login;
}
