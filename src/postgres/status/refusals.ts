/**
 * Determines from the SQLSTATE whether a login error concerns only the requested role or database, or every
 * session.
 *
 * @see https://www.postgresql.org/docs/current/errcodes-appendix.html
 */
import postgres from "postgres";
import type { Refusal, RefusalCause } from "../../cluster/status/refusal.ts";
import { GUACAMOLE_APPLICATION_NAME } from "../local-session.ts";

/**
 * PostgreSQL's source files that deal only with files, not with roles. A file that may not be opened gives
 * the same SQLSTATE as a role without a privilege, so the error's source file has to distinguish them.
 */
const FILE_ACCESS_C_SOURCE_FILES = /^(relmapper|relcache|md|fd|slru|dsm_impl)\.c$/;

/**
 * Converts a login error to a refusal that concerns every session. Returns null if the error does not come
 * from PostgreSQL, or concerns only this login.
 */
export function refusalOf(error: unknown): Refusal | null {
  if (!(error instanceof postgres.PostgresError)) return null;
  const cause = causeOf(error);
  return cause === null ? null : { cause, why: error.message };
}

function causeOf({ code, file }: postgres.PostgresError): RefusalCause | null {
  // The driver also creates errors of this class, and those have no SQLSTATE.
  const errorClass = String(code).slice(0, 2);
  if (errorClass === "53") return "full";
  if (code === "57P03") return "stopping";
  const isFault =
    ["58", "XX", "F0"].includes(errorClass) || (code === "42501" && FILE_ACCESS_C_SOURCE_FILES.test(file));
  if (!isFault) return null;
  return file === "dsm_impl.c" ? "memory" : "fault";
}

/**
 * The errors that show that the postmaster cannot fork. It then sends an error without a SQLSTATE, and closes
 * the connection before it has read from it. The member notices the closing, or that the error is in the
 * format of an old protocol. A server that crashes also closes connections, but the supervisor reports that exit.
 */
export const FORK_FAILED_CODES: ReadonlySet<string> = new Set(["ECONNRESET", "EPIPE", "PROTOCOL_ERROR"]);

export const FORK_FAILED_REFUSAL: Refusal = {
  cause: "full",
  why: "it closes each new connection at once, as when it cannot fork for lack of memory or under a limit of processes",
};

/**
 * Counts the client connections, without the asking session, which closes in a moment. `reserved_connections`
 * exists since PostgreSQL 16.
 */
export const CONNECTIONS_QUERY = `
  SELECT
    (SELECT count(*)::int FROM pg_stat_get_activity(NULL) WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()) AS used,
    current_setting('max_connections')::int AS allowed,
    current_setting('superuser_reserved_connections')::int
      + coalesce(current_setting('reserved_connections', true)::int, 0) AS reserved`;

/**
 * Checks whether applications can get no connection. The sessions have to be counted, because the superuser
 * can still log in when applications are refused. Returns null if a connection is free.
 */
export async function whyNoConnectionIsFree(sql: postgres.Sql): Promise<Refusal | null> {
  const [row] = await sql.unsafe<{ used: number; allowed: number; reserved: number }[]>(CONNECTIONS_QUERY);
  if (row === undefined || row.used < row.allowed - row.reserved) return null;
  const why = `all of max_connections = ${row.allowed} are in use, except for the ${row.reserved} that are reserved`;
  return { cause: "full", why };
}

/**
 * Terminates guacamole's sessions once no other sessions remain, because a smart shutdown waits for all
 * sessions. Until then they stay open to observe the server.
 */
export const CLOSE_LAST_SESSIONS_QUERY = `
  WITH sessions AS MATERIALIZED (
    SELECT pid, application_name = '${GUACAMOLE_APPLICATION_NAME}' AND client_addr IS NULL AS is_own
    FROM pg_stat_activity WHERE backend_type = 'client backend'
  )
  SELECT pg_terminate_backend(pid) FROM (SELECT pid FROM sessions ORDER BY pid = pg_backend_pid()) AS own_last
  WHERE (SELECT bool_and(is_own) FROM sessions)`;
