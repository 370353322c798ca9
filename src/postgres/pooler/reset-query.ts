/** What a server connection of a pooler runs when it is new, and between two clients. */

/** Once it was set, a session knows this name for good, also after `RESET ALL`. So it tells the connections of readers. */
const READER = "guacamole.pooled_reader";

/**
 * Read-only by default, also on the primary. A rename ends no session on a standby, and reaches it late: so a connection that has come to
 * another database of that name ends itself.
 */
export function readerSetup(oid: number): string {
  const other = `pg_catalog.pg_database WHERE datname = pg_catalog.current_database() AND oid <> ${oid}`;
  const end = "pg_catalog.pg_terminate_backend(pg_catalog.pg_backend_pid())";
  return `BEGIN; SET default_transaction_read_only = on; SET ${READER} = on; COMMIT; SELECT ${end} FROM ${other}`;
}

/**
 * The parts of `DISCARD ALL`, which itself can share no message with the statement that makes a reader read-only again. Plans stay, as
 * no client can see them. PgBouncer ignores an error, so the `COMMIT` keeps a refused function from undoing the rest.
 *
 * Two settings outlast the reset: `RESET ALL` skips one that is at its default, and the `COMMIT` ends the `SET LOCAL`. Drivers send both,
 * and PgBouncer sets them for each client whose values differ from the connection's. Clearing them would add that round trip to every transaction.
 */
export const RESET_QUERY = [
  // A standby refuses most statements in a session that a client has made serializable.
  "SET TRANSACTION ISOLATION LEVEL READ COMMITTED",
  ...["SET LOCAL application_name TO DEFAULT", "SET LOCAL TimeZone TO DEFAULT"],
  ...["RESET ALL", "SET SESSION AUTHORIZATION DEFAULT", "CLOSE ALL", "UNLISTEN *", "DISCARD TEMP"],
  ...["DISCARD SEQUENCES", "DEALLOCATE ALL", "BEGIN", "COMMIT"],
  `SELECT pg_catalog.pg_advisory_unlock_all(), CASE WHEN pg_catalog.current_setting('${READER}', true) IS NOT NULL THEN pg_catalog.set_config('default_transaction_read_only', 'on', false) END`,
].join("; ");
