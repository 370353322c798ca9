/**
 * Tells by its SQLSTATE whether an error at login concerns the role or database that was asked for, or every session.
 *
 * @see https://www.postgresql.org/docs/current/errcodes-appendix.html
 */
import postgres from "postgres";
import type { Refusal, RefusalCause } from "../../cluster/status/refusal.ts";
import { OWN_NAME } from "../own-session.ts";

/** A file that may not be opened has the same SQLSTATE as a role without a privilege. These parts of PostgreSQL know only files. */
const OF_FILES = /^(relmapper|relcache|md|fd|slru|dsm_impl)\.c$/;

/** Null: it is no answer of PostgreSQL, or it concerns this login only. */
export function refusalOf(error: unknown): Refusal | null {
  if (!(error instanceof postgres.PostgresError)) return null;
  const cause = causeOf(error);
  return cause === null ? null : { cause, why: error.message };
}

function causeOf({ code, file }: postgres.PostgresError): RefusalCause | null {
  // The driver makes such errors, too, without a SQLSTATE.
  const errorClass = String(code).slice(0, 2);
  if (errorClass === "53") return "full";
  if (code === "57P03") return "stopping";
  const isFault = ["58", "XX", "F0"].includes(errorClass) || (code === "42501" && OF_FILES.test(file));
  if (!isFault) return null;
  return file === "dsm_impl.c" ? "memory" : "fault";
}

/**
 * A postmaster that cannot fork says so without a SQLSTATE, and closes the connection before it has read from it. Only the closing reaches the
 * member. A server that crashes closes connections, too, but the supervisor reports its end.
 */
export const HUNG_UP: ReadonlySet<string> = new Set(["ECONNRESET", "EPIPE"]);

export const NO_PROCESS: Refusal = {
  cause: "full",
  why: "it closes each new connection at once, as when it cannot fork for lack of memory or under a limit of processes",
};

/** The session that asks leaves in a moment. `reserved_connections` came with 16. */
export const CONNECTIONS_QUERY = `
  SELECT
    (SELECT count(*)::int FROM pg_stat_get_activity(NULL) WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()) AS used,
    current_setting('max_connections')::int AS allowed,
    current_setting('superuser_reserved_connections')::int
      + coalesce(current_setting('reserved_connections', true)::int, 0) AS reserved`;

/** The superuser still gets in when applications are refused, so the sessions are counted. Null: there is room. */
export async function whyFull(sql: postgres.Sql): Promise<Refusal | null> {
  const [row] = await sql.unsafe<{ used: number; allowed: number; reserved: number }[]>(CONNECTIONS_QUERY);
  if (row === undefined || row.used < row.allowed - row.reserved) return null;
  const why = `all of max_connections = ${row.allowed} are in use, except for the ${row.reserved} that are reserved`;
  return { cause: "full", why };
}

/** A smart shutdown waits for all sessions. guacamole's own stay while there are others, to see the server, and then end. */
export const LEAVE_LAST_QUERY = `
  WITH sessions AS MATERIALIZED (
    SELECT pid, application_name = '${OWN_NAME}' AND client_addr IS NULL AS is_own
    FROM pg_stat_activity WHERE backend_type = 'client backend'
  )
  SELECT pg_terminate_backend(pid) FROM (SELECT pid FROM sessions ORDER BY pid = pg_backend_pid()) AS own_last
  WHERE (SELECT bool_and(is_own) FROM sessions)`;
